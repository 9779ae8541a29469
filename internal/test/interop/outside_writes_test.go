//go:build interop && linux

package interop

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// projectUser runs both programs in a project's folder.
type projectUser struct {
	clitest.Host
	ours, id string
	flags    []string
}

// loopx runs a release of LoopX, the newest if empty.
func (u projectUser) loopx(release, words string) clitest.Result {
	u.T.Helper()
	path := installed.loopx
	if release != "" {
		path = earlier(release)
	}
	return u.RunJSON(slices.Concat([]string{path, "--format", "json"}, u.flags, strings.Fields(words), []string{"--goal-id", u.id})...)
}

func (u projectUser) migrate(words string) clitest.Result {
	u.T.Helper()
	return u.RunJSON(slices.Concat([]string{u.ours, "--output=json"}, u.flags, strings.Fields(words))...)
}

// follow runs a command and those that it prints.
func (u projectUser) follow(words string) {
	u.T.Helper()
	a := u.migrate(words)
	for i := 0; a.Str("status") != "done"; i++ {
		if i == 3 || !slices.Contains(a.Next(u.T), strings.Fields(words)[0]) {
			u.T.Fatalf("%s does not finish\n%s", words, a)
		}
		a = u.RunJSON(a.NextAccepted(u.T)...)
	}
}

// kitchenOf is a Goal that a release made with its own commands.
func kitchenOf(t *testing.T, release string) projectUser {
	t.Parallel()
	u := projectUser{Host: testHost(t).In(t.TempDir()), ours: program(t, built), id: "kitchen"}
	u.flags = []string{"--registry", u.Dir + "/.loopx/registry.json", "--runtime-root", u.Dir + "/runtime"}
	u.loopx(release, "bootstrap --project . --objective Cook").OK(t)
	u.loopx(release, "register-agent --agent-id ana --execute").OK(t)
	u.loopx(release, "handoff-mode set --mode hard_lease").OK(t)
	return u
}

const (
	addSoup      = "todo add --role agent --task-class advancement_task --text Soup"
	toSQLite     = "cutover --to sqlite: --max-stall 5m"
	fromMarkdown = toSQLite + " --writers-stopped"
)

func TestCompletionByOldLoopXIsNoticedAndKept_Slow(t *testing.T) {
	const old = "0.5.2"
	u := kitchenOf(t, old)
	todo := u.loopx(old, addSoup).OK(t).Str("todo_id")
	u.follow(fromMarkdown)
	u.loopx(old, "task-lease acquire --owner ana --idempotency-key k --todo-id "+todo).OK(t)
	u.migrate("status").Want(t, 6, "work_outside_authority", "leased "+todo)
	u.loopx(old, "todo complete --agent-id ana --evidence finished-by-old --no-follow-up --task-lease-idempotency-key k --task-lease-expected-version 1 --todo-id "+todo).OK(t)
	u.migrate("status").Want(t, 6, "changed "+todo, "run rollback")
	u.follow("rollback")
	u.follow(fromMarkdown)
	u.loopx("", addSoup+"-2").OK(t)
	u.loopx("", "todo list").Want(t, 0, "finished-by-old")
	u.migrate("status").Want(t, 0)
}

func TestShadowHoldsUntilLoopXPromotesIt_Slow(t *testing.T) {
	const release = "1.2.0"
	u := kitchenOf(t, release)
	for _, words := range []string{"configure-goal --coordination-runtime-shadow-file --execute", "coordination-shadow bootstrap --execute", addSoup} {
		u.loopx(release, words).OK(t)
	}
	u.migrate(fromMarkdown).Want(t, 3, "shadow_capture_active")
	u.loopx(release, "coordination-shadow promote --minimum-operations 1 --execute").OK(t)

	stores := u.Dir + "/runtime/authority" // as if LoopX had died between its fence and its commit
	clitest.Must(t, os.Rename(stores, stores+"-aside"))
	u.migrate("inspect").Want(t, 6, "did not finish")
	clitest.Must(t, os.Rename(stores+"-aside", stores))

	u.migrate(toSQLite).Want(t, 0)
	restore := backUpRoot(t, u.Dir+"/runtime")
	u.follow(toSQLite)
	todo := u.loopx(release, addSoup+"-2").OK(t).Str("todo_id")
	u.migrate("status").Want(t, 0)

	restore() // the state file now has the last copy of that Todo
	u.migrate(toSQLite).Want(t, 3, "work_outside_authority", "added "+todo)
}

func backUpRoot(t *testing.T, root string) (restore func()) {
	clitest.Must(t, os.MkdirAll(root, 0o700))
	clitest.Must(t, os.CopyFS(root+"-backup", os.DirFS(root)))
	return func() {
		clitest.Must(t, os.RemoveAll(root))
		clitest.Must(t, os.Rename(root+"-backup", root))
	}
}

func TestHandTypedTodoKeepsTheIDThatLoopXLists(t *testing.T) {
	t.Parallel()
	const cutover, id = fromMarkdown + " --handoff-mode soft_claim", "todo_75198af37e0e"
	dir := fixture.Case(t, "85-one-todo-typed-by-hand")
	u := projectUser{Host: testHost(t).In(dir + "/project"), ours: program(t, built), id: "bakery"}
	restore := backUpRoot(t, dir+"/runtime")
	u.loopx(packaged, "todo list").Want(t, 0, id)
	u.follow(cutover)
	u.loopx("", addSoup).OK(t)
	u.loopx("", "todo list").Want(t, 0, id)

	restore()
	u.migrate(cutover).Want(t, 3, "state_file_shows_store")
}
