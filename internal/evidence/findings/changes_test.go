package findings_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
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
		"ana is offered todo_b instead of todo_a" + cause +
			"; to keep todo_a first, have ana claim it, and give it a higher priority than todo_b",
		"ana gets turns instead of none",
		"the agent is offered todo_b instead of no Todo",
		"`loopx quota should-run --agent-id=ana` gives decision as observe instead of run",
	}, findings.ListChanges(newResultWithChanges(authority.KindLegacy, changes...)))
	assert.Equal(t, []string{
		"ana is offered todo_a instead of todo_b" + cause,
		"ana no longer gets turns",
		"the agent is offered no Todo instead of todo_b",
		"`loopx quota should-run --agent-id=ana` gives decision as run instead of observe",
	}, findings.ListChanges(newResultWithChanges(authority.KindSQLite, changes...)))
}

func TestEachAgentsChangeIsToldOnceAndBeforeTheLabels(t *testing.T) {
	r := newResultWithChanges(authority.KindLegacy,
		newChange("advice_differs", "todo_a", anasTurn+"agent_lane_next_action.todo_id", "todo_a", "absent"),
		newChange("advice_differs", "", anasTurn+"decision", "run", "observe"),
		newChange("advice_differs", "", anasTurn+"effective_action", "normal_run", "poll"),
		newChange("advice_differs", "todo_a", anasTurn+"selected_todo.todo_id", "todo_a", "todo_b"),
		overlookedGate)

	assert.Equal(t, []string{
		"ana is offered todo_b instead of todo_a",
		"only a store applies the gate todo_gate to ana; LoopX overlooks it in a long Markdown list",
		"`loopx quota should-run --agent-id=ana` gives agent_lane_next_action.todo_id as absent instead of todo_a, " +
			"decision as observe instead of run, effective_action as poll instead of normal_run",
	}, findings.ListChanges(r))
}

func TestAdviceWithoutAKnownCauseIsBlamedOnLoopX(t *testing.T) {
	r := newResultWithChanges(authority.KindLegacy,
		newChange("advice_differs", "", anasTurn+"decision", "run", "observe"),
		newChange("advice_differs", "", anasTurn+"effective_action", "normal_run", "poll"),
		newChange("advice_differs", "todo_a", anasTurn+"selected_todo.todo_id", "todo_a", "todo_b"),
		newChange("derived_member_differs", "todo_a", "todo list: todos[0].links", "1", "absent"))
	r.Verdicts[0].Notes = []string{findings.NoCauseOfAdvice}
	const blame = "; this has no known cause, so LoopX is probably at fault"

	assert.Equal(t, []string{
		"ana is offered todo_b instead of todo_a" + blame,
		"links of todo_a is absent instead of 1",
		"`loopx quota should-run --agent-id=ana` gives decision as observe instead of run, " +
			"effective_action as poll instead of normal_run" + blame,
	}, findings.ListChanges(r))
}

func TestOnlyALostTurnWithoutATodoIsCalledIdle(t *testing.T) {
	lostTurn := newChange("advice_differs", "", anasTurn+"should_run", "true", "false")
	gainedTurn := newChange("advice_differs", "", anasTurn+"should_run", "false", "true")
	lostTodo := newChange("advice_differs", "todo_a", anasTurn+"selected_todo.todo_id", "todo_a", "absent")

	assert.Equal(t, []string{"ana no longer gets idle turns, in which it was offered no Todo"},
		findings.ListChanges(newResultWithChanges(authority.KindLegacy, lostTurn)))
	assert.Contains(t, findings.ListChanges(newResultWithChanges(authority.KindLegacy, lostTodo, lostTurn)),
		"ana no longer gets turns", "as in a result of 0.17.0")
	assert.Equal(t, []string{"ana no longer gets turns"},
		findings.ListChanges(newResultWithChanges(authority.KindSQLite, gainedTurn)))
}

var overlookedGate = newChange("advice_differs", "todo_gate", anasTurn+"user_todo_summary.gate_open_items.todo_id",
	"absent", "todo_gate")

