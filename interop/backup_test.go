//go:build interop

package interop

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// computer is another home and project path. Its commands run in the project's folder and name no place, as a user's do.
type computer struct {
	t             testing.TB
	home, project string
}

func newComputer(t testing.TB) computer {
	t.Helper()
	home, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	c := computer{t, home, filepath.Join(home, "src", "crane")}
	must(t, os.MkdirAll(c.project, 0o700))
	return c
}

func (c computer) run(argv ...string) answer {
	c.t.Helper()
	return command(c.t, []string{"HOME=" + c.home}, append([]string{"sh", "-c", `cd "$0" && exec "$@"`, c.project}, argv...)...)
}

func (c computer) loopx(words ...string) answer {
	c.t.Helper()
	return c.run(append([]string{installed.loopx, "--format", "json"}, words...)...)
}

func (c computer) tool(words ...string) answer {
	c.t.Helper()
	return c.run(append([]string{program(c.t, built), "--output=json"}, words...)...)
}

// asPrinted follows the printed commands to the end.
func (c computer) asPrinted(words ...string) answer {
	c.t.Helper()
	a := c.tool(words...)
	if a.exit == 3 {
		a = c.run(a.signed(c.t)...)
	}
	return c.run(a.done(c.t).next(c.t)...).done(c.t)
}

// restores demands that LoopX has checked the Goal, and that its machine-wide commands, connect and doctor pass.
func (c computer) restores(file string, flags ...string) {
	c.t.Helper()
	if a := c.asPrinted(append([]string{"restore", file}, flags...)...); a.is("facts", "loopx", "status") != "checked" || strings.Contains(a.text, "sync-global") {
		c.t.Errorf("LoopX has not checked or registered the Goal: %s", a.text)
	}
	if text, err := os.ReadFile(filepath.Join(c.home, ".loopx", "registry.global.json")); err != nil || !strings.Contains(string(text), c.project) {
		c.t.Errorf("the machine's registry lacks the project: %v", err)
	}
	c.loopx("connect", "--goal-id", goalID, "--objective", "Ship it").done(c.t)
	c.tool("status").done(c.t)
	if fixture.Long() {
		c.loopx("doctor").done(c.t)
		c.loopx("status").done(c.t)
	}
}

// works runs the scripts of a worker here, and returns the commands that did not end as the script says.
func (c computer) works(w *worker, scripts ...string) (failed []string) {
	c.t.Helper()
	here := &worker{goal: w.goal, loopx: installed.loopx, todos: maps.Clone(w.todos)}
	for _, script := range scripts {
		for _, line := range w.scripts[script] {
			equals := slices.Index(line, "=")
			words := here.filledIn(line[equals+1:])
			flags := slices.IndexFunc(append(slices.Clone(words), "--"), func(word string) bool { return strings.HasPrefix(word, "--") })
			a := c.loopx(slices.Insert(words, flags, "--goal-id", goalID)...)
			if slices.Contains(line[:equals], "refused") != (a.exit != 0) {
				failed = append(failed, strings.Join(line, " ")+": "+a.reason())
			}
			if equals > 0 {
				here.todos[line[0]] = a.is("todo_id")
			}
		}
	}
	return failed
}

func (g goal) backupState() string {
	g.t.Helper()
	command(g.t, nil, g.loopxLine("sync-global")...).done(g.t)
	return command(g.t, nil, g.loopxLine("backup-state", "--project", filepath.Join(g.root, "project"), "--output-dir", g.t.TempDir(), "--execute")...).done(g.t).is("archive_path")
}

