package witness

import (
	"context"
	"errors"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
)

// CheckAnswers is the check that a store's driver returns the same data that this package read independently.
const CheckAnswers = "answers"

// Ask queries a store through its driver and compares the results with the independent reading r. It requests the
// head, the receipts of every operation, an operation that does not exist, and pages of several sizes from the
// start, the middle and the end.
func Ask(ctx context.Context, r *Reading, store authority.Reader) (Check, error) {
	a := driverChecker{r: r, check: Check{Name: CheckAnswers}}
	head, err := store.Load(ctx)
	if err != nil {
		return a.check, err
	}
	last := r.rows[len(r.rows)-1]
	a.checkDigest(last, "projection", last.projection, head.Projection)
	a.recordResult(last, "cursor", uint64(head.Cursor) == last.cursor && string(head.Revision) == r.header.revision)
	for _, t := range r.rows {
		receipt, err := store.Receipt(ctx, t.operation)
		if err != nil {
			return a.check, err
		}
		a.checkDigest(t, "receipts", t.receipts, receipt.Receipts)
		a.recordResult(t, "receipt.cursor", uint64(receipt.Cursor) == t.cursor)
	}
	_, err = store.Receipt(ctx, "witness-operation-that-never-was")
	var answer *authority.Error
	a.recordResult(last, "absent operation", errors.As(err, &answer) && answer.Class == authority.ClassMissing)
	return a.check, a.checkPages(ctx, store)
}

type driverChecker struct {
	r     *Reading
	check Check
}

func (a *driverChecker) checkDigest(t rowDigests, field, want string, got authority.Canonical) {
	a.recordResult(t, field, digest(got) == want)
}

func (a *driverChecker) recordResult(t rowDigests, field string, alike bool) {
	a.check.Compared++
	if !alike {
		a.check.addFinding(t.newFinding(field, "", ""))
	}
}

// paging lets one store at a time return pages. One with 64 whole states takes more memory than all the rest.
var paging sync.Mutex

// checkPages reads pages of several sizes at several offsets and checks each one.
func (a *driverChecker) checkPages(ctx context.Context, store authority.Reader) error {
	paging.Lock()
	defer paging.Unlock()
	n := len(a.r.rows)
	for _, size := range []int{1, 7, 64} {
		for _, from := range []int{0, n / 2, max(0, n-size), n} {
			page, err := store.Scan(ctx, authority.Cursor(from), size)
			if err != nil {
				return err
			}
			a.checkPage(page, from, size)
		}
	}
	return nil
}

func (a *driverChecker) checkPage(page authority.Page, from, size int) {
	rows := a.r.rows[from:min(from+size, len(a.r.rows))]
	at := rowDigests{cursor: uint64(from)}
	a.recordResult(at, "page", len(page.Transactions) == len(rows) && page.HasMore == (from+size < len(a.r.rows)))
	for i, t := range rows {
		if i >= len(page.Transactions) {
			return
		}
		got := page.Transactions[i]
		a.recordResult(t, "operation_id", got.OperationID == t.operation && uint64(got.Cursor) == t.cursor)
		a.checkDigest(t, "events", t.events, got.Events)
		a.checkDigest(t, "projection", t.projection, got.Projection)
		a.checkDigest(t, "receipts", t.receipts, got.Receipts)
	}
}
