//go:build interop && linux

package interop

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// exportToMarkdown follows the preview of an export. LoopX 1.4.2 judges both sides wherever it can use the store.
func (j *journey) exportToMarkdown() {
	j.install(j.judgeRelease, j.judge)
	execute := j.followPreview("cutover", "--to", "legacy")
	for _, falseAlarm := range []string{"state_file_edited", "capture_", "lease_files_written"} {
		assert.NotContains(j.T, j.lastHeld.Text, falseAlarm)
	}
	if j.underExec == nil && j.judgeRelease == packaged {
		j.install("1.4.2", earlier("1.4.2"))
	}
	before := j.readAgenda()
	release, path := j.release, j.loopx
	compareTurns := j.prepareToCompareTurns(before.turns)
	j.install(j.judgeRelease, j.judge) // the plan was made with it
	j.RunJSON(execute...).OK(j.T)
	j.underExec = nil
	if release > packaged {
		release, path = packaged, earlier(packaged) // later releases cannot read Markdown
	}
	j.install(release, path)
	after := j.readAgenda()
	j.compareAcrossRollback(before, after)
	compareTurns(after.turns)

	j.install("1.4.2", earlier("1.4.2"))
	assert.ElementsMatch(j.T, slices.Collect(maps.Keys(before.todos)), j.listTodoIDs())
	j.addAgentTodo().OK(j.T)
	j.checkStateFile()
	j.migrate("manifest", "verify").OK(j.T)
	assert.Nil(j.T, j.migrate("status", "--no-loopx-check").OK(j.T).At("facts", "health", "warnings"))
}

func (j *journey) listTodoIDs() []string {
	return slices.Collect(maps.Keys(todosOf(j.T, j.ask("todo", "list"))))
}

// move follows the preview of a command with the newest LoopX, and executes it.
func (j *journey) move(words ...string) {
	j.install(newest, installed.loopx)
	j.RunJSON(j.followPreview(words...)...).OK(j.T)
}

func (j *journey) leaveMarkdown(target string) {
	j.move(cutoverTo(target, "--writers-stopped", "--handoff-mode=auto")...)
}

// newJourneyWith returns a small Goal that a release has just created.
func newJourneyWith(t *testing.T, release string) *journey {
	path := installed.loopx
	if release != newest {
		path = earlier(release)
	}
	j := &journey{usedGoal: newGoalOfSeed(newOwner(t, "desk"), shop, 3), judgeRelease: newest, judge: installed.loopx}
	require.NoError(t, os.Mkdir(j.Dir, 0o700))
	j.install(release, path)
	j.bootstrap()
	return j
}

// waysIntoAStore take a Goal that LoopX 1.2.0 has created out of its Markdown files.
var waysIntoAStore = map[string]func(*journey){
	"promoted by 1.2.0": func(j *journey) {
		j.promoteToJournal()
		j.judgeRelease, j.judge = j.release, j.loopx // later releases would upgrade the journal
	},
	"promoted by 1.4.2": func(j *journey) {
		j.install("1.4.2", earlier("1.4.2"))
		j.promoteToJournal()
	},
	"imported by 2.1.1": func(j *journey) {
		j.install(newest, installed.loopx)
		require.Equal(j.T, "moves the Goal", j.tryOwnImport())
	},
	"journal, then SQLite": func(j *journey) {
		j.leaveMarkdown("file")
		j.move(cutoverTo("sqlite")...)
	},
	"SQLite, then PostgreSQL": func(j *journey) {
		j.leaveMarkdown("sqlite")
		j.server = newSharedServer(j.T, "v1")
		j.Env = append(j.Env, "PGPASSWORD="+j.server.Password())
		j.move(cutoverTo(j.server.operator, "--tenant=acme")...)
		j.underExec = j.startExec()
	},
	"pruned": func(j *journey) {
		j.leaveMarkdown("sqlite")
		j.migrate("prune", "--accept=rollback_given_up", "--reason=test", "--yes").OK(j.T)
	},
}

// exportAndMigrateAgain adds a Todo in the store, and requires its receipt after the round trip.
func (j *journey) exportAndMigrateAgain() {
	added := j.addAgentTodo("--task-class", "advancement_task").OK(j.T)
	operation := regexp.MustCompile(`"operation_id": ?"([^"]+)"`).FindStringSubmatch(added.Text)
	require.NotNil(j.T, operation, added.Text)

	j.exportToMarkdown()
	inMarkdown := j.listTodoIDs()
	j.leaveMarkdown("sqlite")

	assert.ElementsMatch(j.T, inMarkdown, j.listTodoIDs())
	receipt := j.ask("todo", "receipt", "--operation-id", operation[1]).Want(j.T, 0, added.Str("todo_id"))
	assert.Equal(j.T, "found", receipt.Str("status"))
	j.addAgentTodo().OK(j.T)
}

