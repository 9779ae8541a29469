//go:build interop && linux

package interop

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// asPrinted follows the printed commands to the end.
func (u user) asPrinted(words ...string) clitest.Result {
	u.T.Helper()
	a := u.migrate(words...)
	if a.Exit == 3 {
		a = u.RunJSON(a.NextAccepted(u.T)...)
	}
	return u.RunJSON(a.OK(u.T).Next(u.T)...).OK(u.T)
}

// restores demands that LoopX has checked the Goal, and that its machine-wide commands, connect and doctor pass.
func (u user) restores(file string, flags ...string) {
	u.T.Helper()
	if a := u.asPrinted(append([]string{"restore", file}, flags...)...); a.Str("facts", "loopx", "status") != "checked" || strings.Contains(a.Text, "sync-global") {
		u.T.Errorf("LoopX has not checked or registered the Goal\n%s", a)
	}
	if text, err := os.ReadFile(filepath.Join(u.Home, ".loopx", "registry.global.json")); err != nil || !strings.Contains(string(text), u.Dir) {
		u.T.Errorf("the machine's registry lacks the project: %v", err)
	}
	u.loopx("connect", "--goal-id", goalID, "--objective", "Ship it").OK(u.T)
	u.migrate("status").OK(u.T)
	if fixture.Long() {
		u.loopx("doctor").OK(u.T)
		u.loopx("status").OK(u.T)
	}
}

// works runs the scripts of a worker here, and returns the commands that did not end as the script says.
func (u user) works(w *worker, scripts ...string) (failed []string) {
	u.T.Helper()
	here := &worker{goal: w.goal, loopx: installed.loopx, todos: maps.Clone(w.todos)}
	for _, script := range scripts {
		for _, line := range w.scripts[script] {
			equals := slices.Index(line, "=")
			words := here.filledIn(line[equals+1:])
			flags := slices.IndexFunc(append(slices.Clone(words), "--"), func(word string) bool { return strings.HasPrefix(word, "--") })
			a := u.loopx(slices.Insert(words, flags, "--goal-id", goalID)...)
			if slices.Contains(line[:equals], "refused") != (a.Exit != 0) {
				failed = append(failed, strings.Join(line, " ")+": "+a.Reason())
			}
			if equals > 0 {
				here.todos[line[0]] = a.Str("todo_id")
			}
		}
	}
	return failed
}

func (g goal) backupState() string {
	g.t.Helper()
	runLoopX(g.t, g.loopxArgv("sync-global")).OK(g.t)
	return runLoopX(g.t, g.loopxArgv("backup-state", "--project", filepath.Join(g.root, "project"), "--output-dir", g.t.TempDir(), "--execute")).OK(g.t).Str("archive_path")
}

// TestInteropRestore_Slow restores each kind of Goal from LoopX's own files in another home and project
// path, and works through a day there. Every such day takes about a minute.
func TestInteropRestore_Slow(t *testing.T) {
	t.Parallel()
	old := func(t *testing.T) *worker {
		return newWorker(t, earlier("0.5.2"), "--no-onboarding-scan", "--codex-app-heartbeat", "no")
	}
	born := func(t *testing.T) *worker { return newWorker(t, installed.loopx) }
	hardLease := []string{"--handoff-mode", "hard_lease"}
	for name, c := range map[string]struct {
		worker func(*testing.T) *worker
		backUp func(*worker) string
		flags  []string
	}{
		"born in SQLite": {born, (*worker).backupState, nil},
		"journal": {born, func(w *worker) string {
			w.previewAndExecute("cutover", "--to", "file:", "--max-stall", "5m")
			return w.backupState()
		}, nil},
		"frozen": {born, func(w *worker) string { w.previewAndExecute("freeze", "--to", "file:"); return w.backupState() }, nil},
		"portable archive": {born, func(w *worker) string {
			file := filepath.Join(w.t.TempDir(), "goal.jsonl")
			w.goal.loopx("authority-archive", "export", "--archive", file).OK(w.t)
			return file
		}, nil},
		"markdown": {old, (*worker).backupState, hardLease},
		"imported": {old, func(w *worker) string { w.loopxImports("sqlite", "hard_lease"); return w.backupState() }, nil},
		"moved by cutover": {old, func(w *worker) string {
			w.asPrinted("cutover", "--to", "sqlite:", "--max-stall", "5m", "--writers-stopped", "--handoff-mode", "hard_lease")
			return w.backupState()
		}, nil},
		"before the import": {old, func(w *worker) string {
			w.loopxImports("sqlite", "hard_lease")
			files, err := filepath.Glob(filepath.Join(w.runtime(), "backups", "cold-import", "*.tar.gz"))
			clitest.Must(w.t, err)
			return files[0]
		}, hardLease},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, laptop := c.worker(t), newUser(t)
			native := w.loopx == installed.loopx
			laptop.restores(c.backUp(w), c.flags...)
			if name == "portable archive" { // it names only the agents that have worked
				laptop.loopx("register-agent", "--goal-id", goalID, "--agent-id", "agent-north", "--execute").OK(t)
			}
			failed := laptop.works(w, "day")
			if native {
				again := laptop.loopx("todo", "add", "--goal-id", goalID, "--role", "agent", "--text", "[P1] Write the manual", "--operation-id", "add-docs").OK(t)
				if again.Str("todo_id") != w.todos["docs"] || again.Str("status") != "replayed" {
					t.Errorf("the old operation was not replayed\n%s", again)
				}
			} else { // 0.5.2 kept no receipts
				failed = slices.DeleteFunc(failed, func(line string) bool { return strings.Contains(line, "todo receipt") })
			}
			if len(failed) > 0 {
				t.Errorf("these commands of the day failed:\n%s", strings.Join(failed, "\n"))
			}
		})
	}
}

