//go:build interop && linux

package interop

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// privateLoopX copies the installed LoopX, so that a test can install the hook into it or break it.
func privateLoopX(t testing.TB) (program, sitePackages string) {
	t.Helper()
	return privateCopyOf(t, newest)
}

func privateCopyOf(t testing.TB, release string) (program, sitePackages string) {
	t.Helper()
	original, err := filepath.EvalSymlinks(environmentOf(release))
	clitest.Must(t, err)
	venv := filepath.Join(publicDir(t), "venv")
	copyTree(t, original, venv)
	program = filepath.Join(venv, "bin", "loopx")
	replaceIn(t, program, "#!", "#!"+filepath.Join(venv, "bin", "python")+"\n#")
	sites, err := filepath.Glob(filepath.Join(venv, "lib", "python*", "site-packages"))
	clitest.Must(t, err)
	return program, sites[0]
}

// replaceIn changes a file, and returns a function that changes it back.
func replaceIn(t testing.TB, path string, pairs ...string) (undo func()) {
	t.Helper()
	original, err := os.ReadFile(path)
	clitest.Must(t, err)
	text := string(original)
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("%s lacks %q", path, pair[0])
		}
		text = strings.ReplaceAll(text, pair[0], pair[1])
	}
	clitest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return func() { clitest.Must(t, os.WriteFile(path, original, 0o600)) }
}

// plainUser has a private LoopX, a copy of this program, a local Goal and a joined one.
type plainUser struct {
	user
	program, loopxProgram, site string
	local                       user // the project of the local Goal
}

const localGoal = "garden"

// plainLoopX runs plain LoopX with an empty environment. TMPDIR and the mark keep its background process within the test.
func (u plainUser) plainLoopX(c user, goal, command string, flags ...string) clitest.Result {
	u.T.Helper()
	if goal != "" {
		flags = append(flags, "--goal-id", goal)
	}
	return c.RunJSON(slices.Concat([]string{"env", "-i", "HOME=" + u.Home, "PATH=" + os.Getenv("PATH"), "LOOPX_USAGE_PING=0", compileCache(), "TMPDIR=" + u.Home,
		"LOOPX_CONTEXT_DELIVERY=off", runMark + "=" + installed.mark, u.loopxProgram, "--format", "json"},
		strings.Fields(command), flags)...)
}

func (u plainUser) onShared(command string, flags ...string) clitest.Result {
	u.T.Helper()
	return u.plainLoopX(u.user, goalID, command, flags...)
}

func (u plainUser) migrate(words ...string) clitest.Result {
	u.T.Helper()
	return u.RunJSON(append([]string{u.program, "--output=json", "--loopx", u.loopxProgram}, words...)...)
}

// endBackgroundProcesses does what their idle limit does after five minutes, and waits for the gateways to end too.
func (u plainUser) endBackgroundProcesses() {
	u.T.Helper()
	var killed []string
	// LoopX takes a process that is not reaped yet for a running one.
	unreaped := func(process string) bool { _, err := os.Stat(process); return err == nil }
	clitest.Await(u.T, "LoopX's background process and its gateway end", func() (ended bool) {
		ended = true
		for _, process := range processes() {
			if args, _ := os.ReadFile(filepath.Join(process, "cmdline")); strings.Contains(string(args), "--info\x00"+u.Home+"/") {
				var pid int
				_, _ = fmt.Sscan(filepath.Base(process), &pid)
				if p, err := os.FindProcess(pid); err == nil {
					_ = p.Kill() // it may have ended meanwhile
				}
				ended, killed = false, append(killed, process)
			}
		}
		return ended && !u.hasGateway() && !slices.ContainsFunc(killed, unreaped)
	})
}

func (u plainUser) hasGateway() bool {
	commands, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	return slices.ContainsFunc(commands, func(path string) bool {
		args, _ := os.ReadFile(path)
		return strings.HasPrefix(string(args), u.program+"\x00") && strings.Contains(string(args), "exec-gateway")
	})
}

