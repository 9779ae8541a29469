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
)

// withAgents is a new Goal on which only these agents are registered.
func withAgents(t testing.TB, agents ...string) goal {
	t.Helper()
	g := bootstrapped(t, installed.loopx)
	line := []string{"configure-goal", "--execute"}
	for _, agent := range agents {
		line = append(line, "--registered-agent", agent)
	}
	command(t, nil, g.lineBy(installed.loopx, line...)...).done(t)
	return g
}

func acquireLease(todo, owner string, flags ...string) []string {
	return append([]string{"task-lease", "acquire", "--todo-id", todo, "--owner", owner, "--idempotency-key", owner + todo, "--ttl-seconds", "3600"}, flags...)
}

// TestInteropSharingThroughPostgreSQL: two hosts as the manual sets them up, each with its own agent only.
func TestInteropSharingThroughPostgreSQL(t *testing.T) {
	t.Parallel()
	s := newSharedServer(t, "v0")
	w := &twoHosts{T: t, server: s, north: newHost(withAgents(t, "ana"), s), south: newHost(withAgents(t, "ben"), s)}
	north, south := w.north, w.south
	north.moveToServer()
	south.operate("adopt", "--to", s.operator, "--yes").done(t)
	south.startService()

	// Two adds meet behind a lock, so that one must lose and be decided again.
	var adds []*process
	if !w.behindLock("SELECT FROM loopx_control_plane.authority_heads FOR UPDATE", func() []*process {
		adds = []*process{north.startAgent(addTodo("one")...), south.startAgent(addTodo("two")...)}
		return adds
	}, func() {}) {
		t.Error("the adds did not collide")
	}
	one, two := adds[0].wait(t).done(t).is("todo_id"), adds[1].wait(t).done(t).is("todo_id")

	north.asAgent(acquireLease(one, "ana", "--write-scope", "src/**")...).done(t)
	south.asAgent(acquireLease(one, "ben")...).refused(t, "todo_lease_conflict")
	south.asAgent(acquireLease(two, "ben", "--write-scope", "src/**")...).refused(t, "write_scope_conflict")
	if renewed := south.asAgent("task-lease", "renew", "--todo-id", one, "--owner", "ana", "--idempotency-key", "ana"+one, "--expected-version", "1"); renewed.exit == 0 {
		t.Errorf("a host renewed the lease of an agent that it does not have: %s", renewed.text)
	}
	south.asAgent(acquireLease(two, "ben", "--write-scope", "docs/**")...).done(t)

	// South has no password here; only its gateway has.
	south.start(south.agent, south.lineBy(south.release, "connect", "--project", filepath.Join(south.root, "project"), "--no-global-sync")).wait(t).done(t)
	own := []string{program(t, built), "--registry", south.registry(), "--output=json"}
	three := north.asAgent(addTodo("three")...).done(t).is("todo_id")
	south.start(south.agent, own, []string{"project", "--yes"}).wait(t).done(t)
	if !strings.Contains(south.stateFile(), three) {
		t.Errorf("project did not write %s", three)
	}
	if status := south.start(south.agent, own, []string{"status"}).wait(t).done(t); !strings.Contains(fmt.Sprint(status.at("facts", "health", "evidence")), "agents") {
		t.Errorf("status through the gateway: %s", status.text)
	}

	north.execute("freeze", "--to", "sqlite")
	waiting := []*process{north.startAgent(addTodo("frozen-north")...), south.startAgent(addTodo("frozen-south")...)}
	time.Sleep(3 * time.Second) // a slower LoopX only meets no freeze
	north.operate("abort", "--yes").done(t)
	for _, add := range waiting {
		add.wait(t).done(t)
	}
	if commits := s.Text(t, "SELECT count(*) FROM loopx_control_plane.authority_commits"); commits != "8" {
		t.Errorf("the server has %s commits, not the creation, five adds and two leases", commits)
	}
}

