//go:build interop && linux

package interop

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// turns has, for each agent, the turnMembers of LoopX's answer.
type turns map[string]map[string]string

const selectedTodo, healthCheck = "selected_todo.todo_id", "status_health_ok"

var turnMembers = []string{"ok", "should_run", "decision", selectedTodo, healthCheck}

func (u *usedGoal) readTurns() turns {
	found := turns{}
	for _, agent := range u.agents {
		a := u.askForTurn(agent)
		found[agent] = map[string]string{}
		for _, member := range turnMembers {
			found[agent][member] = fmt.Sprint(cmp.Or[any](a.At(strings.Split(member, ".")...), "absent"))
		}
	}
	return found
}

func (all turns) isHealthy() bool {
	isOK := func(turn map[string]string) bool { return turn["ok"] == "true" }
	return slices.ContainsFunc(slices.Collect(maps.Values(all)), isOK)
}

// change is a value that LoopX gives differently for Markdown files and for a store.
type change struct {
	// todo is "" for an agent's turn. field ends the name that a rehearsal gives the value.
	todo, field         string
	inMarkdown, inStore string
}

func (c change) isNamedBy(d parity.Difference) bool {
	hasBothValues := d.Values["markdown"] == c.inMarkdown && d.Values["store"] == c.inStore
	return hasBothValues && strings.HasSuffix(d.Field, c.field) && (c.todo == "" || d.TodoID == c.todo)
}

func listChangedTurns(inMarkdown, inStore turns) (changes []change) {
	for agent, was := range inMarkdown {
		is := inStore[agent]
		for _, member := range turnMembers {
			isCauseOfOK := member == healthCheck && was["ok"] != is["ok"]
			if was[member] != is[member] && !isCauseOfOK {
				field := "quota should-run --agent-id=" + agent + ": " + member
				changes = append(changes, change{"", field, was[member], is[member]})
			}
		}
	}
	return changes
}

// takeInferredClasses returns the task classes that a move has changed, and gives the earlier Todos the later ones.
// Only a text that LoopX cuts can have another class in a store.
func takeInferredClasses(inMarkdown, inStore map[string]any) (changes []change) {
	before, after := clitest.Result{Fields: inMarkdown}, clitest.Result{Fields: inStore}
	for id, todo := range inMarkdown {
		was, is := before.Str(id, "task_class"), after.Str(id, "task_class")
		if was != is && strings.HasSuffix(before.Str(id, "text"), "…") {
			changes = append(changes, change{id, ".task_class", was, is})
			todo.(map[string]any)["task_class"] = is
		}
	}
	return changes
}

// runRehearsal rehearses, and keeps the changes that the result names. The result is nil if none was stored.
func (j *journey) runRehearsal(name string, flags ...string) (clitest.Result, *evidence.Rehearsal) {
	out := filepath.Join(j.T.ArtifactDir(), j.unique(name+"-")+".json")
	a := j.migrate(append([]string{"rehearse", "--out", out}, flags...)...)
	j.namedChanges = nil
	text, err := os.ReadFile(out)
	if os.IsNotExist(err) {
		return a, nil
	}
	clitest.Must(j.T, err)
	result, err := evidence.DecodeRehearsal(text)
	clitest.Must(j.T, err)
	for _, v := range result.Verdicts {
		if v.Check == "loopx_changes" {
			j.namedChanges = v.Differences
		}
	}
	return a, result
}

// checkChangesAreNamed requires that a rehearsal names each change. The last one may have seen other Todos, so if it
// lacks a change, rehearseAgain rehearses the Goal as it was moved.
func (j *journey) checkChangesAreNamed(changes []change, rehearseAgain func()) {
	j.T.Helper()
	isUnnamed := func(c change) bool { return !slices.ContainsFunc(j.namedChanges, c.isNamedBy) }
	if slices.ContainsFunc(changes, isUnnamed) {
		j.T.Log("the Goal is rehearsed again")
		rehearseAgain()
	}
	for _, c := range changes {
		if isUnnamed(c) {
			j.T.Errorf("the rehearsal does not name %+v, but only %+v", c, j.namedChanges)
		} else {
			j.T.Logf("named: %+v", c)
		}
	}
}

// rehearseBriefly compares Markdown and the local stores by the answers of that LoopX.
func (j *journey) rehearseBriefly(loopx string) {
	if a, _ := j.runRehearsal("brief", "--arms=legacy,file,sqlite", "--operations=1", "--loopx", loopx); a.Exit != 0 {
		j.T.Errorf("the brief rehearsal ended with %d\n%s", a.Exit, a)
	}
}

