package parity

import (
	"context"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestEditedReceiptIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.edit(50, receipts, `"targets":["`, `"targets":["x`)
	b.computeLineage()

	requireCorruptionFound(t, b, CheckReceipts,
		Difference{Code: "row_differs", Cursor: 50, Field: "receipts[0].targets[0]"})
}

func TestRepeatedOperationIDIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.rows[29].OperationID = b.rows[19].OperationID
	b.computeLineage()

	requireCorruptionFound(t, b, CheckReceipts,
		Difference{Code: "receipt_not_of_row", Arm: "b", Cursor: 30, Field: "cursor"})
}

func TestMissingReceiptIsFound(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	delete(b.receipts, "turn-000033")

	requireCorruptionFound(t, b, CheckReceipts,
		Difference{Code: "receipt_missing", Arm: "b", Cursor: 33, OperationID: "turn-000033"})
}

func TestReceiptThatDiffersFromItsRowIsFound(t *testing.T) {
	for field, change := range map[string]func(*authority.Receipt){
		"receipts[0]":       func(r *authority.Receipt) { r.Receipts = []byte("[]") },
		"provider_revision": func(r *authority.Receipt) { r.Revision = "x" },
	} {
		t.Run(field, func(t *testing.T) {
			b := history(authority.KindSQLite, rows)
			b.editReceiptIndex(34, change)

			requireCorruptionFound(t, b, CheckReceipts,
				Difference{Code: "receipt_not_of_row", Arm: "b", Cursor: 34, Field: field})
		})
	}
}

// anyReceiptView returns a receipt even for an id that was never committed.
type anyReceiptView struct{ *fake }

func (v anyReceiptView) Receipt(_ context.Context, id string) (authority.Receipt, error) {
	if receipt, ok := v.receipts[id]; ok {
		return receipt, nil
	}
	return authority.Receipt{Cursor: 1, Revision: v.rows[0].Revision, Receipts: []byte("[]")}, nil
}

func TestReceiptForUnknownOperationIsFound(t *testing.T) {
	a := history(authority.KindFile, 5).arm("a")
	b := Arm{Name: "b", View: anyReceiptView{history(authority.KindSQLite, 5)}}

	report := compareArms(t, a, b)

	requireDifference(t, report, CheckReceipts, Difference{Code: "receipt_unexpected", Arm: "b"})
}

// batchView looks up receipts in batches. It omits the first of each batch,
// which Compare must then look up by itself.
type batchView struct{ *fake }

func (v batchView) Receipts(_ context.Context, ids []string) (map[string]authority.Receipt, error) {
	found := map[string]authority.Receipt{}
	for _, id := range ids[1:] {
		if receipt, ok := v.receipts[id]; ok {
			found[id] = receipt
		}
	}
	return found, nil
}

func TestBatchedReceiptsAreCheckedAgainstRows(t *testing.T) {
	a, b := history(authority.KindFile, 30), history(authority.KindSQLite, 30)
	batched := b.arm("b")
	batched.View = batchView{b}
	assertVerdict(t, compareArms(t, a.arm("a"), batched), Qualified)

	b.editReceiptIndex(12, func(r *authority.Receipt) { r.Cursor = 13 })
	report := compareArms(t, a.arm("a"), batched)

	requireDifference(t, report, CheckReceipts,
		Difference{Code: "receipt_not_of_row", Arm: "b", Cursor: 12, Field: "cursor"})
	requireDifference(t, report, CheckReceipts, Difference{Code: "receipt_elsewhere", Cursor: 12})
}
