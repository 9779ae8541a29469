package parity

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
)

// compareChangedHead compares an intact history with one that change has edited.
func compareChangedHead(t *testing.T, change func(*fake)) Report {
	t.Helper()
	b := history(authority.KindSQLite, rows)
	change(b)
	b.computeLineage()
	requireCanonical(t, b)
	return compare(t, Options{}, history(authority.KindFile, rows), b)
}

func replaceInHead(from, to string) func(*fake) {
	return func(f *fake) { f.edit(rows, projection, from, to) }
}

func dropFirstInHead(key string) func(*fake) {
	return func(f *fake) {
		f.rebuild(rows, key, func(list [][]byte) [][]byte { return list[1:] })
	}
}

func reverseInHead(key string) func(*fake) {
	return func(f *fake) {
		f.rebuild(rows, key, func(list [][]byte) [][]byte {
			slices.Reverse(list)
			return list
		})
	}
}

func TestChangedHeadIsFoundByHeadAndConsumerChecks(t *testing.T) {
	for name, test := range map[string]struct {
		change          func(*fake)
		head, consumers Difference
	}{
		"missing lease": {
			dropFirstInHead("leases"),
			Difference{Code: "record_missing", Cursor: rows},
			Difference{Code: "list_differs", Cursor: rows, Field: "leases[0]"},
		},
		"missing Todo": {
			dropFirstInHead("todos"),
			Difference{Code: "record_missing", TodoID: "todo_0001", Field: "todos[todo_0001]"},
			Difference{Code: "list_differs"},
		},
		"order of leases": {
			reverseInHead("leases"),
			Difference{Code: "order_differs", Field: "leases[0].todo_id"},
			Difference{Code: "list_differs", Field: "leases[0]"},
		},
		"priority": {
			replaceInHead(`"priority":"P1"`, `"priority":"P0"`),
			Difference{Code: "record_differs", TodoID: "todo_0003", Field: "todos[todo_0003].priority"},
			Difference{Code: "list_differs"},
		},
		"gate": {
			replaceInHead(`"global_gate":true`, `"global_gate":false`),
			Difference{Code: "record_differs", TodoID: "todo_0006", Field: "todos[todo_0006].global_gate"},
			Difference{Code: "list_differs", TodoID: "todo_0006", Field: "gates[todo_0006].global_gate"},
		},
		"cadence of a monitor": {
			replaceInHead(`"cadence":"daily"`, `"cadence":"weekly"`),
			Difference{Code: "record_differs", TodoID: "todo_0010"},
			Difference{Code: "list_differs", Field: "monitors[todo_0010].cadence"},
		},
		"archive state": {
			replaceInHead(`"archive_state":"archive"`, `"archive_state":"active"`),
			Difference{Code: "record_differs", Field: "todos[todo_0014].archive_state"},
			Difference{Code: "list_differs", TodoID: "todo_0014", Field: "archive[0]"},
		},
		"handoff mode": {
			replaceInHead(`"handoff_mode":"hard_lease"`, `"handoff_mode":"soft_claim"`),
			Difference{Code: "field_differs", Field: "handoff_mode"},
			Difference{Code: "list_differs", Field: "handoff_mode[#e3b0c442].handoff_mode"},
		},
		"owner of a lease": {
			replaceInHead(`"owner":"agent-south"`, `"owner":"agent-north"`),
			Difference{Code: "record_differs"},
			Difference{Code: "list_differs"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			report := compareChangedHead(t, test.change)

			requireDifference(t, report, CheckHead, test.head)
			requireDifference(t, report, CheckConsumers, test.consumers)
			assert.NotEmpty(t, report.Readable, "the report has no diff")
		})
	}
}

// Consumers sort the Todos themselves.
func TestOrderOfTodosMattersToTheHeadButNotToConsumers(t *testing.T) {
	report := compareChangedHead(t, reverseInHead("todos"))

	requireDifference(t, report, CheckHead,
		Difference{Code: "order_differs", Field: "todos[0].todo_id"})
	assertOutcome(t, report, CheckConsumers, Equal)
}

func TestTodoThatOnlyTheSecondArmHasIsFound(t *testing.T) {
	a := history(authority.KindFile, rows)
	dropFirstInHead("todos")(a)
	a.computeLineage()

	report := compare(t, Options{}, a, history(authority.KindSQLite, rows))

	requireDifference(t, report, CheckHead, Difference{Code: "record_missing", TodoID: "todo_0001"})
}
