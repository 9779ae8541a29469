//go:build interop

package interop

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// projectUser runs both programs in a project's folder.
type projectUser struct {
	t             *testing.T
	ours, dir, id string
	flags         []string
}

func (u projectUser) run(argv ...[]string) answer {
	u.t.Helper()
	return command(u.t, nil, append([]string{"env", "-C", u.dir}, slices.Concat(argv...)...)...)
}

// loopx runs a release of LoopX, the newest if empty.
func (u projectUser) loopx(release, words string) answer {
	u.t.Helper()
	path := filepath.Join(installed.loopx, "../../..", strings.TrimSuffix("loopx-"+release, "-"), "bin/loopx")
	return u.run([]string{path, "--format", "json"}, u.flags, strings.Fields(words), []string{"--goal-id", u.id})
}

func (u projectUser) migrate(words string) answer {
	u.t.Helper()
	return u.run([]string{u.ours, "--output=json"}, u.flags, strings.Fields(words))
}

// follow runs a command and those that it prints.
func (u projectUser) follow(words string) {
	u.t.Helper()
	a := u.migrate(words)
	for i := 0; a.is("status") != "done"; i++ {
		if i == 3 || !slices.Contains(a.next(u.t), strings.Fields(words)[0]) {
			u.t.Fatalf("%s does not finish: %s", words, a.text)
		}
		a = u.run(a.signed(u.t))
	}
}

func (u projectUser) says(a answer, exit int, phrases ...string) {
	u.t.Helper()
	if a.exit != exit || slices.ContainsFunc(phrases, func(p string) bool { return !strings.Contains(a.text, p) }) {
		u.t.Fatalf("%q: exit %d, want %d with %q: %s", a.argv, a.exit, exit, phrases, a.text)
	}
}

// kitchenOf is a Goal that a release made with its own commands.
func kitchenOf(t *testing.T, release string) projectUser {
	t.Parallel()
	u := projectUser{t: t, ours: program(t, built), dir: t.TempDir(), id: "kitchen"}
	u.flags = []string{"--registry", u.dir + "/.loopx/registry.json", "--runtime-root", u.dir + "/runtime"}
	u.loopx(release, "bootstrap --project . --objective Cook").done(t)
	u.loopx(release, "register-agent --agent-id ana --execute").done(t)
	u.loopx(release, "handoff-mode set --mode hard_lease").done(t)
	return u
}

const (
	addSoup      = "todo add --role agent --task-class advancement_task --text Soup"
	toSQLite     = "cutover --to sqlite: --max-stall 5m"
	fromMarkdown = toSQLite + " --writers-stopped"
)

func TestCompletionByOldLoopXIsNoticedAndKept(t *testing.T) {
	const old = "0.5.2"
	u := kitchenOf(t, old)
	todo := u.loopx(old, addSoup).done(t).is("todo_id")
	u.follow(fromMarkdown)
	u.loopx(old, "task-lease acquire --owner ana --idempotency-key k --todo-id "+todo).done(t)
	u.says(u.migrate("status"), 6, "work_outside_authority", "leased "+todo)
	u.loopx(old, "todo complete --agent-id ana --evidence finished-by-old --no-follow-up --task-lease-idempotency-key k --task-lease-expected-version 1 --todo-id "+todo).done(t)
	u.says(u.migrate("status"), 6, "changed "+todo, "run rollback")
	u.follow("rollback")
	u.follow(fromMarkdown)
	u.loopx("", addSoup+"-2").done(t)
	u.says(u.loopx("", "todo list"), 0, "finished-by-old")
	u.says(u.migrate("status"), 0)
}

func TestShadowHoldsUntilLoopXPromotesIt(t *testing.T) {
	const release = "1.2.0"
	u := kitchenOf(t, release)
	for _, words := range []string{"configure-goal --coordination-runtime-shadow-file --execute", "coordination-shadow bootstrap --execute", addSoup} {
		u.loopx(release, words).done(t)
	}
	u.says(u.migrate(fromMarkdown), 3, "shadow_capture_active")
	u.loopx(release, "coordination-shadow promote --minimum-operations 1 --execute").done(t)

	stores := u.dir + "/runtime/authority" // as if LoopX had died between its fence and its commit
	must(t, os.Rename(stores, stores+"-aside"))
	u.says(u.migrate("inspect"), 6, "did not finish")
	must(t, os.Rename(stores+"-aside", stores))

	u.says(u.migrate(toSQLite), 0)
	restore := backUpRoot(t, u.dir+"/runtime")
	u.follow(toSQLite)
	todo := u.loopx(release, addSoup+"-2").done(t).is("todo_id")
	u.says(u.migrate("status"), 0)

	restore() // the state file now has the last copy of that Todo
	u.says(u.migrate(toSQLite), 3, "work_outside_authority", "added "+todo)
}

func backUpRoot(t *testing.T, root string) (restore func()) {
	must(t, os.MkdirAll(root, 0o700))
	must(t, os.CopyFS(root+"-backup", os.DirFS(root)))
	return func() {
		must(t, os.RemoveAll(root))
		must(t, os.Rename(root+"-backup", root))
	}
}

func TestHandTypedTodoKeepsTheIDThatLoopXLists(t *testing.T) {
	t.Parallel()
	const cutover, id = fromMarkdown + " --handoff-mode soft_claim", "todo_75198af37e0e"
	dir := fixture.Case(t, "85-one-todo-typed-by-hand")
	u := projectUser{t: t, ours: program(t, built), dir: dir + "/project", id: "bakery"}
	restore := backUpRoot(t, dir+"/runtime")
	u.says(u.loopx("", "todo list"), 0, id)
	u.follow(cutover)
	u.loopx("", addSoup).done(t)
	u.says(u.loopx("", "todo list"), 0, id)

	restore()
	u.says(u.migrate(cutover), 3, "state_file_shows_store")
}
