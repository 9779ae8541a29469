package parity

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// compareReceipts looks up an operation's receipt on every arm, and compares it with the arm's scanned row
// and with the other arms. It reports whether all agree.
func (c *comparison) compareReceipts(ctx context.Context, m rowSet, id string) bool {
	c.checks[CheckReceipts].Compared++
	here := rowSet{cursor: m.cursor, sides: m.sides, rows: make([]*authority.Transaction, len(m.rows))}
	values := make([][]byte, len(m.rows))
	before := c.checks[CheckReceipts].Total
	for i, s := range m.sides {
		receipt, err := s.lookUpReceipt(ctx, id)
		switch {
		case errors.Is(err, authority.ErrMissing):
			continue
		case c.recordReadError(CheckReceipts, s, err):
			return false
		}
		here.rows[i] = &authority.Transaction{
			Cursor:      receipt.Cursor,
			Revision:    receipt.Revision,
			OperationID: id,
			Receipts:    receipt.Receipts,
		}
		values[i] = receipt.Receipts
		if row := m.rows[i]; row != nil && row.OperationID == id {
			c.checkReceiptAgainstRow(s, row, receipt)
		}
	}
	if lacking, odd := here.missingArms(); len(lacking) > 0 {
		c.recordDifference(CheckReceipts, Difference{
			Code:        "receipt_missing",
			Arm:         odd,
			Cursor:      m.cursor,
			OperationID: id,
			Values:      here.presenceByArm(),
		})
	}
	elsewhere := Difference{
		Code:        "receipt_elsewhere",
		Cursor:      m.cursor,
		OperationID: id,
		Field:       "cursor",
	}
	c.compareAnswers(CheckReceipts, elsewhere, m.sides, func(i int) string {
		if here.rows[i] == nil {
			return ""
		}
		return here.rows[i].Cursor.String()
	})
	c.compareValues(here, "receipts", CheckReceipts, "receipt_differs", values)
	return c.checks[CheckReceipts].Total == before
}

// lookUpReceipt returns the arm's receipt for an operation, from those prefetched for the page if possible.
func (s *armState) lookUpReceipt(ctx context.Context, id string) (authority.Receipt, error) {
	if receipt, asked := s.receipts[id]; asked {
		return receipt, nil
	}
	s.reading.Wait()
	return s.View.Receipt(ctx, id)
}

// prefetchReceipts fetches the receipts of a page in one call, if the view supports that. Receipts that it
// omits or fails to fetch are later looked up one by one.
func (s *armState) prefetchReceipts(ctx context.Context, page []authority.Transaction) map[string]authority.Receipt {
	view, can := s.View.(driver.ReceiptBatchReader)
	if !can {
		return nil
	}
	ids := make([]string, len(page))
	for i := range page {
		ids[i] = page[i].OperationID
	}
	if receipts, err := view.Receipts(ctx, ids); err == nil {
		return receipts
	}
	return nil
}

// checkReceiptAgainstRow compares an operation's receipt with its row in the same arm. This detects a
// repeated operation id, or an index that points to the wrong row.
func (c *comparison) checkReceiptAgainstRow(s *armState, row *authority.Transaction, receipt authority.Receipt) {
	d := Difference{Code: "receipt_not_of_row", Arm: s.Name, Cursor: row.Cursor, OperationID: row.OperationID}
	switch {
	case receipt.Cursor != row.Cursor:
		d.Field = "cursor"
		d.Values = map[string]string{s.Name: receipt.Cursor.String()}
	case receipt.Revision != row.Revision:
		d.Field = "provider_revision"
	case string(receipt.Receipts) != string(row.Receipts):
		d.Field = joinPath("receipts", jsondiff.First(row.Receipts, receipt.Receipts).Path)
	default:
		return
	}
	c.recordDifference(CheckReceipts, d)
}

// unknownIDCount is how many random operation ids checkUnknownOperationIDs looks up.
const unknownIDCount = 3

// checkUnknownOperationIDs checks that no arm has a receipt for an operation id that was never committed.
func (c *comparison) checkUnknownOperationIDs(ctx context.Context) {
	if c.incomplete || len(c.withHistory) < 2 {
		return
	}
	for range unknownIDCount {
		id := "loopx-migrate-absent-" + rand.Text()
		c.checks[CheckReceipts].Compared++
		for _, s := range c.withHistory {
			_, err := s.View.Receipt(ctx, id)
			switch {
			case errors.Is(err, authority.ErrMissing):
			case err == nil:
				c.recordDifference(CheckReceipts, Difference{
					Code:        "receipt_unexpected",
					Arm:         s.Name,
					OperationID: id,
					Values:      map[string]string{s.Name: "present"},
				})
			default:
				c.recordReadError(CheckReceipts, s, err)
			}
		}
	}
}
