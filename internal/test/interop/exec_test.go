//go:build interop && linux

package interop

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestInteropExecPassesThrough(t *testing.T) {
	t.Parallel()
	home := publicDir(t)
	under := func(argv ...string) *exec.Cmd {
		agent := clitest.Host{T: t, Home: home}.With("TMPDIR="+home, "NODE_OPTIONS=--title=kept", "PGPASSWORD=hunter2",
			"LOOPX_MIGRATE_POSTGRES=postgres://agents:hunter2@/none?host="+home)
		return agent.Command(append([]string{program(t, built), "exec"}, argv...)...)
	}
	for _, c := range []struct {
		argv        []string
		output, end string
	}{
		{[]string{"--", "printf", "%s|", "--help", "--", "", "--output=json", "a b", "help", "postgres://a:b@c/d"}, "--help|--||--output=json|a b|help|postgres://a:b@c/d|", "exit status 0"},
		{[]string{"echo", "--goal-id", "shop"}, "--goal-id shop\n", "exit status 0"},
		{[]string{"sh", "-c", "cat >&2; exit 42"}, "input", "exit status 42"},
		{[]string{"sh", "-c", "env | grep -c hunter2"}, "0\n", "exit status 1"},
		{[]string{"sh", "-c", "kill -PIPE $$"}, "", "signal: broken pipe"},
		{[]string{"node", "-p", "process.title + ' ' + (Symbol.for('loopx-migrate.withGateway') in globalThis)"}, "kept false\n", "exit status 0"},
	} {
		cmd := under(c.argv...)
		cmd.Stdin = strings.NewReader("input")
		if out, err := cmd.CombinedOutput(); string(out) != c.output || cmd.ProcessState.String() != c.end {
			t.Errorf("%q printed %q and ended with %v", c.argv, out, err)
		}
	}
	waiting := under("sh", "-c", "echo; exec sleep 600")
	out, err := waiting.StdoutPipe()
	clitest.Must(t, err)
	clitest.Must(t, waiting.Start())
	_, err = out.Read(make([]byte, 1))
	clitest.Must(t, err)
	clitest.Must(t, waiting.Process.Signal(syscall.SIGTERM))
	if err := waiting.Wait(); fmt.Sprint(err) != "signal: terminated" {
		t.Errorf("after SIGTERM: %v", err)
	}
	awaitGateways(t, home, 0)
	for name, reason := range map[string]string{"help": "command_not_executable", earlier("0.5.2"): "loopx_hook_mismatch"} {
		if a := testHost(t).RunJSON(program(t, built), "--output=json", "exec", "--", name); a.Reason() != reason {
			t.Errorf("exec of %s\n%s", name, a)
		}
	}
}

func awaitGateways(t *testing.T, home string, n int) {
	t.Helper()
	clitest.Await(t, fmt.Sprint(n, " gateways run"), func() bool {
		sockets, err := filepath.Glob(filepath.Join(home, "loopx-migrate-*", "*", "*.sock"))
		return err == nil && len(sockets) == n
	})
}

// hookCall prints what a method of the hook's store answers.
func hookCall(t *testing.T, address string, selector []byte, method string) []string {
	t.Helper()
	hook, err := filepath.Abs("../../loopx/gateway/hook.cjs")
	clitest.Must(t, err)
	return []string{"env", "LOOPX_MIGRATE_GATEWAY=" + address, "node", "-e", fmt.Sprintf(
		`const store = require(%q).openStore("/", %s);
		if (process.argv[1]) process.setuid(Number(process.argv[1]));
		store.%s({}).then((answer) => console.log(JSON.stringify(answer)))`, hook, selector, method)}
}

// fakeGateway is what a gateway does with each connection. It is the answer to the request, if one is accepted.
type fakeGateway string

const (
	shutsDown    fakeGateway = ""
	diesInACall  fakeGateway = `{"status":`
	answersCalls fakeGateway = `{"status":"missing"}` + "\n"
)

// listenAsGateways serves 0.sock, 1.sock and so on in a new folder, and counts the requests that arrive.
func listenAsGateways(t *testing.T, gateways ...fakeGateway) (dir string, received *atomic.Int32) {
	dir, received = publicDir(t), new(atomic.Int32)
	for i, gateway := range gateways {
		listener, err := net.Listen("unix", filepath.Join(dir, fmt.Sprint(i, ".sock")))
		clitest.Must(t, err)
		t.Cleanup(func() { clitest.Must(t, listener.Close()) })
		go func() { // a failure here shows in the hook's answer
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				if gateway != shutsDown {
					_, _ = io.WriteString(conn, `{"status":"ready"}`+"\n")
					_, _ = bufio.NewReader(conn).ReadString('\n')
					received.Add(1)
					_, _ = io.WriteString(conn, string(gateway))
				}
				_ = conn.Close()
			}
		}()
	}
	return dir, received
}

