package parity

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestStaleHeadIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.head = &b.rows[rows-3]

	requireCorruptionFound(t, b, CheckLineage,
		Difference{Code: "head_not_the_end", Arm: "b", Cursor: rows - 2, Field: "cursor"})
}

func TestHeadWithAnEarlierStateIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.head = new(b.rows[rows-1])
	b.head.Projection = b.rows[rows-2].Projection

	requireCorruptionFound(t, b, CheckLineage,
		Difference{Code: "head_not_the_end", Arm: "b", Field: "projection"})
}

func TestRepeatedRevisionIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.rows[41].Revision = b.rows[40].Revision
	b.computeLineage()

	requireCorruptionFound(t, b, CheckLineage,
		Difference{Code: "revision_not_new", Arm: "b", Cursor: 42})
}

func TestChangedStoreIdentityIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.identity = "sqlite:ffffffffffffffffffffffffffffffff"

	requireCorruptionFound(t, b, CheckLineage, Difference{Code: "identity_differs", Arm: "b"})
}

func TestIncompleteOperationListIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.ids = b.ids[1:]

	requireCorruptionFound(t, b, CheckLineage, Difference{Code: "operations_differ", Arm: "b"})
}

func TestWrongLogicalDigestIsFound(t *testing.T) {
	a, b := history(authority.KindFile, rows), history(authority.KindSQLite, rows)
	b.lineage.Logical = authority.DigestOf(nil)

	byRows := compare(t, Options{}, a, b)
	assertVerdict(t, byRows, Drifted)
	requireDifference(t, byRows, CheckLineage,
		Difference{Code: "lineage_differs", Field: "logical_sha256"})

	byDigests := compareArms(t, a.outlineArm("a"), b.outlineArm("b"))
	requireDifference(t, byDigests, CheckLineage, Difference{Code: "rows_not_as_proved", Arm: "b"})

	threeArms := compare(t, Options{}, a, b, history(authority.KindPostgreSQL, rows))
	requireDifference(t, threeArms, CheckLineage,
		Difference{Code: "lineage_differs", Arm: "b", Field: "logical_sha256"})
}

func TestStateDigestsMustMatchTheAudit(t *testing.T) {
	a, b := history(authority.KindFile, rows), history(authority.KindSQLite, rows)
	b.edit(66, projection, `"priority":"P1"`, `"priority":"P2"`)
	b.computeLineage()
	hidesTheEdit := b.arm("b")
	hidesTheEdit.View = outlineView{fake: b, digestsOf: a}

	report := compareArms(t, a.outlineArm("a"), hidesTheEdit)

	assertVerdict(t, report, Drifted)
	requireDifference(t, report, CheckLineage, Difference{Code: "rows_not_as_proved", Arm: "b"})
}