func TestExportOfEachOrigin_Slow(t *testing.T) {
	t.Parallel()
	for name, enterStore := range waysIntoAStore {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newJourneyWith(t, "1.2.0")
			enterStore(j)
			j.exportAndMigrateAgain()
		})
	}
	t.Run("created by 2.1.1", func(t *testing.T) {
		t.Parallel()
		j := newJourneyWith(t, newest)
		j.exportAndMigrateAgain()
		j.ask("connect", "--project", j.Dir).OK(t)
	})
}

// Each of LoopX's own moves follows an export of a Goal that LoopX has promoted.
func TestLoopXCanMoveAnExportedGoalAgain(t *testing.T) {
	t.Parallel()
	j := newJourneyWith(t, "1.2.0")
	j.install("1.4.2", earlier("1.4.2"))
	exportAndWrite := func() []string {
		j.RunJSON(j.followPreview("cutover", "--to", "legacy")...).OK(t)
		j.addAgentTodo().OK(t)
		return j.listTodoIDs()
	}
	j.promoteToJournal()
	inMarkdown := exportAndWrite()

	j.promoteToJournal()

	readBy(t, j.ask("todo", "list").Want(t, 0, inMarkdown...), "file_v0")
	inMarkdown = exportAndWrite()
	j.install(newest, installed.loopx)

	require.Equal(t, "moves the Goal", j.tryOwnImport())

	assert.ElementsMatch(t, inMarkdown, j.listTodoIDs())
	j.addAgentTodo().OK(t)
}

// LoopX 2.1.1 cannot write the files, but it reads them. Its reader fails on the home of an unknown user.
func TestExportFailsItsCheckIfLoopXCannotReadTheFiles(t *testing.T) {
	t.Parallel()
	j := newJourneyWith(t, packaged)
	j.judgeRelease, j.judge = j.release, j.loopx
	j.addAgentTodo("--text", "Read `~alice_of_no_host/notes.md`").OK(t)
	execute := j.followPreview("cutover", "--to", "legacy")

	exported := j.RunJSON(execute...)

	exported.Want(t, 6, "loopx_check_failed", "moved with all its data", "home directory")
	require.NotZero(t, j.ask("todo", "list").Exit)
	j.RunJSON(exported.Next(t)...).Want(t, 6, "loopx_check_failed")

	replaceIn(t, j.stateFile(), "`~alice_of_no_host/notes.md`", "~alice_of_no_host/notes.md")

	j.ask("todo", "list").OK(t)
	for _, status := range [][]string{{"status"}, {"status", "--check-loopx"}} {
		a := j.migrate(status...)
		assert.Equal(t, "legacy_read_only_in_loopx_2_1", a.Str("facts", "health", "reason_code"), a.Text)
	}
}

// LoopX 1.2.0 rejects a selector that names its journal.
func TestAbortedExportLeavesTheOldestLoopXWorking(t *testing.T) {
	t.Parallel()
	j := newJourneyWith(t, "1.2.0")
	j.promoteToJournal()
	execute := j.followPreview("cutover", "--to", "legacy")
	execute[0] = program(t, broken)
	outbox := j.location().Place.ShadowOutbox()
	killed := j.With("LM_FAULT_MATCH=before-rollback-", "LM_FAULT=kill:1").RunJSON(execute...)
	require.True(t, killed.Killed(), killed.Text)
	require.NotZero(t, j.addAgentTodo().Exit, "a write during the freeze")
	require.NoDirExists(t, outbox, "the export must have set the outbox aside")

	j.migrate("abort", "--yes").OK(t)

	assert.FileExists(t, filepath.Join(outbox, "manifest.json"), "the abort must put the outbox back")
	added := j.addAgentTodo().OK(t).Str("todo_id")
	readBy(t, j.ask("todo", "list").Want(t, 0, added), "file_v0")
}

