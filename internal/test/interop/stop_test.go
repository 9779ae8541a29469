//go:build interop && linux

package interop

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// pair is a serving host, and a joined one whose network can be cut.
type pair struct {
	plainUser
	desk user
	// cutFor is how many of the next connections fail, and offline makes all fail.
	cutFor  atomic.Int32
	offline atomic.Bool
	// route runs a command of the joined host as its agents do. It is empty with the hook.
	route []string
}

func newPair(t *testing.T) *pair {
	p := &pair{}
	p.plainUser, p.desk, _ = newPlainUser(t)
	p.rerouteLink()
	p.desk.loopx("todo", "add", "--goal-id", goalID, "--role", "agent", "--text", "[P1] Grease the winch", "--task-class", "advancement_task").OK(t)
	return p
}

func (p *pair) record(name string) string {
	return filepath.Join(p.Home, ".loopx", "authority-transition", "loopx-migrate", fixture.SHA256([]byte(goalID))[:16], "service", name)
}

func (p *pair) registry() string { return filepath.Join(p.Dir, ".loopx", "registry.json") }

func (p *pair) rerouteLink() {
	service := p.RunJSON("cat", p.record("link.json")).Str("address")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	clitest.Must(p.T, err)
	p.T.Cleanup(func() { _ = listener.Close() })
	go func() {
		for inside, err := listener.Accept(); err == nil; inside, err = listener.Accept() {
			if p.offline.Load() || p.cutFor.Add(-1) >= 0 {
				_ = inside.Close()
			} else {
				go relayTo(service, inside)
			}
		}
	}()
	replaceIn(p.T, p.record("link.json"), service, listener.Addr().String())
}

func (p *pair) useHook() { p.route = nil; p.migrate("hook", "--yes").OK(p.T) }

func (p *pair) useExec() {
	p.migrate("hook", "--remove", "--yes").OK(p.T)
	p.route = []string{p.program, "exec", "--"}
}

// argv is a command of the joined host's user, whose background processes stay within the test.
func (p *pair) argv(route []string, words ...string) []string {
	return slices.Concat([]string{"env", "TMPDIR=" + p.Home, "PATH=" + filepath.Dir(p.loopxProgram) + ":" + os.Getenv("PATH")}, route, words)
}

func (p *pair) asAgent(words ...string) clitest.Result {
	p.T.Helper()
	return p.RunJSON(p.argv(p.route, slices.Concat([]string{p.loopxProgram, "--format", "json"}, words, []string{"--goal-id", goalID})...)...)
}

func (p *pair) shouldRun() clitest.Result {
	p.T.Helper()
	return p.asAgent("quota", "should-run", "--agent-id", "ben")
}

func (p *pair) owner(operation string) {
	p.T.Helper()
	p.desk.loopx("goal-lifecycle", "--goal-id", goalID, "--operation", operation, "--actor-kind", "owner", "--execute").OK(p.T)
}

