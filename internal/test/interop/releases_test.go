//go:build interop && linux

package interop

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// shortReleases are those that the short form runs; LOOPX_MIGRATE_LONG=1 runs all.
var shortReleases = []string{"1.2.0", packaged, newest}

func available(releases ...string) bool {
	return fixture.Long() || !slices.ContainsFunc(releases, func(r string) bool { return r != "" && !slices.Contains(shortReleases, r) })
}

// installedGoal is a Goal and the one LoopX on its user's PATH.
type installedGoal struct {
	goal
	release, path string
	todos         map[string]string // status by id, as LoopX acknowledged it
}

func (d *installedGoal) install(release string) {
	d.release, d.path = release, earlier(release)
	if release == newest {
		d.path = installed.loopx
	}
}

// wrap puts a shell script in LoopX's place. $real is the release that it replaces.
func (d *installedGoal) wrap(script string) {
	path := filepath.Join(d.t.TempDir(), "loopx")
	clitest.Must(d.t, fixture.WriteExecutable(path, []byte("#!/bin/sh\nreal='"+d.path+"'\n"+script+"\n"), 0o700))
	d.path = path
}

// newInstalledGoal bootstraps a Goal: in the Markdown files before 1.4, in SQLite since.
func newInstalledGoal(t *testing.T, release string) *installedGoal {
	t.Helper()
	root := clitest.TempDir(t)
	d := &installedGoal{goal: goal{t, root, fixture.SHA256([]byte(goalID))}, todos: map[string]string{}}
	d.install(release)
	prepareOnce(t, "with leases by "+release, root, func() {
		clitest.Must(t, os.Mkdir(filepath.Join(root, "project"), 0o700))
		d.ask("bootstrap", "--project", filepath.Join(root, "project"), "--objective", "Ship it").OK(t)
		d.ask("register-agent", "--agent-id", "agent-north", "--execute").OK(t)
		d.ask("handoff-mode", "set", "--mode", "hard_lease").OK(t)
	})
	d.addTodo().OK(t)
	return d
}

func installedFixture(t *testing.T, name, release string) *installedGoal {
	d := &installedGoal{goal: newGoal(t, name), todos: map[string]string{}}
	d.install(release)
	return d
}

func (d *installedGoal) ask(words ...string) clitest.Result {
	d.t.Helper()
	return runLoopX(d.t, d.releaseArgv(d.path, words...))
}

func (d *installedGoal) addTodo() clitest.Result {
	d.t.Helper()
	a := d.ask("todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", "[P2] Task "+strconv.Itoa(len(d.todos)))
	if a.Exit == 0 {
		d.todos[a.Str("todo_id")] = "open"
	}
	return a
}

func (d *installedGoal) takeLease(todo string) clitest.Result {
	d.t.Helper()
	return d.ask("task-lease", "acquire", "--todo-id", todo, "--owner", "agent-north", "--idempotency-key", "key-"+todo, "--ttl-seconds", "600")
}

// works adds, leases, completes and lists in a store, "" for the Markdown files.
func (d *installedGoal) works(store string) {
	d.t.Helper()
	todo := d.addTodo().OK(d.t).Str("todo_id")
	d.takeLease(todo).OK(d.t)
	d.ask("todo", "complete", "--todo-id", todo, "--agent-id", "agent-north", "--evidence", "done", "--no-follow-up",
		"--task-lease-idempotency-key", "key-"+todo, "--task-lease-expected-version", "1").OK(d.t)
	d.todos[todo] = "done"
	list := d.ask("todo", "list").OK(d.t)
	if got := list.Str("authority_read", "source_authority"); got != store {
		d.t.Fatalf("LoopX %s reads %q, want %q", d.release, got, store)
	}
	listed := todosOf(d.t, list)
	for id, status := range d.todos {
		if got := (clitest.Result{Fields: listed}).Str(id, "status"); got != status {
			d.t.Errorf("LoopX %s lists %s as %q, want %q", d.release, id, got, status)
		}
	}
}

// run runs a command with this LoopX first on PATH.
func (d *installedGoal) run(argv ...string) clitest.Result {
	d.t.Helper()
	return testHost(d.t).With("PATH=" + filepath.Dir(d.path) + ":" + os.Getenv("PATH")).RunJSON(argv...)
}

