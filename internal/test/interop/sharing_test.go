//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// withAgents is a new Goal on which only these agents are registered.
func withAgents(t testing.TB, agents ...string) goal {
	t.Helper()
	g := bootstrapped(t, installed.loopx)
	line := []string{"configure-goal", "--execute"}
	for _, agent := range agents {
		line = append(line, "--registered-agent", agent)
	}
	runLoopX(t, g.releaseArgv(installed.loopx, line...)).OK(t)
	return g
}

func acquireLease(todo, owner string, flags ...string) []string {
	return append([]string{"task-lease", "acquire", "--todo-id", todo, "--owner", owner, "--idempotency-key", owner + todo, "--ttl-seconds", "3600"}, flags...)
}

// TestInteropSharingThroughPostgreSQL_Slow: two hosts as the manual sets them up, each with its own agent only.
func TestInteropSharingThroughPostgreSQL_Slow(t *testing.T) {
	t.Parallel()
	s := newSharedServer(t, "v1")
	w := &twoHosts{T: t, server: s, north: newHost(withAgents(t, "ana"), s), south: newHost(withAgents(t, "ben"), s)}
	north, south := w.north, w.south
	north.moveToServer()
	south.migrateAsOperator("adopt", "--to", s.operator, "--yes").OK(t)
	south.startService()

	// Two adds meet behind a lock, so that one must lose and be decided again.
	var adds []*clitest.Process
	if !w.behindLock("SELECT FROM loopx_control_plane.authority_heads FOR UPDATE", func() []*clitest.Process {
		adds = []*clitest.Process{north.startAgent(addTodo("one")...), south.startAgent(addTodo("two")...)}
		return adds
	}, func() {}) {
		t.Error("the adds did not collide")
	}
	one, two := adds[0].WaitJSON().OK(t).Str("todo_id"), adds[1].WaitJSON().OK(t).Str("todo_id")

	north.asAgent(acquireLease(one, "ana", "--write-scope", "src/**")...).OK(t)
	south.asAgent(acquireLease(one, "ben")...).WantRefusal(t, 1, "todo_lease_conflict")
	if loopx.Release(newest).IsBetween("", "2.4.1") {
		south.asAgent(acquireLease(two, "ben", "--write-scope", "src/**")...).WantRefusal(t, 1, "write_scope_conflict")
	}
	if renewed := south.asAgent("task-lease", "renew", "--todo-id", one, "--owner", "ana", "--idempotency-key", "ana"+one, "--expected-version", "1"); renewed.Exit == 0 {
		t.Errorf("a host renewed the lease of an agent that it does not have: %s", renewed.Text)
	}
	south.asAgent(acquireLease(two, "ben", "--write-scope", "docs/**")...).OK(t)

	// South has no password here; only its gateway has.
	south.start(south.agent, south.releaseArgv(south.release, "connect", "--project", filepath.Join(south.root, "project"), "--no-global-sync")).WaitJSON().OK(t)
	own := []string{program(t, built), "--registry", south.registry(), "--output=json"}
	three := north.asAgent(addTodo("three")...).OK(t).Str("todo_id")
	south.start(south.agent, own, []string{"project", "--yes"}).WaitJSON().OK(t)
	if !strings.Contains(south.stateFile(), three) {
		t.Errorf("project did not write %s", three)
	}
	if status := south.start(south.agent, own, []string{"status"}).WaitJSON().OK(t); !strings.Contains(fmt.Sprint(status.At("facts", "health", "evidence")), "agents") {
		t.Errorf("status through the gateway\n%s", status)
	}

	north.execute("freeze", "--to", "sqlite")
	waiting := []*clitest.Process{north.startAgent(addTodo("frozen-north")...), south.startAgent(addTodo("frozen-south")...)}
	time.Sleep(3 * time.Second) // a slower LoopX only meets no freeze
	north.migrateAsOperator("abort", "--yes").OK(t)
	for _, add := range waiting {
		add.WaitJSON().OK(t)
	}
	if commits := s.Text(t, "SELECT count(*) FROM loopx_control_plane.authority_commits"); commits != "8" {
		t.Errorf("the server has %s commits, not the creation, five adds and two leases", commits)
	}
}