// LoopX's backup exits 0 without the history of a Goal in PostgreSQL or in a damaged store.
func TestInteropRestoreRefusals_Slow(t *testing.T) {
	t.Parallel()
	refusedAs := func(file, want string) {
		t.Helper()
		if a := newUser(t).migrate("restore", file); a.Exit != 3 || a.Reason() != want {
			t.Errorf("want %s\n%s", want, a)
		}
	}
	g := bootstrapped(t, installed.loopx)
	g.add("first").OK(t)
	if a := newUser(t).migrate("--loopx", earlier("0.5.2"), "restore", g.backupState()); a.Exit != 3 || !strings.HasPrefix(a.Reason(), "loopx_") {
		t.Errorf("a LoopX that cannot use the restored Goal\n%s", a)
	}
	healthy := g.save()
	text, err := os.ReadFile(g.database())
	clitest.Must(t, err)
	clitest.Must(t, os.WriteFile(g.database(), []byte(strings.ReplaceAll(string(text), "Work for first", "Work for fjrst")), 0o600))
	refusedAs(g.backupState(), "backup_invalid")

	g.restore(healthy)
	h := newHost(g, newSharedServer(t, "v0"))
	h.moveToServer()
	h.asAgent(addTodo("served")...).OK(t)
	refusedAs(g.backupState(), "backup_lacks_history")

	file, laptop := filepath.Join(t.TempDir(), "goal.tar.gz"), newUser(t)
	h.execute("export", "--to", "backup:"+file)
	laptop.restores(file)
	if a := laptop.loopx("todo", "receipt", "--goal-id", goalID, "--operation-id", "served").OK(t); a.At("receipts") == nil {
		t.Errorf("the commit in the server has no receipt\n%s", a)
	}
}

// TestInteropHandOver moves a Goal to another computer and back, while a second Goal stays.
func TestInteropHandOver(t *testing.T) {
	t.Parallel()
	desk, laptop, drive := newUser(t), newUser(t), t.TempDir()
	stays := user{desk.In(filepath.Join(desk.Home, "other"))}
	clitest.Must(t, os.Mkdir(stays.Dir, 0o700))
	desk.loopx("bootstrap", "--project", ".", "--goal-id", goalID, "--objective", "Ship it").OK(t)
	stays.loopx("bootstrap", "--project", ".", "--goal-id", "stays", "--objective", "Stay").OK(t)
	add := func(c user, operation string) clitest.Result {
		return c.loopx("todo", "add", "--goal-id", goalID, "--role", "agent", "--text", "[P1] Work "+operation, "--operation-id", operation)
	}
	receipt := func(c user, operation string) any {
		a := c.loopx("todo", "receipt", "--goal-id", goalID, "--operation-id", operation).OK(t)
		if a.At("receipts") == nil {
			t.Fatalf("no receipt\n%s", a)
		}
		return a.At("receipts")
	}
	add(desk, "at-the-desk").OK(t)
	receipts := map[string]any{"at-the-desk": receipt(desk, "at-the-desk")}

	there, back := filepath.Join(drive, "there.tar.gz"), filepath.Join(drive, "back.tar.gz")
	desk.migrate("export", "--to", "backup:"+there, "--hand-over", "--yes").OK(t)
	if add(desk, "too-late").Exit == 0 || desk.loopx("connect", "--goal-id", goalID, "--objective", "Ship it").Exit == 0 {
		t.Error("the Goal still works where it was handed over")
	}
	machine := user{desk.In(desk.Home)}
	machine.loopx("status").OK(t)
	machine.loopx("quota", "status").OK(t)
	machine.migrate("status", "--all").OK(t)

	laptop.restores(there)
	add(laptop, "on-the-road").OK(t)
	receipts["on-the-road"] = receipt(laptop, "on-the-road")
	laptop.migrate("export", "--to", "backup:"+back, "--hand-over", "--yes").OK(t)

	desk.restores(back, "--goal-id", goalID)
	for operation, want := range receipts {
		if got := receipt(desk, operation); !reflect.DeepEqual(got, want) {
			t.Errorf("the receipt of %s is %v, and was %v", operation, got, want)
		}
	}
	add(desk, "home-again").OK(t)

	laptop.asPrinted("abort") // against better knowledge
	add(laptop, "taken-back").OK(t)
}