func TestInstalledHookRepeatsOnlyAnUnsentRequestAtANewGateway(t *testing.T) {
	t.Parallel()
	// Each start of this program names the next socket.
	const script = "#!/bin/sh\nn=$(wc -l <~/starts); echo >>~/starts; echo ~/$n.sock; exec cat\n"
	// LoopX's background process has a server that keeps it running.
	const call = `require("./plain.cjs"); setInterval(() => {}, 1000);
		require("./hook.cjs").openStore("/", {}).commitAuthority({})
			.then((answer) => { console.log(JSON.stringify(answer)); process.exit(); })`
	for name, c := range map[string]struct {
		gateways     []fakeGateway
		status       string
		starts, sent int
	}{
		"healthy":          {[]fakeGateway{answersCalls}, "missing", 1, 1},
		"shutting down":    {[]fakeGateway{shutsDown, answersCalls}, "missing", 2, 1},
		"dead in the call": {[]fakeGateway{diesInACall, answersCalls}, "ambiguous", 1, 1},
		"never ready":      {[]fakeGateway{shutsDown, shutsDown, shutsDown, answersCalls}, "failed", 3, 0},
	} {
		t.Run(name, func(t *testing.T) {
			dir, received := listenAsGateways(t, c.gateways...)
			sources, err := filepath.Abs("../../loopx")
			require.NoError(t, err)
			program := filepath.Join(dir, "program")
			require.NoError(t, fixture.WriteExecutable(program, []byte(script), 0o700))
			settings := fixture.Canonical(map[string]any{"program": program, "home": dir})
			require.NoError(t, os.WriteFile(filepath.Join(dir, "gateway.json"), settings, 0o600))
			host := testHost(t).In(dir)
			host.Sh(fmt.Sprintf("touch starts && cp '%[1]s/gateway/hook.cjs' '%[1]s/hook/plain.cjs' .", sources))

			answer := host.RunJSON("node", "-e", call)

			assert.Equal(t, c.status, answer.Str("status"))
			assert.EqualValues(t, c.sent, received.Load(), "requests that were sent")
			starts, err := os.ReadFile(filepath.Join(dir, "starts"))
			require.NoError(t, err)
			assert.Len(t, starts, c.starts, "gateways that were started")
		})
	}
}

func TestInteropHookSendsACommitOnce(t *testing.T) {
	t.Parallel()
	dir, received := listenAsGateways(t, shutsDown, diesInACall, answersCalls)
	for _, c := range []struct {
		address, method, status string
		sent                    int32
	}{
		{dir, "commitAuthority", "ambiguous", 1}, {dir, "loadAuthority", "missing", 2},
		{dir + "/absent", "commitAuthority", "failed", 0}, {dir + "/absent", "loadAuthority", "unavailable", 0},
	} {
		a := testHost(t).RunJSON(hookCall(t, c.address, []byte("{}"), c.method)...)
		if sent := received.Swap(0); a.Str("status") != c.status || sent != c.sent {
			t.Errorf("%+v: sent %d times\n%s", c, sent, a)
		}
	}
}

// TestInteropGatewaysOfOneHost_Slow: several exec commands and a service work side by side, in format v1.
func TestInteropGatewaysOfOneHost_Slow(t *testing.T) {
	t.Parallel()
	h := newHost(bootstrapped(t, installed.loopx), newSharedServer(t, "v1"))
	h.asAgent(addTodo("on-sqlite")...).OK(t) // the background process outlives this exec
	h.moveToServer()
	awaitGateways(t, h.home, 0)
	h.start([]string{"env", "PGPASSWORD=wrong"}, h.agent[2:], []string{"sleep", "600"})
	first := h.start(h.agent, []string{"sleep", "600"})
	signal := filepath.Join(h.home, "go")
	nested := h.start(h.agent, []string{"sh", "-c", `until test -e "$0"; do sleep 0.1; done; exec "$@"`, signal, program(t, built), "exec", "--"},
		h.releaseArgv(h.release, addTodo("after-another-exec")...))
	awaitGateways(t, h.home, 3)
	first.Kill()
	clitest.Must(t, os.WriteFile(signal, nil, 0o600))
	nested.WaitJSON().OK(t)
	if os.Geteuid() == 0 {
		admitsOnlyItsUsers(t, h)
	} else {
		t.Log("only root can try other users")
	}
}