// TestInteropRestore restores each kind of Goal from LoopX's own files in another home and project
// path, and works through a day there. Every such day takes about a minute.
func TestInteropRestore(t *testing.T) {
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
		"journal":        {born, func(w *worker) string { w.do("cutover", "--to", "file:", "--max-stall", "5m"); return w.backupState() }, nil},
		"frozen":         {born, func(w *worker) string { w.do("freeze", "--to", "file:"); return w.backupState() }, nil},
		"portable archive": {born, func(w *worker) string {
			file := filepath.Join(w.t.TempDir(), "goal.jsonl")
			w.goal.loopx("authority-archive", "export", "--archive", file).done(w.t)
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
			must(w.t, err)
			return files[0]
		}, hardLease},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, laptop := c.worker(t), newComputer(t)
			native := w.loopx == installed.loopx
			laptop.restores(c.backUp(w), c.flags...)
			if name == "portable archive" { // it names only the agents that have worked
				laptop.loopx("register-agent", "--goal-id", goalID, "--agent-id", "agent-north", "--execute").done(t)
			}
			failed := laptop.works(w, "day")
			if native {
				again := laptop.loopx("todo", "add", "--goal-id", goalID, "--role", "agent", "--text", "[P1] Write the manual", "--operation-id", "add-docs").done(t)
				if again.is("todo_id") != w.todos["docs"] || again.is("status") != "replayed" {
					t.Errorf("the old operation was not replayed: %s", again.text)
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
func TestInteropRestoreRefusals(t *testing.T) {
	t.Parallel()
	refusedAs := func(file, want string) {
		t.Helper()
		if a := newComputer(t).tool("restore", file); a.exit != 3 || a.reason() != want {
			t.Errorf("want %s: %s", want, a.text)
		}
	}
	g := bootstrapped(t, installed.loopx)
	g.add("first").done(t)
	if a := newComputer(t).tool("--loopx", earlier("0.5.2"), "restore", g.backupState()); a.exit != 3 || !strings.HasPrefix(a.reason(), "loopx_") {
		t.Errorf("a LoopX that cannot use the restored Goal: %s", a.text)
	}
	healthy := g.save()
	text, err := os.ReadFile(g.database())
	must(t, err)
	must(t, os.WriteFile(g.database(), []byte(strings.ReplaceAll(string(text), "Work for first", "Work for fjrst")), 0o600))
	refusedAs(g.backupState(), "backup_invalid")

	g.restore(healthy)
	h := newHost(g, newSharedServer(t, "v0"))
	h.moveToServer()
	h.asAgent(addTodo("served")...).done(t)
	refusedAs(g.backupState(), "backup_lacks_history")

	file, laptop := filepath.Join(t.TempDir(), "goal.tar.gz"), newComputer(t)
	h.execute("export", "--to", "backup:"+file)
	laptop.restores(file)
	if a := laptop.loopx("todo", "receipt", "--goal-id", goalID, "--operation-id", "served").done(t); a.at("receipts") == nil {
		t.Errorf("the commit in the server has no receipt: %s", a.text)
	}
}

// TestInteropHandOver moves a Goal to another computer and back, while a second Goal stays.
func TestInteropHandOver(t *testing.T) {
	t.Parallel()
	desk, laptop, drive := newComputer(t), newComputer(t), t.TempDir()
	stays := computer{t, desk.home, filepath.Join(desk.home, "other")}
	must(t, os.Mkdir(stays.project, 0o700))
	desk.loopx("bootstrap", "--project", ".", "--goal-id", goalID, "--objective", "Ship it").done(t)
	stays.loopx("bootstrap", "--project", ".", "--goal-id", "stays", "--objective", "Stay").done(t)
	add := func(c computer, operation string) answer {
		return c.loopx("todo", "add", "--goal-id", goalID, "--role", "agent", "--text", "[P1] Work "+operation, "--operation-id", operation)
	}
	receipt := func(c computer, operation string) any {
		a := c.loopx("todo", "receipt", "--goal-id", goalID, "--operation-id", operation).done(t)
		if a.at("receipts") == nil {
			t.Fatalf("no receipt: %s", a.text)
		}
		return a.at("receipts")
	}
	add(desk, "at-the-desk").done(t)
	receipts := map[string]any{"at-the-desk": receipt(desk, "at-the-desk")}

	there, back := filepath.Join(drive, "there.tar.gz"), filepath.Join(drive, "back.tar.gz")
	desk.tool("export", "--to", "backup:"+there, "--hand-over", "--yes").done(t)
	if add(desk, "too-late").exit == 0 || desk.loopx("connect", "--goal-id", goalID, "--objective", "Ship it").exit == 0 {
		t.Error("the Goal still works where it was handed over")
	}
	machine := computer{t, desk.home, desk.home}
	machine.loopx("status").done(t)
	machine.loopx("quota", "status").done(t)
	machine.tool("status", "--all").done(t)

	laptop.restores(there)
	add(laptop, "on-the-road").done(t)
	receipts["on-the-road"] = receipt(laptop, "on-the-road")
	laptop.tool("export", "--to", "backup:"+back, "--hand-over", "--yes").done(t)

	desk.restores(back, "--goal-id", goalID)
	for operation, want := range receipts {
		if got := receipt(desk, operation); !reflect.DeepEqual(got, want) {
			t.Errorf("the receipt of %s is %v, and was %v", operation, got, want)
		}
	}
	add(desk, "home-again").done(t)

	laptop.asPrinted("abort") // against better knowledge
	add(laptop, "taken-back").done(t)
}
