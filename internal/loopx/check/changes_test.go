package check

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDifferenceIsJudgedByItsConsequence(t *testing.T) {
	type byField = map[string]Change
	const (
		selectsA     = `{"ok":true,"should_run":true,"decision":"run","selected_todo":{"todo_id":"todo_a"}}`
		selectsB     = `{"ok":true,"should_run":true,"decision":"run","selected_todo":{"todo_id":"todo_b"}}`
		observesB    = `{"ok":true,"should_run":true,"decision":"observe","selected_todo":{"todo_id":"todo_b"}}`
		selectsNone  = `{"ok":true,"should_run":true,"decision":"run"}`
		stopsAtB     = `{"ok":true,"should_run":false,"decision":"run","selected_todo":{"todo_id":"todo_b"}}`
		healthy      = `{"ok":true,"should_run":true,"s":{"total_count":2}}`
		unhealthy    = `{"ok":false,"should_run":false,"s":{"total_count":2}}`
		plainTodo    = `{"todos":[{"todo_id":"todo_a"}]}`
		withDocument = `{"todos":[{"todo_id":"todo_a","review_materials":[{}]}]}`
		selection    = "selected_todo.todo_id"
		seesSome     = `"s":{"work_counts":{"complete":false}}}`
		withGate     = `"user_todo_summary":{"gate_open_items":[{"todo_id":"todo_gate"}]}}`
		gate         = "user_todo_summary.gate_open_items.todo_id"
		worksOnA     = `{"should_run":true,"state":"eligible","selected_todo":{"todo_id":"todo_a"},`
		noGates      = `"user_todo_summary":{"gate_open_items":[]}}`
		threeGates   = `"user_todo_summary":{"gate_open_items":[{"todo_id":"a"},{"todo_id":"b"},{"todo_id":"c"}]}}`
		longList     = `{"s":{"work_counts":{"complete":false}},`
	)
	for name, c := range map[string]struct {
		reader             Reader
		pair               Pair
		files, store       string
		remaining, excused byField
	}{
		"another Todo is selected": {
			reader: Quota, pair: Pair{Across: FromMarkdown}, files: selectsA, store: observesB,
			remaining: byField{selection: OtherAdvice, "decision": OtherAdvice},
		},
		"another Todo is selected in rendered files": {
			reader: Quota, pair: Pair{Across: FromRendered}, files: selectsA, store: selectsB,
			remaining: byField{selection: OtherAdvice},
		},
		"two stores select differently": {
			reader: Quota, pair: Pair{BoundTodo: "todo_a"}, files: selectsA, store: selectsB,
			remaining: byField{selection: NoChange},
		},
		"Markdown selects the bound Todo": {
			reader: Quota, pair: Pair{Across: FromMarkdown, BoundTodo: "todo_a"}, files: selectsA, store: observesB,
			excused: byField{selection: UnboundAction, "decision": UnboundAction},
		},
		"the store selects the bound Todo": {
			reader: Quota, pair: Pair{Across: FromMarkdown, BoundTodo: "todo_b"}, files: selectsA, store: selectsB,
			remaining: byField{selection: OtherAdvice},
		},
		"the store selects nothing beside a binding": {
			reader: Quota, pair: Pair{Across: FromMarkdown, BoundTodo: "todo_a"}, files: selectsA, store: selectsNone,
			remaining: byField{selection: OtherAdvice},
		},
		"the agent is stopped beside a binding": {
			reader: Quota, pair: Pair{Across: FromMarkdown, BoundTodo: "todo_a"}, files: selectsA, store: stopsAtB,
			remaining: byField{selection: NoChange, "should_run": NoChange},
		},
		"the agent is started without better health": {
			reader: Quota, pair: Pair{Across: FromMarkdown}, files: stopsAtB, store: selectsB,
			remaining: byField{"should_run": NoChange},
		},
		"better health": {
			reader: Quota, pair: Pair{Across: FromMarkdown}, files: unhealthy, store: healthy,
			remaining: byField{"ok": BetterHealth, "should_run": BetterHealth},
		},
		"better health for a known cause": {
			reader: Quota, pair: Pair{Across: FromMarkdown, MayBeHealedByMove: true}, files: unhealthy, store: healthy,
			excused: byField{"ok": BetterHealth, "should_run": BetterHealth},
		},
		"better health and a lost Todo": {
			reader: Quota, pair: Pair{Across: FromMarkdown},
			files: unhealthy, store: `{"ok":true,"should_run":false,"s":{"total_count":1}}`,
			remaining: byField{"ok": BetterHealth, "s.total_count": NoChange},
		},
		"an error in Markdown": {
			reader: Quota, pair: Pair{Across: FromMarkdown}, files: `{"ok":false,"error_code":"x"}`, store: `{"ok":true}`,
			remaining: byField{"ok": NoChange},
		},
		"worse health": {
			reader: Quota, pair: Pair{Across: FromMarkdown}, files: healthy, store: unhealthy,
			remaining: byField{"ok": NoChange, "should_run": NoChange},
		},
		"a decision from some Todos": {
			reader: Quota, pair: Pair{Across: FromMarkdown},
			files: `{"selected_todo":{"todo_id":"todo_a"},"s":{"work_counts":{"complete":false}}}`,
			store: `{"selected_todo":{"todo_id":"todo_b"}}`, excused: byField{selection: OtherAdvice},
		},
		"a turn that only a decision from some Todos gives": {
			reader: Quota, pair: Pair{Across: FromMarkdown},
			files:     `{"should_run":true,"state":"eligible","user_todo_summary":{"gate_open_items":[]},` + seesSome,
			store:     `{"should_run":false,"state":"operator_gate",` + withGate,
			remaining: byField{"should_run": NoChange}, excused: byField{"state": OtherAdvice, gate: OtherAdvice},
		},
		"an idle turn that only a decision from some Todos gives": {
			reader: Quota, pair: Pair{Across: FromMarkdown},
			files: `{"should_run":true,"state":"eligible",` + seesSome, store: `{"should_run":false,"state":"eligible"}`,
			excused: byField{"should_run": OtherAdvice},
		},
		"a turn that a new class may have taken, in a decision from some Todos": {
			reader: Quota, pair: Pair{Across: FromMarkdown, Reclassified: []string{"todo_a"}},
			files: `{"should_run":true,"state":"eligible",` + seesSome, store: `{"should_run":false,"state":"eligible"}`,
			remaining: byField{"should_run": NoChange},
		},
		"a turn that a decision from some Todos withholds": {
			reader: Quota, pair: Pair{Across: FromMarkdown},
			files: `{"should_run":false,` + seesSome, store: `{"should_run":true}`,
			excused: byField{"should_run": OtherAdvice},
		},
		"a turn that the Goal would only get in rendered files": {
			reader: Quota, pair: Pair{Across: FromRendered},
			files: `{"should_run":true,` + seesSome, store: `{"should_run":false}`,
			excused: byField{"should_run": OtherAdvice},
		},
		"a turn with a Todo that the store withholds, beside a long list": {
			reader: Quota, pair: Pair{Across: FromMarkdown},
			files: worksOnA + seesSome, store: `{"should_run":false,"state":"eligible"}`,
			remaining: byField{"should_run": NoChange}, excused: byField{selection: OtherAdvice},
		},
		"a turn with a Todo that the store withholds, beside a long rendered list": {
			reader: Quota, pair: Pair{Across: FromRendered},
			files: worksOnA + seesSome, store: `{"should_run":false,"state":"eligible"}`,
			remaining: byField{"should_run": NoChange}, excused: byField{selection: OtherAdvice},
		},
		"a turn with a Todo that rendered files give by hiding a gate": {
			reader: Quota, pair: Pair{Across: FromRendered},
			files:   worksOnA + `"user_todo_summary":{"gate_open_items":[],"work_counts":{"complete":false}}}`,
			store:   `{"should_run":false,"state":"operator_gate","selected_todo":{"todo_id":"todo_a"},` + withGate,
			excused: byField{"should_run": OtherAdvice, "state": OtherAdvice, gate: OtherAdvice},
		},
		"a turn that has lost its Todo, beside a long list": {
			reader: Quota, pair: Pair{Across: FromMarkdown},
			files: worksOnA + seesSome, store: `{"should_run":true,"state":"eligible"}`,
			remaining: byField{selection: OtherAdvice},
		},
		"a gate that only Markdown has, beside a long list": {
			reader: Quota, pair: Pair{Across: FromMarkdown}, files: longList + withGate, store: `{` + noGates,
			remaining: byField{gate: NoChange},
		},
		"a gate that only rendered files have, beside a long list": {
			reader: Quota, pair: Pair{Across: FromRendered}, files: longList + withGate, store: `{` + noGates,
			remaining: byField{gate: NoChange},
		},
		"a gate that the store lists after three hidden ones": {
			reader: Quota, pair: Pair{Across: FromMarkdown}, files: longList + withGate, store: `{` + threeGates,
			excused: byField{gate: OtherAdvice},
		},
		"a gate that only the store has, although only the agents' list is long": {
			reader: Quota, pair: Pair{Across: FromMarkdown},
			files: longList + `"user_todo_summary":{"gate_open_items":[],"work_counts":{"complete":true}}}`,
			store: `{` + withGate, remaining: byField{gate: NoChange},
		},
		"better health and a lost gate": {
			reader: Quota, pair: Pair{Across: FromMarkdown}, files: `{"ok":false,` + withGate, store: `{` + noGates,
			remaining: byField{"ok": BetterHealth, gate: NoChange},
		},
		"better health for a known cause and a lost gate": {
			reader: Quota, pair: Pair{Across: FromMarkdown, MayBeHealedByMove: true},
			files: `{"ok":false,` + withGate, store: `{` + noGates,
			remaining: byField{gate: NoChange}, excused: byField{"ok": BetterHealth},
		},
		"a gate that only the store has, although Markdown was read whole": {
			reader: Quota, pair: Pair{Across: FromMarkdown},
			files: `{"user_todo_summary":{"gate_open_items":[]}}`, store: `{` + withGate,
			remaining: byField{gate: NoChange},
		},
		"the bound Todo in a decision from some Todos": {
			reader: Quota, pair: Pair{Across: FromMarkdown, BoundTodo: "todo_a"},
			files: `{"selected_todo":{"todo_id":"todo_a"},` + seesSome,
			store: `{"selected_todo":{"todo_id":"todo_b"}}`, excused: byField{selection: UnboundAction},
		},
		"a label and the state in the attention queue": {
			reader: Status, pair: Pair{Across: FromMarkdown},
			files: `{"attention_queue":{"items":[{"status":"a","quota":{"state":"eligible"}}]}}`,
			store: `{"attention_queue":{"items":[{"status":"b","quota":{"state":"waiting"}}]}}`,
			remaining: byField{
				"attention_queue.items[0].status":      NoChange,
				"attention_queue.items[0].quota.state": NoChange,
			},
		},
		"a label in the attention queue": {
			reader: Status, pair: Pair{Across: FromMarkdown},
			files:     `{"attention_queue":{"items":[{"waiting_on":"a"}]}}`,
			store:     `{"attention_queue":{"items":[{"waiting_on":"b"}]}}`,
			remaining: byField{"attention_queue.items[0].waiting_on": OtherAdvice},
		},
		"a Todo's members": {
			reader: TodoList, pair: Pair{Across: FromMarkdown},
			files: `{"todos":[{"todo_id":"todo_a","links":1,"note":"a","resume_ready":true}]}`, store: plainTodo,
			remaining: byField{
				"todos[0].links":        DerivedMember,
				"todos[0].note":         NoChange,
				"todos[0].resume_ready": NoChange,
			},
		},
		"an inferred class, and another Todo's": {
			reader: TodoList, pair: Pair{Across: FromMarkdown, Reclassified: []string{"todo_a"}},
			files:     `{"todos":[{"todo_id":"todo_a","task_class":"x"},{"todo_id":"todo_b","task_class":"x"}]}`,
			store:     `{"todos":[{"todo_id":"todo_a","task_class":"y"},{"todo_id":"todo_b","task_class":"y"}]}`,
			remaining: byField{"todos[1].task_class": NoChange},
			excused:   byField{"todos[0].task_class": InferredClass},
		},
		"a document in Markdown": {
			reader: TodoList, pair: Pair{Across: FromMarkdown}, files: withDocument, store: plainTodo,
		},
		"a document in the store": {
			reader: TodoList, pair: Pair{Across: FromMarkdown}, files: plainTodo, store: withDocument,
			remaining: byField{"todos[0].review_materials": DerivedMember},
		},
		"a document in one of two stores": {
			reader: TodoList, files: withDocument, store: plainTodo,
			remaining: byField{"todos[0].review_materials": NoChange},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.pair.Got = 1
			copies := []Driver{newDriverThatAnswers(t, c.files), newDriverThatAnswers(t, c.store)}

			found, err := Ask(t.Context(), Question{c.reader, []string{"ask"}}, copies, []Pair{c.pair}, nil)

			require.NoError(t, err)
			assert.Equal(t, c.remaining, indexChanges(found[0].Differences), "wrong differences")
			assert.Equal(t, c.excused, indexChanges(found[0].ExcusedChanges), "wrong excused changes")
		})
	}
}

