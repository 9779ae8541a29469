//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/evidence"
)

// newMaintainer returns a user with the Goal that the manual gives LoopX's maintainers for CI, and the manual's command
// to rehearse it with a LoopX.
func newMaintainer(t *testing.T) (maintainer user, rehearseWith func(loopx string) string) {
	recipe := strings.Split(firstBlock(t, "docs/rehearsal-reference.md", "sh", "--goal-id ci"), "\n\n")
	steps, command := strings.Join(recipe[1:len(recipe)-1], "\n"), recipe[len(recipe)-1]
	require.Contains(t, recipe[0], "/tmp/old/bin/pip install loopx==1.2.0")

	maintainer = newOwner(t, "desk")
	maintainer.Timeout *= 5 // as for a rehearsal that no shell starts
	maintainer.Sh("mkdir ~/project")
	maintainer.Dir = filepath.Join(maintainer.Home, "project")
	maintainer.Sh("set -e\n" + strings.ReplaceAll(steps, "/tmp/old/bin/loopx", earlier("1.2.0")))
	return maintainer, func(loopx string) string { return strings.ReplaceAll(command, "/tmp/venv/bin/loopx", loopx) }
}

// withOneStore makes the manual's command cheaper. Turns are compared before the workload, and alike for each store.
func withOneStore(command string) string {
	return regexp.MustCompile(`--arms \S+`).ReplaceAllString(command, "--arms markdown,sqlite") + " --operations 1"
}

// turnFault is a fault in how `status` and `quota` read a store's Todos. `todo list` does not share it.
type turnFault struct {
	// misread is Python for the fields that the Todo t gets instead of its own.
	misread string
	// agent is one whose answer changes, and member is where.
	agent, member string
}

const gateOfAgent = "user_todo_summary.gate_open_items.todo_id"

var (
	gatesApplyToNobody = turnFault{`{"blocks_agent": t.get("blocks_agent") and "nobody"}`, "cy", gateOfAgent}
	claimsMatchNoAgent = turnFault{`{"claimed_by": t.get("claimed_by") and "nobody"}`, "ben", selectedTodo}
	ignoredExclusion   = turnFault{`{"excluded_agents": []}`, "dee", selectedTodo}
)

var turnFaults = map[string]turnFault{
	"gates apply to nobody":        gatesApplyToNobody,
	"claims match no agent":        claimsMatchNoAgent,
	"an exclusion is ignored":      ignoredExclusion,
	"priorities are ignored":       {`{"priority": "P1", "text": "[P1] " + t["text"][5:]}`, "dee", selectedTodo},
	"a capability is ignored":      {`{"required_capabilities": []}`, "dee", selectedTodo},
	"a write scope is ignored":     {`{"required_write_scopes": []}`, "ben", "effective_action"},
	"a needed decision is ignored": {`{"required_decision_scopes": []}`, "ana", selectedTodo},
	"an approval is ignored":       {`{"decision_outcome": None}`, "ana", "effective_action"},
	"a waiting Todo is offered": {
		`{"resume_when": t.get("resume_when") and "resume_at:2020-01-01T00:00:00Z"}`, "dee", selectedTodo,
	},
}

// plant returns a private LoopX that has the fault.
func (f turnFault) plant(t *testing.T) (loopx string) {
	c := newCheckout(t)
	replaceIn(t, filepath.Join(c.coordination, "..", "todos", "active_state_todos.py"),
		`canonical["todos"],`, `[t | `+f.misread+` for t in canonical["todos"]],`)
	return c.program
}

// wantFailure requires that a rehearsal fails, and that its result has a difference in a member of an agent's turn.
func wantFailure(t *testing.T, owner user, command, agent, member string) {
	owner.T = t
	out := filepath.Join(t.TempDir(), "result.json")

	owner.Expect(strings.Replace(command, " --out ~/result.json", "", 1)+" --out "+out, 4)

	text, err := os.ReadFile(out)
	require.NoError(t, err)
	result, err := evidence.DecodeRehearsal(text)
	require.NoError(t, err)
	var fields []string
	for _, v := range result.Verdicts {
		for _, d := range v.Differences {
			if v.Check == "loopx_quota" {
				fields = append(fields, d.Field)
			}
		}
	}
	assert.Contains(t, fields, "quota should-run --agent-id="+agent+": "+member)
}