// migrate runs loopx-migrate, which has to find LoopX by itself.
func (d *installedGoal) migrate(words ...string) clitest.Result {
	d.t.Helper()
	return d.run(append([]string{program(d.t, built), "--registry", d.registry(), "--goal-id", goalID, "--output", "json", lockWait}, words...)...)
}

// execute runs the command that a preview prints.
func (d *installedGoal) execute(words ...string) clitest.Result {
	d.t.Helper()
	return d.run(d.migrate(words...).OK(d.t).Next(d.t)...)
}

// move executes a command, which has to end with LoopX's check.
func (d *installedGoal) move(words ...string) {
	d.t.Helper()
	wantLoopXReport(d.t, d.execute(words...).OK(d.t), "checked", "checked with LoopX "+d.release)
}

func cutoverTo(target string, flags ...string) []string {
	return append([]string{"cutover", "--to", target, "--max-stall", "2m"}, flags...)
}

func withAccepted(words []string, holds ...string) []string {
	words = slices.Clone(words)
	for _, code := range holds {
		words = append(words, "--accept", code)
	}
	if len(holds) > 0 && !slices.Contains(words, "--owner") {
		words = append(words, "--owner", "ops", "--reason", "a test")
	}
	return words
}

// refuses fails unless a preview is refused for that hold, and changes nothing.
func (d *installedGoal) refuses(words []string, code, detail string) {
	d.t.Helper()
	before := fixture.TreeHash(d.t, d.root)
	if a := d.migrate(words...); a.Exit != 3 || a.Reason() != code || !strings.Contains(a.Text, detail) {
		d.t.Fatalf("want %s with %q: %s", code, detail, a.Text)
	}
	fixture.Unchanged(d.t, d.root, before)
}

func (d *installedGoal) startShadow() {
	d.ask("configure-goal", "--coordination-runtime-shadow-file", "--execute").OK(d.t)
	d.ask("coordination-shadow", "bootstrap", "--execute").OK(d.t)
	d.addTodo().OK(d.t)
	d.ask("authority-shadow", "drain").OK(d.t) // on a slow machine the add leaves its entry in the outbox
}

func (d *installedGoal) promoteShadow() {
	d.ask("coordination-shadow", "promote", "--minimum-operations", "1", "--execute").OK(d.t)
}

func (d *installedGoal) ownMigration() {
	plan := filepath.Join(d.t.TempDir(), "plan.json")
	digest := d.ask("authority-archive", "plan-migration", "--plan", plan, "--provider", "sqlite").OK(d.t).Str("plan_sha256")
	d.ask("authority-archive", "migrate", "--plan", plan, "--plan-sha256", digest, "--execute").OK(d.t)
}

func (d *installedGoal) ownImport() {
	prepare := []string{"coordination-shadow", "prepare-import", "--operation-id", "import", "--provider", "file", "--target-handoff-mode", "hard_lease"}
	if d.release != newest {
		backup := d.loopxArgv("backup-state", "--project", filepath.Join(d.root, "project"), "--execute")
		backup[0] = d.path
		prepare = append(prepare, "--backup-manifest", testHost(d.t).RunJSON(backup...).OK(d.t).Str("manifest_path"))
	}
	digest := d.ask(prepare...).OK(d.t).Str("cold_import", "plan_sha256")
	d.ask("coordination-shadow", "apply-import", "--operation-id", "import", "--plan-sha256", digest, "--execute", "--writers-stopped").OK(d.t)
}

// journalRows reads the commits of a journal in either format, without this program.
func (d *installedGoal) journalRows() archived {
	d.t.Helper()
	text, err := os.ReadFile(d.journal())
	clitest.Must(d.t, err)
	var journal struct{ Committed []transaction }
	clitest.Must(d.t, json.Unmarshal(text, &journal))
	if len(journal.Committed) == 0 {
		d.t.Fatal("the journal has no commit")
	}
	for i := range journal.Committed {
		journal.Committed[i].Delta = nil
	}
	return archived{transactions: journal.Committed}
}

func wantLoopXReport(t testing.TB, r clitest.Result, status, summary string) {
	t.Helper()
	if r.Str("facts", "loopx", "status") != status || !strings.Contains(r.Str("facts", "loopx", "summary"), summary) {
		t.Fatalf("want LoopX %s with %q\n%s", status, summary, r)
	}
}
