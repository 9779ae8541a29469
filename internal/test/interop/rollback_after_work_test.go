//go:build interop && linux

package interop

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// newMigratedShop returns a Goal that a script has prepared in Markdown, and that is now in SQLite.
func newMigratedShop(t *testing.T, mode, script string) *journey {
	owner, _ := turnCondition{inMarkdown: true, script: script}.prepare(t)
	j := &journey{usedGoal: newGoalOfSeed(owner, shop, 3), judgeRelease: newest, judge: installed.loopx}
	j.agents = []string{"ana"}
	j.install(newest, installed.loopx)
	move := cutoverTo("sqlite", "--writers-stopped", "--handoff-mode="+mode, "--no-loopx-check")
	j.RunJSON(j.followPreview(move...)...).OK(t)
	return j
}

func (j *journey) addStep(flags ...string) string {
	j.T.Helper()
	return j.addAgentTodo(append([]string{"--task-class", "advancement_task"}, flags...)...).OK(j.T).Str("todo_id")
}

func TestRollbackKeepsThePlanAndEveryWordOfANote(t *testing.T) {
	t.Parallel()
	j := newMigratedShop(t, "soft_claim", "")
	var plan []string
	for _, step := range []string{"Weigh", "Mix", "Knead", "Prove", "Shape", "Bake"} {
		plan = append(plan, j.addStep("--text", "[P0] "+step))
		time.Sleep(time.Second) // LoopX records whole seconds
	}
	noted := j.addStep("--note", "Door first.\nThen the fan.", "--required-write-scope", "src/*.{ts,tsx}")
	j.finish("complete", noted, "--evidence", "Checked", "--no-follow-up")

	j.rollBack()

	after := j.readAgenda()
	assert.Equal(t, plan, after.order["agent"].([]string)[:len(plan)], "the plan has another order")
	assert.Equal(t, plan[0], after.turns["ana"][selectedTodo], "the turn skips the first step")
	assert.Equal(t, "Door first. Then the fan.", clitest.Result{Fields: after.todos}.Str(noted, "note"))
}

func TestPrintedCommandsReplaceTheValuesOfUnfinishedTodos(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"soft_claim", "hard_lease"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			j := newMigratedShop(t, mode, "")
			untidy := slices.Concat(untidyCommands[0], []string{"--required-write-scope", "a.py,b.py", "--note", "a\nb"})
			open := j.addStep(append(untidy, "--target-key", "oven  door")...)
			statuses := map[string]string{open: "open"}
			statuses[j.addStep(append(untidy, "--status", "blocked")...)] = "blocked"
			statuses[j.addStep(append(untidy, "--status", "deferred", "--resume-when", "todo_done:"+open)...)] = "deferred"
			leased := j.addStep("--required-write-scope", "c.py,d.py")
			j.acquire(leased, "ana", "3600")
			monitor := j.addAgentTodo("--task-class", "continuous_monitor", "--target-key", "oven", "--cadence", "1d",
				"--next-due-at", "2026-01-01T00:00:00Z", "--watch-only").OK(t).Str("todo_id")
			poll := []string{"quota", "monitor-poll", "--execute", "--result-hash", "9f86  menu.txt"}
			j.ask(append(poll, j.takeOver(monitor)...)...).OK(t)
			if fixture.Long() {
				j.checkStrictStatus()
			}

			j.rollBack()

			listed := clitest.Result{Fields: todosOf(t, j.ask("todo", "list"))}
			for id, status := range statuses {
				assert.Equal(t, status, listed.Str(id, "status"), "the commands have changed a status")
				assert.Equal(t, true, listed.At(id, "completion_validation_required"), "a command is lost")
			}
		})
	}
}

// forEachRepairRelease runs a test on a migrated Goal with each release for which repairs are printed.
func forEachRepairRelease(t *testing.T, mode string, test func(*testing.T, *journey)) {
	for release, path := range map[string]string{newest: installed.loopx, "1.4.2": earlier("1.4.2")} {
		t.Run(mode+" "+release, func(t *testing.T) {
			t.Parallel()
			j := newMigratedShop(t, mode, "")
			j.install(release, path)
			test(t, j)
		})
	}
}

// repairForRollback runs the commands that a held rollback prints, and returns the next preview.
func (j *journey) repairForRollback() clitest.Result {
	j.T.Helper()
	held := j.migrate("rollback", "--no-loopx-check").Want(j.T, 3)
	require.NotZero(j.T, j.runRepairs(held.Text), "no repair is printed\n%s", held)
	return j.migrate("rollback", "--no-loopx-check")
}

