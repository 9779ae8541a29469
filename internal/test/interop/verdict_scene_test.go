//go:build interop && linux

package interop

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// movedGoal is a Goal that LoopX made and this program moved, with the surroundings of its agents.
type movedGoal struct {
	*installedGoal
	store  string
	search string // PATH, behind LoopX's directory
	env    []string
	server *sharedServer
	host   *host
}

func newMovedGoal(t *testing.T, c condition) *movedGoal {
	root := clitest.TempDir(t)
	s := &movedGoal{installedGoal: &installedGoal{goal: goal{t, root, fixture.SHA256([]byte(goalID))}, todos: map[string]string{}}, store: c.store, search: os.Getenv("PATH")}
	if c.code == "no_space" {
		s.mounted(root, unix.Mount("tmpfs", root, "tmpfs", 0, "size=32m,nr_inodes=500"))
	}
	if s.install(newest); c.store == "legacy" {
		s.install("1.2.0")
	}
	prepareOnce(t, "empty by "+s.release, root, func() {
		clitest.Must(t, os.Mkdir(filepath.Join(root, "project"), 0o700))
		s.ask("bootstrap", "--project", filepath.Join(root, "project"), "--objective", "Ship it").OK(t)
	})
	s.addTodo().OK(t)
	switch c.store {
	case "legacy": // an aborted migration gives the report something to tell
		s.change("freeze", "--to=sqlite:", "--writers-stopped", "--handoff-mode=soft_claim")
		s.change("abort")
	case "postgresql":
		s.server = newSharedServer(t, "v0")
		s.host = newHost(s.goal, s.server)
		s.env = append(s.host.env, "PGPASSWORD="+s.server.Password())
		s.change("cutover", "--to", s.server.operator, "--tenant=acme", "--max-stall=5m", "--accept=needs_service_runtime", "--accept=rehearsal_missing", "--reason=a test")
	default:
		s.change("cutover", "--to=file:", "--max-stall=5m")
		if c.store == "sqlite" {
			s.change("rollback")
		}
	}
	return s
}

func (s *movedGoal) searchPath() string { return filepath.Dir(s.path) + ":" + s.search }

func (s *movedGoal) environment() []string {
	return append(slices.Clone(s.env), "PATH="+s.searchPath())
}

func (s *movedGoal) argv(words ...string) []string {
	return append([]string{program(s.t, built), "--registry", s.registry(), "--output=json", lockWait}, words...)
}

func (s *movedGoal) migrate(words ...string) clitest.Result {
	s.t.Helper()
	return testHost(s.t).With(s.environment()...).RunJSON(s.argv(append([]string{"--goal-id", goalID}, words...)...)...)
}

func (s *movedGoal) change(words ...string) {
	s.t.Helper()
	s.migrate(append(words, "--no-loopx-check", "--yes")...).OK(s.t)
}

// agentHost runs commands as the Goal's agents do. One that waits for a lock for a minute has failed.
func (s *movedGoal) agentHost() clitest.Host {
	h := testHost(s.t).In(filepath.Join(s.root, "project")).With(s.environment()...)
	h.Timeout = time.Minute
	return h
}

func (s *movedGoal) agentWorks() (bool, string) {
	for _, words := range [][]string{{"quota", "should-run"}, {"todo", "add", "--role", "agent", "--text", "[P2] The judge's"}} {
		argv := s.releaseArgv(s.path, words...)
		if s.host != nil {
			argv = slices.Concat(s.host.agent, argv)
		}
		if r := s.agentHost().Run(append([]string{"env"}, argv...)...); r.Exit != 0 { // env reports a LoopX that cannot start
			return false, r.Text
		}
	}
	return true, "ok"
}

// logs has a digest of each file in which LoopX keeps the Goal's events, runs and quota.
func (s *movedGoal) logs() (list string) {
	_ = filepath.WalkDir(filepath.Join(s.runtime(), "goals"), func(path string, _ os.DirEntry, _ error) error { // the root may be missing
		if text, err := os.ReadFile(path); err == nil && !strings.HasSuffix(path, ".lock") {
			list += path + " " + fixture.SHA256(text) + "\n"
		}
		return nil
	})
	return list
}

func (s *movedGoal) shellIn(dir, script string) {
	s.agentHost().Run("sh", "-ec", `cd "$0"; `+script, dir).OK(s.t)
}

func inProject(script string) func(*movedGoal) { return func(s *movedGoal) { s.shellIn(".", script) } }

func inRuntime(script string) func(*movedGoal) {
	return func(s *movedGoal) { s.shellIn(s.runtime(), script) }
}

func byLoopX(words ...string) func(*movedGoal) { return func(s *movedGoal) { s.ask(words...).OK(s.t) } }

func (s *movedGoal) trackRegistry() { s.shellIn(".", "git init -q; git add -f .loopx/registry.json") }

