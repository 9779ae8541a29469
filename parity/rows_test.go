package parity

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestMissingRowIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.rows = slices.Delete(b.rows, 69, 70)
	b.computeLineage()

	requireCorruptionFound(t, b, CheckLineage,
		Difference{Code: "cursor_not_contiguous", Arm: "b", Cursor: 71})
	requireCorruptionFound(t, b, CheckScans,
		Difference{Code: "row_missing", Arm: "b", Cursor: 70, OperationID: "turn-000070"})
}

func TestTruncatedHistoryIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.rows = b.rows[:100]
	b.computeLineage()

	requireCorruptionFound(t, b, CheckScans,
		Difference{Code: "row_missing", Arm: "b", Cursor: 101})
	requireCorruptionFound(t, b, CheckLineage,
		Difference{Code: "lineage_differs", Field: "transactions"})
}

func TestSwappedOperationsAreFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.rows[9].OperationID, b.rows[10].OperationID = b.rows[10].OperationID, b.rows[9].OperationID
	b.computeLineage()

	requireCorruptionFound(t, b, CheckScans,
		Difference{Code: "row_differs", Cursor: 10, Field: "operation_id"})
	requireCorruptionFound(t, b, CheckReceipts,
		Difference{Code: "receipt_elsewhere", Cursor: 10, Field: "cursor"})
}

func TestEditedEventIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.edit(77, events, "mutation_event_v0", "mutation_event_v1")
	b.computeLineage()

	requireCorruptionFound(t, b, CheckScans,
		Difference{Code: "row_differs", Cursor: 77, Field: "events[0].schema_version"})
}

func TestEditedEarlierStateIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.edit(66, projection, `"priority":"P1"`, `"priority":"P2"`)
	b.computeLineage()

	requireCorruptionFound(t, b, CheckScans, Difference{
		Code:   "row_differs",
		Cursor: 66,
		Field:  "projection.todos[todo_0003].priority",
		TodoID: "todo_0003",
	})
}

// When the digests of two states differ, both are read to find the field.
func TestDifferingStateThatCannotBeReadFailsTheCheck(t *testing.T) {
	a, b := history(authority.KindFile, rows), history(authority.KindSQLite, rows)
	b.edit(66, projection, `"priority":"P1"`, `"priority":"P2"`)
	b.computeLineage()
	b.onScan = func(scan *scanCall) {
		if scan.after == 65 {
			scan.err = b.refuse(authority.ClassFailed, authority.ReasonReadUnavailable)
		}
	}

	report := compareArms(t, a.outlineArm("a"), b.outlineArm("b"))

	requireFailure(t, report, CheckScans, "arm_unreadable")
	assert.Len(t, report.Check(CheckScans).Differences, 1, "a state that was not read was compared")
	assert.EqualValues(t, 65, report.Coverage.Operations, "a commit that was not read counts as equal")
}

func TestProgressIsReportedEvery256Rows(t *testing.T) {
	var reported []authority.Cursor
	watched := history(authority.KindFile, 600).arm("a")
	watched.Watch = func(at authority.Cursor) { reported = append(reported, at) }

	compareArms(t, watched, history(authority.KindSQLite, 600).arm("b"))

	assert.Equal(t, []authority.Cursor{256, 512}, reported, "Watch got the wrong cursors")
}