func newPlainUser(t testing.TB) (u plainUser, desk user, stopService func()) {
	desk, u = newUser(t), plainUser{user: newUser(t)}
	u.loopxProgram, u.site = privateLoopX(t)
	u.program, u.local = filepath.Join(u.Home, "loopx-migrate"), user{u.In(filepath.Join(u.Home, localGoal))}
	text, err := os.ReadFile(program(t, built))
	clitest.Must(t, errors.Join(err, fixture.WriteExecutable(u.program, text, 0o700), os.Mkdir(u.local.Dir, 0o700)))
	t.Cleanup(u.endBackgroundProcesses)

	desk.loopx("bootstrap", "--project", ".", "--goal-id", goalID, "--objective", "Ship it").OK(t)
	stopService = desk.startService(program(t, built), "127.0.0.1:0").Kill
	address := desk.address()
	u.plainLoopX(u.local, localGoal, "bootstrap", "--project", ".", "--objective", "Grow it").OK(t) // it leaves a background process without the hook
	if joined := u.joins(desk, address, "--agent", "ana", "--agent", "ben"); joined.Str("facts", "hook") != "absent" {
		t.Errorf("join without a terminal: %s", joined.Text)
	}
	return u, desk, stopService
}

func namesIn(t testing.TB, dir string) (names []string) {
	entries, err := os.ReadDir(dir)
	clitest.Must(t, err)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// TestInteropPlainLoopXOnAJoinedHost: from the consent to its withdrawal.
func TestInteropPlainLoopXOnAJoinedHost(t *testing.T) {
	t.Parallel()
	u, desk, stopService := newPlainUser(t)
	before := namesIn(t, u.site)
	if a := u.migrate("hook").OK(t); len(a.At("facts", "files").([]any)) != 5 || !slices.Equal(namesIn(t, u.site), before) {
		t.Errorf("the preview\n%s", a)
	}
	u.migrate("hook", "--yes").OK(t)

	u.plainLoopX(u.local, localGoal, "todo add", "--role", "agent", "--text", "[P1] Water the beans").OK(t)
	if u.hasGateway() {
		t.Error("a local Goal has started a gateway")
	}
	todo := u.onShared("todo add", "--role", "agent", "--text", "[P1] Grease the winch", "--task-class", "advancement_task").OK(t).Str("todo_id")
	u.onShared("", acquireLease(todo, "ben")...).OK(t)
	desk.loopx(append(acquireLease(todo, "ana"), "--goal-id", goalID)...).WantRefusal(t, 1, "todo_lease_conflict")

	for _, step := range [][2]string{{"stop", "skip"}, {"resume", "run"}} {
		u.endBackgroundProcesses()
		desk.loopx("goal-lifecycle", "--goal-id", goalID, "--operation", step[0], "--actor-kind", "owner", "--execute").OK(t)
		if a := u.onShared("quota should-run", "--agent-id", "ben"); a.Str("decision") != step[1] {
			t.Errorf("the first command after a %s\n%s", step[0], a)
		}
	}
	if fixture.Long() {
		u.RunJSON(u.program, "exec", "--", u.loopxProgram, "--format=json", "todo", "list", "--goal-id", goalID).OK(t)
		if a := u.migrate("status").OK(t); a.Str("facts", "hook") != "installed" || !strings.Contains(a.Text, "dry run") {
			t.Errorf("status\n%s", a)
		}
	}

	stopService()
	outside := user{u.In(u.Home)}
	for range fixture.Scale(1, 2) { // the second listing remembers the failure
		if a := u.plainLoopX(outside, "", "quota plan"); !strings.Contains(fmt.Sprint(a.At("groups", "eligible")), localGoal) || !strings.Contains(a.Text, "gateway_unreachable") {
			t.Errorf("without the service, the local Goal must stay eligible\n%s", a)
		}
	}

	u.migrate("hook", "--remove", "--yes").OK(t)
	if _, err := os.Stat(filepath.Join(u.Home, ".local", "state", "loopx-migrate", "plain")); !errors.Is(err, fs.ErrNotExist) || !slices.Equal(namesIn(t, u.site), before) {
		t.Errorf("after the removal: %v, %v", err, namesIn(t, u.site))
	}
}

func TestInteropTheHookWorksWithTheStdioTransport(t *testing.T) {
	t.Parallel()
	u, desk, _ := newPlainUser(t)
	upgradeToLater(t, u.site)
	u.migrate("hook", "--yes").OK(t)
	overStdio := u.With("LOOPX_EFFECT_RUNTIME_TRANSPORT=stdio", "TMPDIR="+u.Home)

	overStdio.RunJSON(u.loopxProgram, "--format=json", "todo", "add", "--goal-id", goalID, "--role", "agent",
		"--text", "[P1] Grease the winch").OK(t)

	requireTexts(t, desk.loopx("todo", "list", "--goal-id", goalID).OK(t).Text, "Grease the winch")
	clitest.Await(t, "the gateway ends with the command", func() bool { return !u.hasGateway() })
	status := overStdio.RunJSON(u.program, "--output=json", "--loopx", u.loopxProgram, "status").OK(t)
	if status.Str("facts", "hook") != "installed" {
		t.Errorf("status\n%s", status)
	}
}

// TestABrokenHookSparesLocalGoals_Slow: after each break a local Goal adds, leases and completes, and the shared one is refused.
func TestABrokenHookSparesLocalGoals_Slow(t *testing.T) {
	t.Parallel()
	u, _, _ := newPlainUser(t)
	u.plainLoopX(u.local, localGoal, "configure-goal", "--registered-agent", "ana", "--execute").OK(t)
	u.migrate("hook", "--yes").OK(t)
	leased := u.onShared("todo add", "--role", "agent", "--text", "[P1] Grease the winch").OK(t).Str("todo_id")
	u.onShared("", acquireLease(leased, "ana")...).OK(t)
	complete := func(c user, goal, todo string) clitest.Result {
		return u.plainLoopX(c, goal, "todo complete", "--todo-id", todo, "--agent-id", "ana", "--evidence", "done", "--no-follow-up",
			"--task-lease-idempotency-key", "ana"+todo, "--task-lease-expected-version", "1")
	}
	own, plane := filepath.Join(u.Home, ".local", "state", "loopx-migrate", "plain"), filepath.Join(u.site, "loopx", "control_plane")
	remove := func(path string) func() func() {
		return func() func() {
			clitest.Must(t, os.Rename(path, path+".away"))
			return func() { clitest.Must(t, os.Rename(path+".away", path)) }
		}
	}
	truncate := func(path string) func() func() {
		return func() func() {
			text, err := os.ReadFile(path)
			clitest.Must(t, err)
			return replaceIn(t, path, string(text[len(text)/2:]), "")
		}
	}
	change := func(file string, pairs ...string) func() func() {
		return func() func() { return replaceIn(t, filepath.Join(plane, file), pairs...) }
	}
	for _, c := range []struct {
		name, why string // why is in the text of status
		apply     func() (undo func())
	}{
		{"program deleted", "which is gone", remove(u.program)},
		{"hook deleted", "hook.cjs is missing or damaged", remove(filepath.Join(own, "hook.cjs"))},
		{"hook truncated", "hook.cjs is missing or damaged", truncate(filepath.Join(own, "hook.cjs"))},
		{"loader deleted", "loader.py is missing or damaged", remove(filepath.Join(own, "loader.py"))},
		{"loader truncated", "loader.py is missing or damaged", truncate(filepath.Join(own, "loader.py"))},
		{"LoopX reinstalled", "after a reinstallation", remove(filepath.Join(u.site, "loopx_migrate.pth"))},
		{"a Python name changed", "effect_runtime.py", change("effect_runtime.py", "_runtime_info_path", "_locator_path")},
		{"arguments swapped", "todo_lifecycle_decision.ts", change("coordination/todo_lifecycle_decision.ts",
			"ownerIdentityEligible(request: FenceRequest, owner: string | null)", "ownerIdentityEligible(owner: string | null, request: FenceRequest)",
			"ownerIdentityEligible(request, ", "((r, o) => ownerIdentityEligible(o, r))(request, ")},
	} {
		u.endBackgroundProcesses()
		undo := c.apply()
		todo := u.plainLoopX(u.local, localGoal, "todo add", "--role", "agent", "--text", "[P1] Work with "+c.name).OK(t).Str("todo_id")
		u.plainLoopX(u.local, localGoal, "", acquireLease(todo, "ana")...).OK(t)
		complete(u.local, localGoal, todo).OK(t)
		if a := complete(u.user, goalID, leased); a.Exit == 0 {
			t.Fatalf("%s: the shared Goal is not refused\n%s", c.name, a)
		}
		status := u.Run(program(t, built), "--loopx", u.loopxProgram, "--no-loopx-check", "status")
		if !strings.Contains(status.Unwrapped(), c.why) {
			t.Errorf("%s: want %q\n%s", c.name, c.why, status)
		}
		undo()
	}
	complete(u.user, goalID, leased).OK(t)
}

// TestPlainLoopXOnPostgreSQL_Slow: one background process works through a cutover and a rollback. The password is only in ~/.pgpass.
func TestPlainLoopXOnPostgreSQL_Slow(t *testing.T) {
	t.Parallel()
	h := newHost(bootstrapped(t, installed.loopx), newSharedServer(t, "v0"))
	h.release, _ = privateLoopX(t)
	h.agent = []string{"env", "-i", "HOME=" + h.home, "PATH=" + os.Getenv("PATH"), "LOOPX_USAGE_PING=0", compileCache(), "TMPDIR=" + h.home, runMark + "=" + installed.mark}
	h.connectAgents()
	settings, err := os.ReadFile(filepath.Join(h.home, ".local", "state", "loopx-migrate", "plain", "gateway.json"))
	if err != nil || strings.Contains(string(settings), agentsPassword) {
		t.Errorf("the hook's settings: %s, %v", settings, err)
	}
	todo := h.asAgent(addTodo("before")...).OK(t).Str("todo_id")
	h.moveToServer()
	h.asAgent(acquireLease(todo, "agent-north")...).OK(t)
	h.asAgent("todo", "complete", "--todo-id", todo, "--agent-id", "agent-north", "--evidence", "done", "--no-follow-up",
		"--task-lease-idempotency-key", "agent-north"+todo, "--task-lease-expected-version", "1").OK(t)
	if commits := h.server.Text(t, "SELECT count(*) FROM loopx_control_plane.authority_commits"); commits != "4" {
		t.Errorf("PostgreSQL has %s commits, want the creation, the Todo, its lease and its completion", commits)
	}
	h.execute("rollback")
	h.asAgent(addTodo("after")...).OK(t)
}

// BenchmarkHook measures the processor time that the installed hook adds to a command on a local Goal,
// and to another Python program. The two forms run in turns. Run it with -benchtime=15x.
func BenchmarkHook(b *testing.B) {
	u, _, _ := newPlainUser(b)
	u.migrate("hook", "--yes").OK(b)
	line := filepath.Join(u.site, "loopx_migrate.pth")
	cost := func(argv ...string) float64 {
		run := u.local.With("TMPDIR=" + u.Home).Command(argv...)
		clitest.Must(b, run.Run())
		return (run.ProcessState.UserTime() + run.ProcessState.SystemTime()).Seconds()
	}
	pair := func(argv ...string) (with, without float64) {
		with = cost(argv...)
		clitest.Must(b, os.Rename(line, line+".away"))
		without = cost(argv...)
		clitest.Must(b, os.Rename(line+".away", line))
		return with, without
	}
	var ratios, extras []float64
	for b.Loop() {
		with, without := pair(u.loopxProgram, "todo", "list", "--goal-id", localGoal)
		ratios = append(ratios, with/without)
		for range 15 { // single starts of Python vary by more than the difference
			with, without = pair(filepath.Join(filepath.Dir(u.loopxProgram), "python"), "-c", "pass")
			extras = append(extras, with-without)
		}
	}
	median := func(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
	b.ReportMetric(median(ratios), "list-with/without")
	b.ReportMetric(1000*median(extras), "python-extra-ms")
}