func TestFailureThatFollowsFromANamedChangeHasThatOneCause(t *testing.T) {
	class := newChange("task_class_inferred", "todo_long", "todo list: todos[0].task_class",
		"advancement_task", "continuous_monitor")
	lostTurn := []string{
		"loopx_status status: attention_queue.items[0].quota.state",
		"loopx_quota " + anasTurn + "decision",
		"loopx_quota " + anasTurn + "should_run",
	}
	bensGate := overlookedGate
	bensGate.TodoID, bensGate.Field = "todo_logo", strings.Replace(bensGate.Field, "=ana", "=ben", 1)
	type changes = []parity.Difference
	const (
		unknown     = "not known: LoopX answers differently after the move"
		gateCause   = "probably the gate todo_gate, which"
		gateRemedy  = "put the gate todo_gate first"
		classCause  = "gives to todo_long"
		classRemedy = "write task_class=advancement_task for todo_long"
	)
	for name, c := range map[string]struct {
		changes     changes
		differences []string // each is a check, a space and a field
		field       string   // of the first cause
		culprits    []string
		remedy      string
	}{
		"a gate":  {changes{overlookedGate}, lostTurn, "should_run", []string{gateCause}, gateRemedy},
		"a class": {changes{class}, lostTurn, "should_run", []string{classCause}, classRemedy},
		"a gate that changes only the Goal's state": {
			changes{overlookedGate}, lostTurn[:1], "state", []string{gateCause}, gateRemedy,
		},
		"a gate and another agent's": {
			changes{bensGate, overlookedGate}, lostTurn, "should_run", []string{gateCause}, gateRemedy,
		},
		"a class and another agent's gate": {
			changes{bensGate, class}, lostTurn, "should_run", []string{classCause}, classRemedy,
		},
		"a class and a condition": {
			changes{class}, []string{"loopx_todo_list todo list: todos[1].resume_ready"},
			"resume_ready", []string{classCause}, classRemedy,
		},
		"a class and a lost note": {
			changes{class}, append([]string{"loopx_todo_list todo list: todos[1].note"}, lostTurn...),
			"note", []string{unknown, classCause}, "do not migrate yet",
		},
		"a gate and worse health": {
			changes{overlookedGate}, append([]string{"loopx_quota " + anasTurn + "ok"}, lostTurn...),
			"ok", []string{unknown, gateCause}, "do not migrate yet",
		},
		"only another agent's gate": {
			changes{bensGate}, lostTurn[2:], "should_run", []string{unknown}, "do not migrate yet",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newResultWithChanges(authority.KindLegacy, c.changes...)
			for _, d := range c.differences {
				check, field, _ := strings.Cut(d, " ")
				v := newFailedVerdict(parity.Difference{Code: "loopx_differs", Field: field})
				v.Check = check
				r.Verdicts = append(r.Verdicts, v)
			}

			causes := findings.Causes(r)

			require.Len(t, causes, len(c.culprits))
			assert.Regexp(t, `\[field [^\n]*`+c.field+`\]`, fmt.Sprint(causes[0].Lines))
			for i, culprit := range c.culprits {
				assert.Contains(t, fmt.Sprint(causes[i].Lines), culprit)
			}
			assert.Contains(t, findings.ChooseRemedy(r, reason.FlagNames), c.remedy)
		})
	}
}

func TestOverlookedGateOfAGoalInAStoreConcernsOnlyAnExport(t *testing.T) {
	r := newResultWithChanges(authority.KindSQLite, overlookedGate)
	v := newFailedVerdict(parity.Difference{Code: "loopx_differs", Field: "status: attention_queue.items[0].quota.state"})
	v.Check = "loopx_status"
	r.Verdicts = append(r.Verdicts, v)

	remedy := findings.ChooseRemedy(r, reason.FlagNames)

	assert.Contains(t, remedy, "decide the gate todo_gate before an export to Markdown")
	assert.Contains(t, remedy, "rehearse without the Markdown arm")
}

func TestBindingThatChangesOnlyTheNextActionKeepsItsCause(t *testing.T) {
	r := newResultWithChanges(authority.KindSQLite,
		newChange("next_action_unbound", "todo_a", anasTurn+"agent_lane_next_action.todo_id", "todo_a", "todo_b"))

	assert.Equal(t, []string{
		"ana's next action is todo_a instead of todo_b, because only Markdown follows the binding of Next Action",
	}, findings.ListChanges(r))
}

func newFailedVerdict(d parity.Difference) evidence.CheckVerdict {
	return evidence.CheckVerdict{
		By:          "loopx",
		Arms:        []string{"legacy", "file"},
		Outcome:     parity.Differs,
		Total:       1,
		Differences: []parity.Difference{d},
	}
}

func TestMemberThatChangesInManyTodosIsSummarized(t *testing.T) {
	first := newChange("derived_member_differs", "todo_a", "todo list: todos[0].hint", strings.Repeat("a", 64), "absent")
	second := newChange("derived_member_differs", "todo_b", "todo list: todos[1].hint", strings.Repeat("b", 64), "absent")
	first.Readable = map[string]string{"markdown": `"sand it"`, "store": "absent"}
	r := newResultWithChanges(authority.KindLegacy, first, second)

	assert.Equal(t, []string{
		`hint of todo_a is absent instead of "sand it"`,
		"hint of todo_b is absent instead of SHA-256 bbbbbbbbbbbb",
	}, findings.ListChanges(r))
	assert.Equal(t, []string{`hint of todo_a is absent instead of "sand it"; it also changes in 1 other Todo`},
		findings.SummarizeChanges(r))
}

func TestFaultComesBeforeWhatOnlyAStrictRehearsalRefuses(t *testing.T) {
	advice := newChange("advice_differs", "", anasTurn+"decision", "run", "observe")
	r := &evidence.Rehearsal{Verdicts: []evidence.CheckVerdict{newFailedVerdict(advice)}}
	assert.Contains(t, findings.ChooseRemedy(r, reason.FlagNames), "not strict")

	lostNote := parity.Difference{Code: "loopx_differs", Field: "todo list: todos[0].note"}
	r.Verdicts = append(r.Verdicts, newFailedVerdict(lostNote))
	assert.NotContains(t, findings.ChooseRemedy(r, reason.FlagNames), "not strict")
}
