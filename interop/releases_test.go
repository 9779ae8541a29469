//go:build interop

package interop

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

const newest = "2.1.1"

// shortReleases are those that the short form runs; LOOPX_MIGRATE_LONG=1 runs all.
var shortReleases = []string{"1.2.0", newest}

func available(releases ...string) bool {
	return fixture.Long() || !slices.ContainsFunc(releases, func(r string) bool { return r != "" && !slices.Contains(shortReleases, r) })
}

// desk is a Goal and the one LoopX on its user's PATH.
type desk struct {
	goal
	release, path string
	todos         map[string]string // status by id, as LoopX acknowledged it
}

func (d *desk) install(release string) {
	d.release, d.path = release, earlier(release)
	if release == newest {
		d.path = installed.loopx
	}
}

// wrap puts a shell script in LoopX's place. $real is the release that it replaces.
func (d *desk) wrap(script string) {
	path := filepath.Join(d.t.TempDir(), "loopx")
	must(d.t, os.WriteFile(path, []byte("#!/bin/sh\nreal='"+d.path+"'\n"+script+"\n"), 0o700))
	d.path = path
}

// newDesk bootstraps a Goal: in the Markdown files before 1.4, in SQLite since.
func newDesk(t *testing.T, release string) *desk {
	t.Helper()
	root, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	d := &desk{goal: goal{t, root, fixture.SHA256([]byte(goalID))}, todos: map[string]string{}}
	d.install(release)
	must(t, os.Mkdir(filepath.Join(root, "project"), 0o700))
	d.ask("bootstrap", "--project", filepath.Join(root, "project"), "--objective", "Ship it").done(t)
	d.ask("register-agent", "--agent-id", "agent-north", "--execute").done(t)
	d.ask("handoff-mode", "set", "--mode", "hard_lease").done(t)
	d.addTodo().done(t)
	return d
}

func fixtureDesk(t *testing.T, name, release string) *desk {
	d := &desk{goal: newGoal(t, name), todos: map[string]string{}}
	d.install(release)
	return d
}

func (d *desk) ask(words ...string) answer {
	d.t.Helper()
	return command(d.t, nil, d.lineBy(d.path, words...)...)
}

func (d *desk) addTodo() answer {
	d.t.Helper()
	a := d.ask("todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", "[P2] Task "+strconv.Itoa(len(d.todos)))
	if a.exit == 0 {
		d.todos[a.is("todo_id")] = "open"
	}
	return a
}

func (d *desk) takeLease(todo string) answer {
	d.t.Helper()
	return d.ask("task-lease", "acquire", "--todo-id", todo, "--owner", "agent-north", "--idempotency-key", "key-"+todo, "--ttl-seconds", "600")
}

// works adds, leases, completes and lists in a store, "" for the Markdown files.
func (d *desk) works(store string) {
	d.t.Helper()
	todo := d.addTodo().done(d.t).is("todo_id")
	d.takeLease(todo).done(d.t)
	d.ask("todo", "complete", "--todo-id", todo, "--agent-id", "agent-north", "--evidence", "done", "--no-follow-up",
		"--task-lease-idempotency-key", "key-"+todo, "--task-lease-expected-version", "1").done(d.t)
	d.todos[todo] = "done"
	list := d.ask("todo", "list").done(d.t)
	if got := list.is("authority_read", "source_authority"); got != store {
		d.t.Fatalf("LoopX %s reads %q, want %q", d.release, got, store)
	}
	listed := todosOf(d.t, list)
	for id, status := range d.todos {
		if got := (answer{fields: listed}).is(id, "status"); got != status {
			d.t.Errorf("LoopX %s lists %s as %q, want %q", d.release, id, got, status)
		}
	}
}

// run runs a command with this LoopX first on PATH.
func (d *desk) run(argv ...string) answer {
	d.t.Helper()
	return command(d.t, []string{"PATH=" + filepath.Dir(d.path) + ":" + os.Getenv("PATH")}, argv...)
}

// tool runs loopx-migrate, which has to find LoopX by itself.
func (d *desk) tool(words ...string) answer {
	d.t.Helper()
	return d.run(append([]string{program(d.t, built), "--registry", d.registry(), "--goal-id", goalID, "--output", "json", lockWait}, words...)...)
}

// execute runs the command that a preview prints.
func (d *desk) execute(words ...string) answer {
	d.t.Helper()
	return d.run(d.tool(words...).done(d.t).next(d.t)...)
}

// move executes a command, which has to end with LoopX's check.
func (d *desk) move(words ...string) {
	d.t.Helper()
	d.execute(words...).done(d.t).saysOfLoopX(d.t, "checked", "checked with LoopX "+d.release)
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

func (a answer) saysOfLoopX(t testing.TB, status, summary string) {
	t.Helper()
	if a.is("facts", "loopx", "status") != status || !strings.Contains(a.is("facts", "loopx", "summary"), summary) {
		t.Fatalf("want LoopX %s with %q: %s", status, summary, a.text)
	}
}

// refuses fails unless a preview is refused for that hold, and changes nothing.
func (d *desk) refuses(words []string, code, detail string) {
	d.t.Helper()
	before := fixture.TreeHash(d.t, d.root)
	if a := d.tool(words...); a.exit != 3 || a.reason() != code || !strings.Contains(a.text, detail) {
		d.t.Fatalf("want %s with %q: %s", code, detail, a.text)
	}
	fixture.Unchanged(d.t, d.root, before)
}

func (d *desk) startShadow() {
	d.ask("configure-goal", "--coordination-runtime-shadow-file", "--execute").done(d.t)
	d.ask("coordination-shadow", "bootstrap", "--execute").done(d.t)
	d.addTodo().done(d.t)
	d.ask("authority-shadow", "drain").done(d.t) // on a slow machine the add leaves its entry in the outbox
}

func (d *desk) promoteShadow() {
	d.ask("coordination-shadow", "promote", "--minimum-operations", "1", "--execute").done(d.t)
}

func (d *desk) ownMigration() {
	plan := filepath.Join(d.t.TempDir(), "plan.json")
	digest := d.ask("authority-archive", "plan-migration", "--plan", plan, "--provider", "sqlite").done(d.t).is("plan_sha256")
	d.ask("authority-archive", "migrate", "--plan", plan, "--plan-sha256", digest, "--execute").done(d.t)
}

func (d *desk) ownImport() {
	prepare := []string{"coordination-shadow", "prepare-import", "--operation-id", "import", "--provider", "file", "--target-handoff-mode", "hard_lease"}
	if d.release != newest {
		backup := d.loopxLine("backup-state", "--project", filepath.Join(d.root, "project"), "--execute")
		backup[0] = d.path
		prepare = append(prepare, "--backup-manifest", command(d.t, nil, backup...).done(d.t).is("manifest_path"))
	}
	digest := d.ask(prepare...).done(d.t).is("cold_import", "plan_sha256")
	d.ask("coordination-shadow", "apply-import", "--operation-id", "import", "--plan-sha256", digest, "--execute", "--writers-stopped").done(d.t)
}

// journalRows reads the commits of a journal in either format, without this program.
func (d *desk) journalRows() archived {
	d.t.Helper()
	text, err := os.ReadFile(d.journal())
	must(d.t, err)
	var journal struct{ Committed []transaction }
	must(d.t, json.Unmarshal(text, &journal))
	if len(journal.Committed) == 0 {
		d.t.Fatal("the journal has no commit")
	}
	for i := range journal.Committed {
		journal.Committed[i].Delta = nil
	}
	return archived{transactions: journal.Committed}
}
