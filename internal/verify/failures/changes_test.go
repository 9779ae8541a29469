package failures_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/verify/failures"
	"github.com/loopx-project/loopx-migrate/parity"
)

const anasTurn = "quota should-run --agent-id=ana: "

func newChange(code, todo, field, markdown, store string) parity.Difference {
	values := map[string]string{"markdown": markdown, "store": store}
	return parity.Difference{Code: code, TodoID: todo, Field: field, Values: values}
}

func newResultWithChanges(source authority.Kind, changes ...parity.Difference) *evidence.Rehearsal {
	return &evidence.Rehearsal{
		Plan:     evidence.RehearsedPlan{SourceKind: source},
		Verdicts: []evidence.CheckVerdict{{Check: "loopx_changes", Differences: changes}},
	}
}

func TestChangesAreToldFromWhereTheGoalIs(t *testing.T) {
	changes := []parity.Difference{
		newChange("next_action_unbound", "todo_a", anasTurn+"agent_lane_next_action.todo_id", "todo_a", "todo_b"),
		newChange("next_action_unbound", "todo_a", anasTurn+"selected_todo.todo_id", "todo_a", "todo_b"),
		newChange("health_improves", "", anasTurn+"decision", "skip", "run"),
		newChange("health_improves", "", anasTurn+"should_run", "false", "true"),
		newChange("advice_differs", "", "quota should-run: selected_todo.todo_id", "absent", "todo_b"),
		newChange("advice_differs", "", anasTurn+"decision", "run", "observe"),
	}
	const cause = ", because only Markdown follows the binding of Next Action"

	assert.Equal(t, []string{
		"ana is offered todo_b instead of todo_a" + cause + "; change claims or priorities if todo_a should come first",
		"ana gets turns instead of none",
		"the agent is offered todo_b instead of no Todo",
		"`loopx quota should-run --agent-id=ana` gives decision as observe instead of run",
	}, failures.ListChanges(newResultWithChanges(authority.KindLegacy, changes...)))
	assert.Equal(t, []string{
		"ana is offered todo_a instead of todo_b" + cause,
		"ana no longer gets turns",
		"the agent is offered no Todo instead of todo_b",
		"`loopx quota should-run --agent-id=ana` gives decision as run instead of observe",
	}, failures.ListChanges(newResultWithChanges(authority.KindSQLite, changes...)))
}

func TestMemberThatChangesInManyTodosIsSummarized(t *testing.T) {
	first := newChange("derived_member_differs", "todo_a", "todo list: todos[0].hint", strings.Repeat("a", 64), "absent")
	second := newChange("derived_member_differs", "todo_b", "todo list: todos[1].hint", strings.Repeat("b", 64), "absent")
	first.Readable = map[string]string{"markdown": `"sand it"`, "store": "absent"}
	r := newResultWithChanges(authority.KindLegacy, first, second)

	assert.Equal(t, []string{
		`hint of todo_a is absent instead of "sand it"`,
		"hint of todo_b is absent instead of SHA-256 bbbbbbbbbbbb",
	}, failures.ListChanges(r))
	assert.Equal(t, []string{`hint of todo_a is absent instead of "sand it"; it also changes in 1 other Todo`},
		failures.SummarizeChanges(r))
}

func TestFaultComesBeforeWhatOnlyAStrictRehearsalRefuses(t *testing.T) {
	advice := newChange("advice_differs", "", anasTurn+"decision", "run", "observe")
	verdict := func(d parity.Difference) evidence.CheckVerdict {
		return evidence.CheckVerdict{
			By:          "loopx",
			Arms:        []string{"legacy", "file"},
			Outcome:     parity.Differs,
			Total:       1,
			Differences: []parity.Difference{d},
		}
	}
	r := &evidence.Rehearsal{Verdicts: []evidence.CheckVerdict{verdict(advice)}}
	assert.Contains(t, failures.ChooseRemedy(r, reason.FlagNames), "not strict")

	r.Verdicts = append(r.Verdicts, verdict(parity.Difference{Code: "loopx_differs", Field: "todo list: todos[0].note"}))
	assert.NotContains(t, failures.ChooseRemedy(r, reason.FlagNames), "not strict")
}