func TestAdviceMayDifferOnlyForAKnownCause(t *testing.T) {
	whole := mustDecodeAnswer(t, `{"s":{"work_counts":{"complete":true}}}`)
	partial := mustDecodeAnswer(t, `{"s":{"work_counts":{"complete":false}}}`)
	mayDiffer := func(p Pair, files answer) bool {
		p.Across, p.Got = FromMarkdown, 1
		return comparePairs(Quota, []answer{files, whole}, []Pair{p})[0].AdviceMayDiffer
	}

	assert.False(t, mayDiffer(Pair{}, whole), "without a cause")
	assert.True(t, mayDiffer(Pair{}, partial), "with a long list")
	assert.True(t, mayDiffer(Pair{BoundTodo: "todo_a"}, whole), "with a binding")
	assert.True(t, mayDiffer(Pair{Reclassified: []string{"todo_a"}}, whole), "with a new class")
}

// newDriverThatAnswers adds "ok" and the exit status that belongs to it, unless the answer has that member.
func newDriverThatAnswers(t *testing.T, answer string) Driver {
	switch {
	case strings.HasPrefix(answer, `{"ok":false`):
		return scriptedDriver(t, "echo '"+answer+"'; exit 1")
	case !strings.HasPrefix(answer, `{"ok"`):
		answer = `{"ok":true,` + answer[1:]
	}
	return scriptedDriver(t, "echo '"+answer+"'")
}

func indexChanges(differences []Difference) map[string]Change {
	if len(differences) == 0 {
		return nil
	}
	changes := map[string]Change{}
	for _, d := range differences {
		changes[d.Field] = d.Change
	}
	return changes
}