func TestManualsGoalGivesTheTurnsThatItDescribes(t *testing.T) {
	t.Parallel()
	maintainer, _ := newMaintainer(t)

	for agent, want := range map[string]string{
		"ana": "true operator_gate_notify [P0] Approved",
		"ben": "true boundary_projection_repair [P3] Claimed",
		"cy":  "false operator_gate_notify",
		"dee": "true normal_run [P1] Free",
	} {
		a := maintainer.loopx("quota", "should-run", "--goal-id=ci", "--agent-id="+agent, "--runtime-profile=generic_cli")
		turn := fmt.Sprint(a.At("should_run"), " ", a.Str("effective_action"), " ", a.Str("selected_todo", "text"))
		assert.Contains(t, turn, want, agent)
	}
}

func TestSupportedReleasesPassTheManualsGoal_Slow(t *testing.T) {
	t.Parallel()
	maintainer, rehearseWith := newMaintainer(t)
	programs := map[string]string{laterRelease: laterLoopX(t)}
	for _, release := range []string{"1.1.0", "1.2.0", "1.2.4", "1.3.0", "1.4.2", "2.0.0", newest} {
		if available(release) {
			programs[release] = filepath.Join(environmentOf(release), "bin", "loopx")
		}
	}
	for release, loopx := range programs {
		t.Run(release, func(t *testing.T) {
			maintainer.T = t
			command := rehearseWith(loopx)
			if release < "2" { // it cannot use PostgreSQL
				command = withOneStore(command)
			}

			maintainer.Shell("rm -f ~/result.json; "+command).Want(t, 0).WantAbsent(t, "After the move")
		})
	}
}

func TestRehearsalFindsIgnoredRulesInTheManualsGoal_Slow(t *testing.T) {
	t.Parallel()
	maintainer, rehearseWith := newMaintainer(t)
	for name, f := range turnFaults {
		t.Run(name, func(t *testing.T) {
			wantFailure(t, maintainer, withOneStore(rehearseWith(f.plant(t))), f.agent, f.member)
		})
	}
}

func TestAdviceOfAFaultyLoopXIsBlamedOnIt_Slow(t *testing.T) {
	t.Parallel()
	maintainer, rehearseWith := newMaintainer(t)
	command := strings.Replace(withOneStore(rehearseWith(ignoredExclusion.plant(t))), " --strict", "", 1)

	maintainer.Expect(command, 0, "dee is offered todo_", "LoopX is probably at fault")
}

// newOwnerOfLongList returns a user whose Goal has more Todos of ana than LoopX reads from Markdown.
func newOwnerOfLongList(t *testing.T) user {
	return newBakeryOwner(t, repeatRow(20, "[P2]", "task_class=advancement_task claimed_by=ana"), "")
}

func repeatRow(count int, priority, metadata string) (rows string) {
	for n := range count {
		rows += fmt.Sprintf("- [ ] %s Loaf %d\n  <!-- loopx:todo todo_id=todo_loaf%[2]d %s -->\n", priority, n, metadata)
	}
	return rows
}

func TestRehearsalFindsAnIgnoredGateBesideALongList(t *testing.T) {
	t.Parallel()
	owner := newOwnerOfLongList(t)
	replaceIn(t, locateBakeryState(owner), "task_class=user_action", "task_class=user_gate blocks_agent=ana")

	wantFailure(t, owner, rehearsesBakery+" --loopx "+gatesApplyToNobody.plant(t), "ana", gateOfAgent)
}

func TestRehearsalFindsLostWorkBesideALongList_Slow(t *testing.T) {
	t.Parallel()
	owner, faulty := newOwnerOfLongList(t), claimsMatchNoAgent.plant(t)
	owner.Expect(rehearsesBakery+" --strict", 0)

	wantFailure(t, owner, rehearsesBakery+" --loopx "+faulty, "ana", "should_run")

	owner.Sh(movesBakery + " --yes")
	const rehearsesStore = "loopx-migrate rehearse --arms markdown,journal --operations 1"
	wantFailure(t, owner, rehearsesStore+" --loopx "+faulty, "ana", "should_run")
}

// LoopX lets an agent rest if only monitors are left. It cannot know that from part of a list.
func TestIdleTurnThatOnlyALongListGivesPassesAStrictRehearsal_Slow(t *testing.T) {
	t.Parallel()
	const monitor = "task_class=continuous_monitor cadence=1d next_due_at=2099-01-01T00:00:00Z target_key=oven"
	owner := newBakeryOwner(t, repeatRow(20, "[P2]", "task_class=blocker"), "")
	replaceIn(t, locateBakeryState(owner), "task_class=advancement_task claimed_by=ana", monitor)

	owner.Shell(rehearsesBakery+" --strict").Want(t, 0, "ana no longer gets idle turns").WantAbsent(t, "at fault")
}