// listBlockingTodos returns the Todos that have a hold in a preview which cannot be accepted.
func listBlockingTodos(preview clitest.Result) (todos []string) {
	holds, _ := preview.At("facts", "holds").([]any)
	for _, one := range holds {
		hold := clitest.Result{Fields: one.(map[string]any)}
		if todo, _, _ := strings.Cut(hold.Str("record"), "."); hold.At("acceptable") != true {
			todos = append(todos, todo)
		}
	}
	return slices.Compact(todos)
}

func TestPrintedCommandsKeepTheConditionOfABlockedTodo_Slow(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"soft_claim", "hard_lease"} {
		forEachRepairRelease(t, mode, func(t *testing.T, j *journey) {
			condition := "todo_done:" + j.addStep()
			blocked := []string{"--status", "blocked", "--resume-when", condition}
			todo := j.addStep(slices.Concat(untidyCommands[0], blocked)...)

			after := j.repairForRollback()

			listed := clitest.Result{Fields: todosOf(t, j.ask("todo", "list"))}
			assert.Equal(t, "blocked", listed.Str(todo, "status"))
			assert.Equal(t, condition, listed.Str(todo, "resume_when"), "the commands have erased the condition")
			assert.Empty(t, listBlockingTodos(after), "the hold stays")
		})
	}
}

func TestNoLeaseIsAdvisedForAWaitingTodo_Slow(t *testing.T) {
	t.Parallel()
	forEachRepairRelease(t, "hard_lease", func(t *testing.T, j *journey) {
		addWaiting := func(condition string) string {
			return j.addStep(slices.Concat(untidyCommands[0], []string{"--resume-when", condition})...)
		}
		finished := j.addStep()
		waiting := []string{addWaiting("todo_done:" + j.addStep()), addWaiting("resume_at:2999-01-01T00:00:00Z")}
		addWaiting("todo_done:" + finished)
		addWaiting("resume_at:2020-01-01T00:00:00Z")
		j.finish("complete", finished, "--evidence", "Checked", "--no-follow-up")

		after := j.repairForRollback()

		slices.Sort(waiting)
		assert.Contains(t, after.Text, "is known to change "+strings.Join(waiting, ", "))
		assert.ElementsMatch(t, waiting, listBlockingTodos(after), "a Todo whose wait is over was not repaired")
	})
}

// In the mode hard_lease, LoopX 1.4.2 changes no scope, and a note only under a lease.
func TestPrintedCommandsSuitTheLastReleaseThatWritesMarkdown_Slow(t *testing.T) {
	t.Parallel()
	j := newMigratedShop(t, "hard_lease", "")
	j.install("1.4.2", earlier("1.4.2"))
	j.addStep("--note", "a\nb")
	strict := []string{"status", "--strict", "--no-loopx-check"}
	j.runRepairs(j.migrate(strict...).Want(t, 6, "with LoopX 1.4.2").Text)
	j.migrate(strict...).OK(t)
	scoped := j.addStep("--required-write-scope", "a.py,b.py")

	after := j.migrate("rollback", "--no-loopx-check").Want(t, 3)

	assert.NotRegexp(t, printedRepair, after.Text)
	assert.Contains(t, after.Text, "have the Todo finished")
	assert.Contains(t, after.Text, "No command of LoopX 1.4.2 is known to change "+scoped)
	j.finish("complete", scoped, "--evidence", "Checked", "--no-follow-up")
	j.RunJSON(j.followPreview("rollback", "--no-loopx-check")...).OK(t)
}

func TestPrintedCommandReplacesAValueInAGoalWithoutAgents_Slow(t *testing.T) {
	t.Parallel()
	j := newMigratedShop(t, "soft_claim", "$old configure-goal --clear-registered-agents --execute"+onShop)
	j.agents = nil
	todo := j.addStep("--required-write-scope", "a.py,b.py")

	j.rollBack()

	assert.Equal(t, []any{"src/**"}, clitest.Result{Fields: j.readAgenda().todos}.At(todo, "required_write_scopes"))
}

// In the mode soft_claim, LoopX updates no Todo that has had a lease.
func TestPrintedCommandReplacesATodoThatCannotBeUpdated_Slow(t *testing.T) {
	t.Parallel()
	j := newMigratedShop(t, "hard_lease", "")
	todo := j.addStep("--required-write-scope", "a.py,b.py")
	j.acquire(todo, "ana", "3600").OK(t)
	j.changeLease("release", todo)
	j.ask("handoff-mode", "set", "--mode", "soft_claim").OK(t)

	j.rollBack()

	assert.Contains(t, j.announced, "loopx todo supersede")
}

