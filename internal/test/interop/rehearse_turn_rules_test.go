//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

// Faults in how `status` and `quota` read a store's Todos, which `todo list` does not share. Each is Python for the
// fields that the Todo t gets instead of its own.
const (
	gatesApplyToNobody = `{"blocks_agent": t.get("blocks_agent") and "nobody"}`
	claimsMatchNoAgent = `{"claimed_by": t.get("claimed_by") and "nobody"}`
	ignoredExclusion   = `{"excluded_agents": []}`
	ignoredCapability  = `{"required_capabilities": []}`
)

const gateOfAgent = "user_todo_summary.gate_open_items.todo_id"

func misreadTodos(fields string) storeFault {
	return fault("", "Todos are misread", "", `canonical["todos"],`, `[t | `+fields+` for t in canonical["todos"]],`).
		in("../todos/active_state_todos.py")
}

// newMisreadingLoopX returns a private LoopX that has such a fault.
func newMisreadingLoopX(t *testing.T, fields string) (loopx string) {
	c := newCheckout(t)
	c.plant(t, misreadTodos(fields))
	return c.program
}

// wantFailure requires that a rehearsal fails, and that its result has a difference in a member of an agent's turn.
func wantFailure(t *testing.T, owner user, command, agent, member string) {
	owner.T = t
	out := filepath.Join(t.TempDir(), "result.json")

	owner.Expect(command+" --out "+out, 4)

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

func TestManualsRecipeForCIPasses_Slow(t *testing.T) {
	t.Parallel()
	install, recipe, _ := strings.Cut(firstBlock(t, "docs/rehearsal-reference.md", "sh", "--goal-id ci"), "\n\n")
	require.Contains(t, install, "/tmp/venv/bin/pip install")
	maintainer := newOwner(t, "desk")
	maintainer.Timeout *= 5 // as for a rehearsal that no shell starts

	screen := maintainer.Shell("set -e\n" + strings.ReplaceAll(recipe, "/tmp/venv/bin/loopx", installed.loopx))

	screen.Want(t, 0, "PostgreSQL")
}

func TestProbesFindIgnoredRulesOfTurns_Slow(t *testing.T) {
	t.Parallel()
	for fields, situation := range map[string]string{
		gatesApplyToNobody:                 "by a gated agent",
		claimsMatchNoAgent:                 "by an agent that has claimed a less urgent Todo",
		ignoredExclusion:                   "by an agent that the most urgent Todo excludes",
		ignoredCapability:                  "by an agent that lacks a capability for the most urgent Todo",
		`{"claimed_by": None}`:             "while another agent has claimed the most urgent Todo",
		`{"resume_when": None}`:            "while the most urgent Todo waits for another",
		`{"required_decision_scopes": []}`: "while the most urgent Todo needs a decision",

		`{"priority": "P1", "text": "[P1] " + t["text"][5:]}`: "by an agent that is free to work",
	} {
		t.Run(situation, func(t *testing.T) {
			found := runStrictChecks(t, newMisreadingLoopX(t, fields), "quota should-run")

			assert.Contains(t, strings.Join(found, "\n"), ", when sent "+situation)
		})
	}
}

// This LoopX wants a worktree for any work in a repository, as 2.4.10 does.
func TestTurnsPassOnACopyInAGitRepository_Slow(t *testing.T) {
	t.Parallel()
	const isWrite = "return action_kind in PEER_WRITE_ACTION_KINDS"
	c, aboveCopies := newCheckout(t), filepath.Dir(t.TempDir())
	c.plant(t, fault("", "all work writes", "", isWrite, "return True").in("../agents/workspace_guard.py"))
	const makesRepository = `cd "$0" && git init -q && git remote add origin https://example.org/one.git`
	testHost(t).Run("sh", "-c", makesRepository, aboveCopies).Want(t, 0)

	assert.Empty(t, runStrictChecks(t, c.program, "quota should-run"))
}

// Only a strict rehearsal has a rule for capabilities.
func TestAdviceOfAFaultyLoopXIsBlamedOnIt_Slow(t *testing.T) {
	t.Parallel()
	owner := newBakeryOwner(t, repeatRow(1, "[P2]", "task_class=advancement_task claimed_by=ana"), "")
	replaceIn(t, locateBakeryState(owner), "todo_id=todo_oven", "todo_id=todo_oven required_capabilities=gpu")
	command := rehearsesBakery + " --loopx " + newMisreadingLoopX(t, ignoredCapability)

	owner.Expect(command, 0, "ana is offered todo_oven", "LoopX is probably at fault")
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

	wantFailure(t, owner, rehearsesBakery+" --loopx "+newMisreadingLoopX(t, gatesApplyToNobody), "ana", gateOfAgent)
}

func TestRehearsalFindsLostWorkBesideALongList_Slow(t *testing.T) {
	t.Parallel()
	owner, faulty := newOwnerOfLongList(t), newMisreadingLoopX(t, claimsMatchNoAgent)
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