// whileReadOnly mounts a directory read-only, which also stops root.
func whileReadOnly(t testing.TB, dir string) (undo func()) {
	if err := unix.Mount(dir, dir, "", unix.MS_BIND, ""); errors.Is(err, unix.EPERM) {
		t.Skip("only root can mount")
	}
	undo = func() { _ = unix.Unmount(dir, unix.MNT_DETACH) } // it may be called twice
	t.Cleanup(undo)
	clitest.Must(t, unix.Mount("", dir, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	return undo
}

// whileLocked holds a lock file as a suspended LoopX does.
func whileLocked(t testing.TB, path string) (undo func()) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	clitest.Must(t, err)
	clitest.Must(t, unix.Flock(int(file.Fd()), unix.LOCK_EX))
	undo = func() { _ = file.Close() } // it may be called twice
	t.Cleanup(undo)
	return undo
}

func whileAway(t testing.TB, path string) (undo func()) {
	clitest.Must(t, os.Rename(path, path+".away"))
	return func() { clitest.Must(t, os.Rename(path+".away", path)) }
}

// obstacles keep a stop from following. The gateway's own tests have one for each error path; these show that LoopX obeys.
var obstacles = []struct {
	name        string
	short, read bool // it also runs without LOOPX_MIGRATE_LONG; todo list still succeeds
	says        string
	cause       func(*pair) (undo func())
}{
	{name: "the network returns after the first connection", short: true, read: true, cause: func(p *pair) func() { p.cutFor.Store(1); return func() {} }},
	{name: "the registry cannot be locked", short: true, read: true, says: "the policy", cause: func(p *pair) func() {
		lock := p.registry() + ".lock"
		clitest.Must(p.T, errors.Join(os.RemoveAll(lock), os.Mkdir(lock, 0o700)))
		return func() { clitest.Must(p.T, os.Remove(lock)) }
	}},
	{name: "the project is read-only", read: true, says: "the policy", cause: func(p *pair) func() { return whileReadOnly(p.T, filepath.Dir(p.registry())) }},
	{name: "the registry is locked", read: true, says: "the policy", cause: func(p *pair) func() { return whileLocked(p.T, p.registry()+".lock") }},
	{name: "another installation hangs", read: true, says: "lock", cause: func(p *pair) func() { return whileLocked(p.T, p.record("followed.json.lock")) }},
	{name: "the record is of a later release", read: true, cause: func(p *pair) func() { return replaceIn(p.T, p.record("followed.json"), "followed_v1", "followed_v9") }},
	{name: "the owner's registry is away", read: true, says: "on the serving host", cause: func(p *pair) func() {
		return whileAway(p.T, filepath.Join(p.desk.Dir, ".loopx", "registry.json"))
	}},
	{name: "the network is down", cause: func(p *pair) func() { p.offline.Store(true); return func() { p.offline.Store(false) } }},
	{name: "the token is lost", cause: func(p *pair) func() { return whileAway(p.T, p.record("link.json")) }},
	{name: "the Goal is frozen", cause: func(p *pair) func() {
		p.desk.migrate("freeze", "--to=file:", "--no-loopx-check", "--yes").OK(p.T)
		return func() { p.desk.migrate("abort", "--no-loopx-check", "--yes").OK(p.T) }
	}},
}

// The owner stops the Goal while the joined host is idle. Whatever keeps the stop from following, no agent is told to run.
func TestInteropAStopIsNeverMissed(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*pair){"hook": (*pair).useHook, "exec": (*pair).useExec} {
		if name == "hook" && !fixture.Long() { // both have the same guard
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPair(t)
			prepare(p)
			for _, c := range obstacles {
				if !c.short && !fixture.Long() {
					continue
				}
				if a := p.shouldRun(); a.Str("decision") != "run" {
					t.Fatalf("before %q: %s", c.name, a.Text)
				}
				if p.route == nil {
					p.endBackgroundProcesses()
				}
				clitest.Await(t, "the gateway ends", func() bool { return !p.hasGateway() })
				p.owner("stop")
				undo := c.cause(p)
				if a := p.shouldRun(); a.At("should_run") != false || !strings.Contains(a.Str("reason"), c.says) {
					t.Errorf("%s: %.1500s", c.name, a.Text)
				}
				if c.read && fixture.Long() {
					p.asAgent("todo", "list").OK(t)
					if a := p.local.RunJSON(p.argv(p.route, p.loopxProgram, "--format=json", "quota", "should-run", "--goal-id", localGoal)...); a.At("ok") != true {
						t.Errorf("%s: the local Goal: %.1500s", c.name, a.Text)
					}
				}
				undo()
				p.owner("resume")
			}
		})
	}
}

// Later releases send the background process only a part of their decision.
func TestAStopIsNotMissedByALaterLoopX_Slow(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	replaceIn(t, filepath.Join(p.site, "loopx", "control_plane", "work_items", "context_readback.py"),
		`{"packet": payload}`, `{"packet": {key: value for key, value in payload.items() if key not in ("goal_id", "runtime_root")}}`)
	p.useExec()
	clitest.Await(t, "the Goal runs", func() bool { return p.shouldRun().Str("decision") == "run" })
	clitest.Await(t, "the gateway ends", func() bool { return !p.hasGateway() })
	p.owner("stop")
	whileLocked(t, p.registry()+".lock")
	if a := p.shouldRun(); a.At("should_run") != false || !strings.Contains(a.Str("reason"), "the policy") {
		t.Errorf("want no turn, because the policy could not be installed\n%.1500s", a)
	}
}