func TestExportSuspendsAcceptanceChecks_Slow(t *testing.T) {
	t.Parallel()
	const warning = "acceptance checks stop applying"
	d := newInstalledGoal(t, newest)
	d.migrate(cutoverTo("legacy")...).Want(t, 3).WantAbsent(t, warning)
	d.requireAcceptance()
	accepted := d.migrate(cutoverTo("legacy")...).Want(t, 3, warning).NextAccepted(t)
	testHost(t).RunJSON(append(accepted, "--yes")...).OK(t)

	d.migrate(cutoverTo("sqlite", "--writers-stopped", "--handoff-mode=hard_lease", "--yes")...).OK(t)

	d.ask(acquireLease(d.addTodo().OK(t).Str("todo_id"), "agent-north")...).Want(t, 1, "goal_acceptance_unbound")
	d.migrate("rollback").Want(t, 3, warning)
}

func TestExportSuspendsJoinedHosts_Slow(t *testing.T) {
	t.Parallel()
	const note = "laptop: agents on these joined hosts lose access"
	const add = underExec + "todo add --role agent --text 'Paint the door'" + onShop
	desk, laptop, _, _ := joinedTeam(t)
	laptop.Shell("loopx-migrate cutover --to legacy").Want(t, 3).WantAbsent(t, "receipts_not_replayable")
	accepted := desk.migrate(cutoverTo("legacy")...).Want(t, 3, note).NextAccepted(t)
	desk.RunJSON(append(accepted, "--yes")...).OK(t)
	require.NotZero(t, laptop.Shell(add).Exit)

	desk.migrate(cutoverTo("sqlite", "--writers-stopped", "--handoff-mode=auto", "--yes")...).OK(t)

	laptop.Sh(add)
	desk.Expect("loopx todo list"+onShop, 0, "Fix the oven", "Paint the door")
	desk.migrate("rollback").Want(t, 3, note)
}

// TestOlderLoopXByTheManual_Slow follows "To an older LoopX" in docs/rollback.md while an agent holds a lease.
func TestOlderLoopXByTheManual_Slow(t *testing.T) {
	t.Parallel()
	manual, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "rollback.md"))
	require.NoError(t, err)
	command := regexp.MustCompile("(?s)## To an older LoopX.*?`(loopx-migrate cutover [^`]*)`").FindSubmatch(manual)
	require.NotNil(t, command)
	j := newJourneyWith(t, newest)
	todo := j.addAgentTodo("--task-class", "advancement_task").OK(t).Str("todo_id")
	j.acquire(todo, "ana", "3600").OK(t)
	j.migrate(cutoverTo("legacy")...).Want(t, 3, "lease_active")

	j.workOn(todo, "ana", true)
	before := j.listTodoIDs()
	term := openTerminal(j.Host)
	term.await("$")
	term.tmux("send", string(command[1]), "Enter")
	for asked := 1; ; asked++ {
		var shown string
		clitest.Await(t, "the next question", func() bool {
			shown = term.tmux("capture-pane", "-p", "-J", "-S", "-")
			return strings.Count(shown, "[y/N]") >= asked
		})
		term.tmux("send", "y", "Enter")
		if strings.Contains(shown, "Migrate now?") {
			break
		}
	}
	term.await("\n$")
	j.install("1.1.0", earlier("1.1.0"))

	j.migrate("status").OK(t)
	assert.ElementsMatch(t, before, j.listTodoIDs())
	j.askForTurn("ana").OK(t)
	j.workOn(j.addAgentTodo("--task-class", "advancement_task").OK(t).Str("todo_id"), "ana", true)
}

// BenchmarkReferenceExport prints the cost of an export beside that of a rollback to Markdown by release 0.14.0.
func BenchmarkReferenceExport(b *testing.B) {
	measure := func(path, command string, hasRecords bool) perf.Cost {
		g := newReferenceGoal(b, path)
		g.growIn(authority.KindSQLite, referenceCommits())
		if !hasRecords { // as after LoopX's own import
			g.Sh(`find ~ -type d -path '*/authority-transition/loopx-migrate' -prune -exec rm -r {} +`)
		}
		cost, _ := g.measureMove(referenceMove{name: command, command: command + toMarkdown}, false)
		return cost
	}
	for b.Loop() {
		rollback := measure(released.Program(b, "19632708", "loopx-migrate"), "rollback", true)
		b.Log("rollback by 0.14.0:", formatCost(rollback))
		for _, hasRecords := range []bool{true, false} {
			cost := measure(program(b, built), "cutover --to legacy", hasRecords)
			b.Logf("export, saved copy %t: %s; %.2f times the processor time, %.2f times the memory", hasRecords,
				formatCost(cost), cost.CPU.Seconds()/rollback.CPU.Seconds(), float64(cost.Peak)/float64(rollback.Peak))
		}
	}
}