func (h *host) stateFile() string {
	h.t.Helper()
	text, err := os.ReadFile(filepath.Join(h.root, "project", ".loopx", "goals", goalID, "ACTIVE_GOAL_STATE.md"))
	clitest.Must(h.t, err)
	return string(text)
}

// TestInteropOneAgentReplacesNodeOptions_Slow: its background process is not the one that other agents get.
func TestInteropOneAgentReplacesNodeOptions_Slow(t *testing.T) {
	t.Parallel()
	h := newHost(bootstrapped(t, installed.loopx), newSharedServer(t, "v0"))
	h.moveToServer()
	list := h.releaseArgv(h.release, "todo", "list")
	if spoiled := h.start(h.agent, []string{"env", "NODE_OPTIONS=--max-old-space-size=4096"}, list).WaitJSON(); spoiled.Exit == 0 {
		t.Fatalf("LoopX opened PostgreSQL without the hook: %s", spoiled.Text)
	}
	h.start(h.agent, []string{"env", "-u", "LOOPX_MIGRATE_GATEWAY"}, list).WaitJSON().OK(t)
	h.asAgent("todo", "list").OK(t)
}

func TestInteropExecKeepsTMPDIRShort(t *testing.T) {
	t.Parallel()
	long := publicDir(t)
	long = filepath.Join(long, strings.Repeat("a", 48-len(long))) // as on macOS
	clitest.Must(t, os.Mkdir(long, 0o700))
	python := filepath.Join(filepath.Dir(installed.loopx), "python")
	a := testHost(t).With("TMPDIR="+long).RunJSON(program(t, built), "exec", "--", python, "-c",
		"import json, multiprocessing, os; multiprocessing.Manager().shutdown(); print(json.dumps({'tmp': os.environ['TMPDIR']}))").OK(t)
	clitest.Must(t, os.RemoveAll(filepath.Dir(a.Str("tmp"))))
}

// TestInteropHookRefusesAChangedLoopX: without any one of the functions that it wraps, no shared store opens.
func TestInteropHookRefusesAChangedLoopX(t *testing.T) {
	t.Parallel()
	hook, err := filepath.Abs("../../loopx/gateway/hook.cjs")
	clitest.Must(t, err)
	files := map[string]string{
		"coordination/local_authority_write.ts":   "withCanonicalWriter",
		"work_items/task_lease_eligibility.ts":    "leaseOwnerRejection",
		"coordination/todo_lifecycle_decision.ts": "ownerIdentityEligible",
	}
	place, err := authority.NewPlace(t.TempDir(), "shop")
	clitest.Must(t, err)
	clitest.Must(t, os.MkdirAll(filepath.Dir(place.Selector()), 0o700))
	clitest.Must(t, os.WriteFile(place.Selector(), []byte(`{"provider":"postgresql"}`), 0o600)) // the hook leaves a local Goal alone
	for _, lacking := range []string{"withCanonicalWriter", "leaseOwnerRejection", "ownerIdentityEligible", ""} {
		dir := filepath.Join(t.TempDir(), "loopx", "control_plane")
		write := func(name, text string) {
			clitest.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
			clitest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		for name, function := range files {
			write(name, fmt.Sprintf("export function %s() {}", slices.DeleteFunc([]string{function, "renamed"}, func(f string) bool { return f == lacking })[0]))
		}
		write("coordination/local_authority_provider.ts", "export function openLocalAuthorityStoreHandle(root, goal, d) { return d.openPostgresqlStore({}); }")
		write("main.mjs", `import {openLocalAuthorityStoreHandle as open} from "./coordination/local_authority_provider.ts";
			console.log(JSON.stringify(await (await open(process.argv[2], "shop")).storeIdentity()));`)
		a := testHost(t).RunJSON("node", "--require", hook, filepath.Join(dir, "main.mjs"), place.Root()).OK(t)
		if refused := a.Reason() == "loopx_hook_mismatch" && strings.Contains(a.Str("reason"), lacking); refused != (lacking != "") {
			t.Errorf("without %q: %s", lacking, a.Text)
		}
	}
}