// otherProject adds another Goal to the runtime root, and runs a script in its project.
func otherProject(script string) func(*movedGoal) {
	return func(s *movedGoal) {
		dir := filepath.Join(s.root, "other")
		clitest.Must(s.t, os.Mkdir(dir, 0o700))
		testHost(s.t).RunJSON(s.path, "--registry", filepath.Join(dir, ".loopx", "registry.json"), "--runtime-root", s.runtime(), "--format=json",
			"bootstrap", "--project", dir, "--goal-id", "other", "--objective", "Grow it").OK(s.t)
		s.shellIn(dir, script)
	}
}

// syncOlderDatabase puts another version in the place of the database, as a sync tool does after a conflict.
func (s *movedGoal) syncOlderDatabase() {
	older := filepath.Join(s.t.TempDir(), "older.sqlite")
	inSQLite("VACUUM INTO '" + older + "'")(s)
	s.addTodo().OK(s.t)
	s.agentHost().Run(python(), "-c", "import sqlite3, sys; sqlite3.connect(sys.argv[1]).backup(sqlite3.connect(sys.argv[2], timeout=60))", older, s.database()).OK(s.t)
	if a := s.migrate("adopt"); !strings.Contains(a.Text, "the store has lost commits") {
		s.t.Errorf("adopt\n%s", a)
	}
	if a := s.migrate("status"); !slices.Contains(a.Next(s.t), "project") || !strings.Contains(a.Str("next", "need"), "newer copy") {
		s.t.Errorf("status\n%s", a)
	}
}

// besideStores lists the names in the directories of the stores.
func (s *movedGoal) besideStores() string {
	names, err := filepath.Glob(filepath.Join(s.runtime(), "authority", "*", "*"))
	clitest.Must(s.t, err)
	// LoopX's background process closes the database when it likes.
	return strings.Join(slices.DeleteFunc(names, func(name string) bool { return strings.Contains(name, ".sqlite-") }), "\n")
}

func (s *movedGoal) stateFile() string {
	found, err := filepath.Glob(filepath.Join(s.root, "project", ".*", "goals", goalID, "ACTIVE_GOAL_STATE.md"))
	if err != nil || len(found) != 1 {
		s.t.Fatal("state files:", found, err)
	}
	return found[0]
}

func (s *movedGoal) write(path, text string) {
	clitest.Must(s.t, os.WriteFile(path, []byte(text), 0o600))
}

func (s *movedGoal) removeAll(pattern string) {
	paths, err := filepath.Glob(pattern)
	clitest.Must(s.t, err)
	for _, path := range paths {
		clitest.Must(s.t, os.Remove(path))
	}
}

// conflict leaves the state file as git does after two branches have each added a Todo.
func (s *movedGoal) conflict() {
	dir, state := s.t.TempDir(), s.stateFile()
	keep := func(name string) string {
		text, err := os.ReadFile(state)
		clitest.Must(s.t, err)
		s.write(filepath.Join(dir, name), string(text))
		return filepath.Join(dir, name)
	}
	base := keep("base")
	s.addTodo().OK(s.t)
	side := keep("side")
	s.addTodo().OK(s.t)
	if r := s.agentHost().Run("git", "merge-file", state, base, side); r.Exit < 1 {
		s.t.Fatalf("want a conflict\n%s", r)
	}
}

func (s *movedGoal) mounted(path string, err error) {
	if errors.Is(err, unix.EPERM) {
		s.t.Skip("only root can mount")
	}
	clitest.Must(s.t, err)
	s.t.Cleanup(func() { clitest.Must(s.t, unix.Unmount(path, unix.MNT_DETACH)) })
}

func (s *movedGoal) mount(path string, flags uintptr) {
	s.mounted(path, unix.Mount(path, path, "", unix.MS_BIND, ""))
	clitest.Must(s.t, unix.Mount("", path, "", unix.MS_BIND|unix.MS_REMOUNT|flags, ""))
}

func (s *movedGoal) readOnly(path string) { s.mount(path, unix.MS_RDONLY) }

func (s *movedGoal) leaveFree(bytes int64) {
	var disk unix.Statfs_t
	clitest.Must(s.t, unix.Statfs(s.root, &disk))
	clitest.Must(s.t, os.WriteFile(filepath.Join(s.root, "filler"), make([]byte, int64(disk.Bfree)*disk.Bsize-bytes), 0o600))
}

func (s *movedGoal) useUpInodes() {
	for i := 0; os.WriteFile(filepath.Join(s.root, fmt.Sprint("filler", i)), nil, 0o600) == nil; i++ {
		if i > 500 {
			s.t.Fatal("the file system has too many inodes")
		}
	}
}