// admitsOnlyItsUsers runs the service as a user of its own, with a copy of the selector.
func admitsOnlyItsUsers(t *testing.T, h *host) {
	t.Helper()
	root := publicDir(t)
	selector, err := os.ReadFile(h.selector())
	clitest.Must(t, err)
	binary, err := os.ReadFile(program(t, built))
	clitest.Must(t, err)
	clitest.Must(t, os.Mkdir(filepath.Join(root, "authority"), 0o755))
	clitest.Must(t, os.WriteFile(filepath.Join(root, "authority", filepath.Base(h.selector())), selector, 0o644))
	clitest.Must(t, fixture.WriteExecutable(filepath.Join(root, "program"), binary, 0o755))
	clitest.Must(t, os.Chown(root, 61000, 61000))
	socket := filepath.Join(root, "socket")
	service := testHost(t).With("HOME="+root, "PGPASSWORD="+agentsPassword)
	service.Start("env", "-C", root, "setpriv", "--reuid=61000", "--regid=61000", "--clear-groups",
		filepath.Join(root, "program"), "gateway", "--output=json", "--runtime-root", root, "--socket", socket, "--postgres", h.server.agents, "--allow-user=root").AwaitText("listening")
	if a := testHost(t).RunJSON(append(hookCall(t, socket, selector, "commitAuthority"), "61001")...); a.Reason() != "gateway_user_not_admitted" || a.Str("status") != "failed" {
		t.Errorf("a user who is not admitted\n%s", a)
	}
	h.agent = []string{program(t, built), "exec", "--socket", socket, "--"}
	if list := h.asAgent("todo", "list").OK(t); len(standing(list)) != 2 {
		t.Errorf("an admitted user\n%s", list)
	}
}

// TestInteropRehearsalFromPostgreSQL_Slow: LoopX works on a copy of a Goal that is in PostgreSQL.
func TestInteropRehearsalFromPostgreSQL_Slow(t *testing.T) {
	t.Parallel()
	h := newHost(bootstrapped(t, installed.loopx), newSharedServer(t, "v0"))
	h.moveToServer()
	text, err := json.Marshal(h.migrateAsOperator("rehearse", "--arms=postgresql", "--operations=1").OK(t).At("facts", "rehearsal"))
	clitest.Must(t, err)
	var report evidence.Rehearsal
	clitest.Must(t, json.Unmarshal(text, &report))
	if arms := checked(&report, "loopx_works"); !slices.Equal(arms, []string{"postgresql", "sqlite"}) {
		t.Errorf("LoopX worked on %v", arms)
	}
	if commits := h.server.Text(t, "SELECT count(*) FROM loopx_control_plane.authority_commits"); commits != "1" {
		t.Errorf("the source has %s commits", commits)
	}
}

// TestInteropExecByRelease_Slow: LoopX 2.0 works under exec; earlier releases are refused before the move.
func TestInteropExecByRelease_Slow(t *testing.T) {
	t.Parallel()
	s := newSharedServer(t, "v0")
	for _, release := range []string{"1.1.0", "1.2.0", "1.2.4", "1.3.0", "1.4.2", "2.0.0"} {
		t.Run(release, func(t *testing.T) {
			h := newHost(bootstrapped(t, earlier(release)), s)
			h.release = earlier(release)
			if release < "2" {
				cutover := []string{"cutover", "--to", h.server.operator}
				if release < "1.4" { // its Goals begin in legacy files
					cutover = append(cutover, "--writers-stopped", "--handoff-mode=hard_lease")
				}
				preview := h.migrateAsOperator(cutover...)
				refused := testHost(t).RunJSON(program(t, built), "--output=json", "exec", "--", h.release)
				if preview.Exit != 3 || !strings.Contains(preview.Text, "loopx_too_old") || refused.Reason() != "loopx_hook_mismatch" {
					t.Errorf("not refused:\n%s\n%s", preview.Text, refused.Text)
				}
				return
			}
			h.moveToServer()
			todo := h.asAgent("todo", "add", "--role", "agent", "--text", "[P1] Work").OK(t).Str("todo_id")
			h.asAgent("task-lease", "acquire", "--todo-id", todo, "--owner", "agent-north", "--idempotency-key", "key").OK(t)
			h.asAgent("todo", "complete", "--todo-id", todo, "--agent-id", "agent-north", "--evidence", "done", "--no-follow-up",
				"--task-lease-idempotency-key", "key", "--task-lease-expected-version", "1").OK(t)
			h.asAgent("todo", "list").OK(t)
			if status := h.server.Text(t, `SELECT t ->> 'status' FROM loopx_control_plane.authority_heads, jsonb_array_elements(head -> 'todos') t
				WHERE t ->> 'todo_id' = $1`, todo); status != "done" {
				t.Errorf("the server has the Todo as %s", status)
			}
		})
	}
}