// rehearseHiddenGate requires that such a gate is named, and that it is the cause if the rehearsal fails.
func (j *journey) rehearseHiddenGate() {
	gate := j.typeHiddenGate()
	if j.judgeRelease != packaged || !j.readTurns().isHealthy() {
		return
	}

	a, _ := j.runRehearsal("hidden-gate", "--arms=sqlite", "--operations=1")

	if strings.Contains(a.Text, "whose hold loopx_no_turn") { // the store is unhealthy, and so has no gates to compare
		return
	}
	j.T.Logf("with a hidden gate, the rehearsal ends with %d", a.Exit)
	isGate := func(d parity.Difference) bool { return d.TodoID == gate }
	assert.True(j.T, slices.ContainsFunc(j.namedChanges, isGate), "the gate is not named\n%s", a)
	if a.Exit != 0 {
		a.Want(j.T, 4, "the gate "+gate)
	}
}

// saveForRehearsal copies the home, and returns a function that rehearses the Goal as it is now.
func (j *journey) saveForRehearsal(loopx string) (rehearse func()) {
	saved, later := filepath.Join(j.T.TempDir(), "home"), j.Home+".later"
	copyTree(j.T, j.Home, saved)
	return func() {
		clitest.Must(j.T, os.Rename(j.Home, later))
		copyTree(j.T, saved, j.Home)
		j.rehearseBriefly(loopx)
		clitest.Must(j.T, os.RemoveAll(j.Home))
		clitest.Must(j.T, os.Rename(later, j.Home))
	}
}

// giveEveryTrigger has agents use each text, note and command. LoopX must take them all.
func (j *journey) giveEveryTrigger() {
	start := len(j.history)
	for i, text := range triggerTexts {
		label := triggerLabels[i%len(triggerLabels)]
		j.addAgentTodo("--text", label+j.unique("Step ")+": "+text, "--note", triggerNotes[i%len(triggerNotes)])
	}
	for _, give := range triggerCommands {
		give(j.usedGoal)
	}
	for _, command := range j.history[start:] {
		if !strings.Contains(command, "# refused: handoff_mode_requires_lease") { // the agent then takes one
			require.NotContains(j.T, command, "# refused")
		}
	}
}

// typeEverySection has a person add all prose that leaves the Goal healthy, and bind Next Action to a Todo other
// than the one that an agent has claimed.
func (j *journey) typeEverySection() (bound string) {
	j.addWork("--text", j.unique("[P0] Step "), "--claimed-by", j.agents[0])
	bound = j.addWork("--text", j.unique("[P0] Step "))
	for _, section := range triggerSections {
		j.typeSection(section)
	}
	j.typeNextAction(strings.Join(triggerNextActions, ". ") + bindingTo(bound))
	return bound
}

// listNamedValues returns the values in Markdown that the last rehearsal has named for a member.
func (j *journey) listNamedValues(member string) (values []string) {
	for _, d := range j.namedChanges {
		if strings.HasPrefix(d.Field, "quota should-run") && strings.HasSuffix(d.Field, ": "+member) {
			values = append(values, d.Values["markdown"])
		}
	}
	return values
}

// An unhealthy Goal gives no turn, so unhealthySections do not fit into this one.
func TestGoalWithEveryTriggerIsRehearsedAndMoved(t *testing.T) {
	t.Parallel()
	j := newJourneyWith(t, "1.2.0")
	j.install("1.4.2", earlier("1.4.2"))
	j.giveEveryTrigger()
	bound := j.typeEverySection()
	for _, row := range triggerRows {
		j.typeRow(row)
	}
	j.judgeRelease, j.judge = packaged, earlier(packaged) // later releases cannot read Markdown
	j.install(j.judgeRelease, j.judge)

	j.rehearse()

	require.False(t, j.rehearsalLostTurns)
	assert.Contains(t, j.listNamedValues(selectedTodo), bound)
	j.cutOver()
	j.checkStateFile()
}

func TestEveryTriggerInAStoreIsRehearsedAndExported_Slow(t *testing.T) {
	t.Parallel()
	j := newJourneyWith(t, newest)
	j.giveEveryTrigger()
	bound := j.typeEverySection()

	j.rehearseThreeArms()

	assert.Contains(t, j.listNamedValues(selectedTodo), bound)
	j.exportToMarkdown()
}

func TestProseThatStopsTurnsOnlyInMarkdownIsNamed_Slow(t *testing.T) {
	t.Parallel()
	for _, section := range unhealthySections {
		heading, _, _ := strings.Cut(section, "\n")
		t.Run(heading, func(t *testing.T) {
			j := newJourneyWith(t, "1.2.0")
			j.typeSection(section)
			j.install(newest, installed.loopx)

			j.rehearse()

			assert.Contains(t, j.listNamedValues("ok"), "false")
			j.cutOver()
		})
	}
}