func TestValueOfAFinishedTodoDoesNotSpoilDailyWork(t *testing.T) {
	t.Parallel()
	j := newMigratedShop(t, "soft_claim", "")
	j.install(packaged, earlier(packaged)) // later releases leave the notes of finished Todos out of the state file
	shown := j.addStep()
	j.addStep("--note", "Two\nlines")
	j.migrate("status", "--strict", "--no-loopx-check").WantRefusal(t, 6, "needs_attention")
	j.checkStrictStatus()
	j.finish("complete", j.agentTodos[1], "--evidence", "Checked", "--no-follow-up")

	status := j.migrate("status", "--strict").OK(t)
	assert.Contains(t, status.Text, "LoopX cannot change a finished Todo")
	assert.NotContains(t, status.Text, "todo update")

	for _, damaged := range []string{likePrettier.Replace(j.readStateFile()), ""} {
		require.NoError(t, os.WriteFile(j.stateFile(), []byte(damaged), 0o600))
		require.Contains(t, j.migrate("status", "--no-loopx-check").Next(t), "project")
		j.migrate("project", "--yes").OK(t)
		j.askForTurn("ana").OK(t)
		assert.Contains(t, j.readStateFile(), shown, "the file does not show the last commit that it can")
	}
}

func TestStrictStatusFailsWhileAValueCanBeReplaced(t *testing.T) {
	t.Parallel()
	j := newMigratedShop(t, "hard_lease", "")
	j.ask("todo", "add", "--role", "user", "--task-class", "user_action", "--text", "Call", "--bound-agent", "ana",
		"--note", "a\nb").OK(t)
	j.acquire(j.addStep("--note", "c\nd"), "ana", "3600").OK(t)
	strict := []string{"status", "--strict", "--no-loopx-check"}

	assert.Equal(t, 1, j.runRepairs(j.migrate(strict...).Want(t, 6).Text), "only the user's Todo has no lease")
	j.migrate(strict...).Want(t, 6, "holds its lease")
	j.Expect("loopx-migrate rollback --all", 3, j.agentTodos[0]+".note")

	// LoopX has never rendered this file.
	j.Sh("sed -i 's/Fix the oven/Fix the door/' $state")
	j.Expect("loopx-migrate project --yes", 0, "it cannot show later commits")
	assert.NotContains(t, j.readStateFile(), "Fix the door")
}

func TestRollbackTakesNoTurnAway(t *testing.T) {
	t.Parallel()
	j := newMigratedShop(t, "soft_claim", "$old"+registersBen+
		`sed -i 's/^## Agent Todo/## Codex Todo\n\n- [ ] Call the mill/; s/status=open/status=in_review/' $state`)
	j.agents = []string{"ana", "ben"}
	j.ask("todo", "complete", "--todo-id", j.addStep(), "--agent-id", "ana", "--evidence", "Done",
		"--next-agent-todo", "Review", "--next-excluded-agent", "ana").OK(t)

	j.rollBack()

	j.askForTurn("ben").OK(t)
	assert.NotContains(t, j.lastHeld.Text, "loopx_no_turn")
}

func TestRollbackIsHeldExactlyWhereItTakesTurnsAway_Slow(t *testing.T) {
	t.Parallel()
	const excluding = "- [ ] Review\n  <!-- loopx:todo todo_id=todo_review status=open excluded_agents=ana -->\n"
	for name, text := range map[string]string{
		"open box for the owner":   "## Owner review notes\n\n- [ ] Ask about rye\n",
		"ticked box for the owner": "## Owner review notes\n\n- [x] Ask about rye\n",
		"box in other prose":       "## Shopping\n\n- [ ] Rye\n",
		"example with a status":    "## Format\n\n```\n- [ ] Text\n  <!-- loopx:todo status=STATUS -->\n```\n",
		"heading with own words":   "## Codex Todo for May\n\n" + excluding,
		"second section":           "## Agent Todo for May\n\n" + excluding,
		"repeated section":         "## Agent Todo\n\n" + excluding,
	} {
		t.Run(name, func(t *testing.T) {
			j := newMigratedShop(t, "soft_claim", "cat >>$state <<'END'\n\n"+text+"END")
			j.addStep()
			j.install("1.4.2", earlier("1.4.2"))
			hadTurn := j.askForTurn("ana").Exit == 0

			j.RunJSON(j.followPreview("rollback", "--no-loopx-check")...).OK(t)

			lostTurn := hadTurn && j.askForTurn("ana").Exit != 0
			t.Log("had a turn:", hadTurn, "lost it:", lostTurn)
			assert.Equal(t, lostTurn, strings.Contains(j.lastHeld.Text, "loopx_no_turn"), "LoopX disagrees")
		})
	}
}