// beginInSQLite is a person who has typed BEGIN IMMEDIATE into a shell and gone to lunch.
func (s *movedGoal) beginInSQLite() { keptOpen("BEGIN IMMEDIATE")(s) }

const runsSQL = "import sqlite3, sys, time; db = sqlite3.connect(sys.argv[1], timeout=60); db.executescript(sys.argv[2])"

func python() string { return filepath.Join(filepath.Dir(installed.loopx), "python") }

// keptOpen runs statements on a connection that stays open.
func keptOpen(statements string) func(*movedGoal) {
	return func(s *movedGoal) {
		testHost(s.t).Start(python(), "-uc", runsSQL+"; print('statements ran'); time.sleep(600)", s.database(), statements).AwaitText("statements ran")
	}
}

func inSQLite(statements string) func(*movedGoal) {
	return func(s *movedGoal) {
		s.agentHost().Run(python(), "-c", runsSQL, s.database(), statements).OK(s.t)
	}
}

// ownRuntime parts the scene from the background process that the tests share. It returns the directory of its own.
func (s *movedGoal) ownRuntime() string {
	tmp := publicDir(s.t)
	s.env = append(s.env, "TMPDIR="+tmp)
	dir := filepath.Join(tmp, "loopx-effect-runtime-"+fixture.SHA256([]byte(strconv.Itoa(os.Geteuid())))[:12])
	clitest.Must(s.t, os.Mkdir(dir, 0o700))
	return dir
}

// node puts a script in the place of Node.js.
func node(script string) func(*movedGoal) {
	return func(s *movedGoal) {
		dir := s.t.TempDir()
		clitest.Must(s.t, fixture.WriteExecutable(filepath.Join(dir, "node"), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
		s.search = dir + ":" + s.search
		s.ownRuntime()
	}
}

// signalRuntime has an agent start a background process, and sends that a signal.
func signalRuntime(signal syscall.Signal) func(*movedGoal) {
	return func(s *movedGoal) {
		dir := s.ownRuntime()
		s.agentHost().Run(s.releaseArgv(s.path, "todo", "list")...)
		pid := func() int {
			var locator struct{ PID int }
			paths, _ := filepath.Glob(filepath.Join(dir, "runtime-*.json"))
			text, err := os.ReadFile(strings.Join(paths, ""))
			clitest.Must(s.t, errors.Join(err, json.Unmarshal(text, &locator)))
			return locator.PID
		}
		signaled := pid()
		clitest.Must(s.t, syscall.Kill(signaled, signal))
		if signal == syscall.SIGKILL { // LoopX takes a zombie for a running process, and fails
			clitest.Await(s.t, "init has reaped the process", func() bool { return syscall.Kill(signaled, 0) != nil })
		}
		s.t.Cleanup(func() { _ = syscall.Kill(pid(), syscall.SIGKILL) })
	}
}

// removePython leaves a virtual environment as an upgrade of the system's Python does: with a link to nothing.
func (s *movedGoal) removePython() {
	env := s.t.TempDir()
	script, err := os.ReadFile(s.path)
	clitest.Must(s.t, errors.Join(err, os.Mkdir(filepath.Join(env, "bin"), 0o700), os.Symlink(filepath.Join(s.path, "..", "..", "lib"), filepath.Join(env, "lib")),
		os.Symlink("/usr/bin/python3.0", filepath.Join(env, "bin", "python"))))
	_, body, _ := strings.Cut(string(script), "import ")
	s.path = filepath.Join(env, "bin", "loopx")
	clitest.Must(s.t, fixture.WriteExecutable(s.path, []byte("#!"+env+"/bin/python\nimport "+body), 0o700))
}

// pasteRow repeats a Todo with its id, which LoopX tolerates and no store does.
func (s *movedGoal) pasteRow() {
	text, err := os.ReadFile(s.stateFile())
	clitest.Must(s.t, err)
	row := regexp.MustCompile(`(?m)^- \[ \] .*\n +<!-- loopx:todo .*\n`).FindString(string(text))
	if row == "" {
		s.t.Fatal("no row in", string(text))
	}
	s.rewrite(s.stateFile(), row, row+row)
}

// sql runs a statement as the administrator. AGENTS and OPERATOR stand for those roles.
func sql(statement string) func(*movedGoal) {
	return func(s *movedGoal) {
		role := func(url string) string { return url[len("postgres://"):strings.Index(url, "@")] }
		s.server.Exec(s.t, strings.NewReplacer("AGENTS", role(s.server.agents), "OPERATOR", role(s.server.operator)).Replace(statement))
	}
}

// holding runs a statement in a transaction that stays open.
func holding(statement string) func(*movedGoal) {
	return func(s *movedGoal) {
		_, err := s.server.Connect(s.t, pgtest.Admin).Exec(s.t.Context(), "BEGIN; "+statement)
		clitest.Must(s.t, err)
	}
}