func TestALaterLoopXLosesNoTurnAndMissesNoStop_Slow(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	upgradeToLater(t, p.site)
	becomeIdle := func() {
		if p.route == nil {
			p.endBackgroundProcesses()
		}
		clitest.Await(t, "the gateway ends", func() bool { return !p.hasGateway() })
	}
	routes := []func(){p.useHook, p.useExec}
	for i, prepare := range routes {
		prepare()
		becomeIdle()
		for _, host := range []string{"idle", "busy"} {
			p.desk.loopx("register-agent", "--goal-id", goalID, "--agent-id", host+strconv.Itoa(i), "--execute").OK(t)
			if a := p.shouldRun(); a.Str("decision") != "run" {
				t.Errorf("the %s host, through %q: %.1500s", host, p.route, a.Text)
			}
		}
		becomeIdle()
	}

	p.desk.loopx("todo", "add", "--goal-id", goalID, "--role", "user", "--task-class", "user_gate", "--global-gate", "--text", "[P0] Approve the budget").OK(t)
	for _, prepare := range routes {
		prepare()
		if a := p.shouldRun(); a.At("should_run") != false || a.At("safe_bypass_allowed") != true {
			t.Fatalf("the gate allows no bounded turn: %.1500s", a.Text)
		}
		becomeIdle()
		p.owner("stop")
		unlock := whileLocked(t, p.registry()+".lock")
		if a := p.shouldRun(); a.At("safe_bypass_allowed") == true || !strings.Contains(a.Str("reason"), "the policy") {
			t.Errorf("through %q: %.1500s", p.route, a.Text)
		}
		unlock()
		p.owner("resume")
	}
}

// The stop is installed after a command has decided on a turn, and a second command overtakes that one.
func TestALaterLoopXMissesNoStopDuringACommand_Slow(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	upgradeToLater(t, p.site)
	p.useHook()
	const plans = "    plan = effect_runtime_result("
	paused := filepath.Join(p.Home, "paused")
	undo := replaceIn(t, filepath.Join(p.site, "loopx", "control_plane", "work_items", "context_readback.py"), plans,
		"    import time\n    paused = Path('"+paused+"')\n    paused.touch()\n    while paused.exists(): time.sleep(0.05)\n"+plans)
	slow := make(chan clitest.Result, 1)
	go func() { slow <- p.shouldRun() }()
	clitest.Await(t, "the command pauses", func() bool { _, err := os.Stat(paused); return err == nil })
	undo()
	p.owner("stop")
	p.shouldRun()
	clitest.Must(t, os.Remove(paused))
	if a := <-slow; a.At("should_run") != false || !strings.Contains(a.Str("reason"), "while the command was running") {
		t.Errorf("want no turn, because the stop arrived during the command\n%.1500s", a)
	}
}

func TestALoopXWhoseTurnsCannotBeCheckedIsRefused_Slow(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	for _, file := range []string{"effect_runtime_handlers.ts", "work_items/context_readback.py"} {
		replaceIn(t, filepath.Join(p.site, "loopx", "control_plane", file), "work_item.context.plan", "turn.plan")
	}
	p.useHook()
	if a := p.shouldRun(); a.At("should_run") == true {
		t.Errorf("want no turn\n%.1500s", a)
	}
	requireTexts(t, p.asAgent("todo", "list").Text, "lacks work_item.context.plan")
	p.plainLoopX(p.local, localGoal, "quota should-run").OK(t)
}

// A terminal multiplexer keeps the variables of an exec that has ended.
func TestTheHookOutlivesAnExec_Slow(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.useHook()
	saved := p.RunJSON(p.argv(nil, p.program, "exec", "--", python(), "-c", "import json, os; print(json.dumps(dict(os.environ)))")...).OK(t)
	clitest.Await(t, "the gateway ends", func() bool { return !p.hasGateway() })
	p.route = []string{"env"}
	for _, name := range []string{"NODE_OPTIONS", "TMPDIR", "LOOPX_MIGRATE_GATEWAY"} {
		p.route = append(p.route, name+"="+saved.Str(name))
	}
	p.asAgent("todo", "list").OK(t)
	if a := p.RunJSON(p.argv(p.route, p.program, "status", "--output=json")...).OK(t); a.At("facts", "hook_missing") != nil || strings.Contains(a.Str("facts", "health", "summary"), "exec") {
		t.Errorf("want no advice about the hook or exec\n%s", a)
	}
}

func TestASleepingServiceSparesOtherProjects_Slow(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.useHook()
	for _, route := range [][]string{nil, {p.program, "exec", "--"}} {
		p.endBackgroundProcesses()
		p.offline.Store(true)
		if a := p.local.RunJSON(p.argv(route, p.loopxProgram, "--format=json", "quota", "plan")...).OK(t); strings.Contains(a.Text, "may not be in force") {
			t.Errorf("through %q: %s", route, a.Text[len(a.Text)-300:])
		}
		if a := p.RunJSON(p.argv(route, p.loopxProgram, "--format=json", "quota", "plan")...); !strings.Contains(a.Text, "may not be in force") {
			t.Errorf("through %q, the joined Goal is not followed", route)
		}
	}
}