func (h *host) stateFile() string {
	h.t.Helper()
	text, err := os.ReadFile(filepath.Join(h.root, "project", ".loopx", "goals", goalID, "ACTIVE_GOAL_STATE.md"))
	must(h.t, err)
	return string(text)
}

// TestInteropOneAgentReplacesNodeOptions: its background process is not the one that other agents get.
func TestInteropOneAgentReplacesNodeOptions(t *testing.T) {
	t.Parallel()
	h := newHost(bootstrapped(t, installed.loopx), newSharedServer(t, "v0"))
	h.moveToServer()
	list := h.lineBy(h.release, "todo", "list")
	if spoiled := h.start(h.agent, []string{"env", "NODE_OPTIONS=--max-old-space-size=4096"}, list).wait(t); spoiled.exit == 0 {
		t.Fatalf("LoopX opened PostgreSQL without the hook: %s", spoiled.text)
	}
	h.start(h.agent, []string{"env", "-u", "LOOPX_MIGRATE_GATEWAY"}, list).wait(t).done(t)
	h.asAgent("todo", "list").done(t)
}

func TestInteropExecKeepsTMPDIRShort(t *testing.T) {
	t.Parallel()
	long := publicDir(t)
	long = filepath.Join(long, strings.Repeat("a", 48-len(long))) // as on macOS
	must(t, os.Mkdir(long, 0o700))
	python := filepath.Join(filepath.Dir(installed.loopx), "python")
	a := command(t, []string{"TMPDIR=" + long}, program(t, built), "exec", "--", python, "-c",
		"import json, multiprocessing, os; multiprocessing.Manager().shutdown(); print(json.dumps({'tmp': os.environ['TMPDIR']}))").done(t)
	must(t, os.RemoveAll(filepath.Dir(a.is("tmp"))))
}

// TestInteropHookRefusesAChangedLoopX: without any one of the functions that it wraps, no shared store opens.
func TestInteropHookRefusesAChangedLoopX(t *testing.T) {
	t.Parallel()
	hook, err := filepath.Abs("../internal/gateway/hook.cjs")
	must(t, err)
	files := map[string]string{
		"coordination/local_authority_write.ts":   "withCanonicalWriter",
		"work_items/task_lease_eligibility.ts":    "leaseOwnerRejection",
		"coordination/todo_lifecycle_decision.ts": "ownerIdentityEligible",
	}
	place, err := authority.NewPlace(t.TempDir(), "shop")
	must(t, err)
	must(t, os.MkdirAll(filepath.Dir(place.Selector()), 0o700))
	must(t, os.WriteFile(place.Selector(), []byte(`{"provider":"postgresql"}`), 0o600)) // the hook leaves a local Goal alone
	for _, lacking := range []string{"withCanonicalWriter", "leaseOwnerRejection", "ownerIdentityEligible", ""} {
		dir := filepath.Join(t.TempDir(), "loopx", "control_plane")
		write := func(name, text string) {
			must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		for name, function := range files {
			write(name, fmt.Sprintf("export function %s() {}", slices.DeleteFunc([]string{function, "renamed"}, func(f string) bool { return f == lacking })[0]))
		}
		write("coordination/local_authority_provider.ts", "export function openLocalAuthorityStoreHandle(root, goal, d) { return d.openPostgresqlStore({}); }")
		write("main.mjs", `import {openLocalAuthorityStoreHandle as open} from "./coordination/local_authority_provider.ts";
			console.log(JSON.stringify(await (await open(process.argv[2], "shop")).storeIdentity()));`)
		a := command(t, nil, "node", "--require", hook, filepath.Join(dir, "main.mjs"), place.Root()).done(t)
		if refused := a.reason() == "loopx_hook_mismatch" && strings.Contains(a.is("reason"), lacking); refused != (lacking != "") {
			t.Errorf("without %q: %s", lacking, a.text)
		}
	}
}
