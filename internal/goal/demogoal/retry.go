package demogoal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// ReadOldCommit returns an early commit of a store that has a receipt.
func ReadOldCommit(ctx context.Context, stores driver.Drivers, ref driver.Ref) (authority.Transaction, error) {
	page, err := storeops.Query(ctx, stores, ref, func(store authority.History, ctx context.Context) (authority.Page, error) {
		return store.Scan(ctx, 1, 10)
	})
	for _, commit := range page.Transactions {
		if string(commit.Receipts) != "[]" {
			return commit, err
		}
	}
	return authority.Transaction{}, cmp.Or(err, errors.New("the Goal has no early receipt"))
}

// Retry sends an old commit again, as an agent does that lost the answer. It fails unless the store refuses to apply
// the commit twice, and still has its original receipt.
func Retry(ctx context.Context, stores driver.Drivers, ref driver.Ref,
	old authority.Transaction) (authority.Receipt, error) {
	return storeops.Query(ctx, stores, ref, func(store authority.History, ctx context.Context) (authority.Receipt, error) {
		head, err := store.Load(ctx)
		if err != nil {
			return authority.Receipt{}, err
		}
		applied, err := store.Commit(ctx, authority.CommitRequest{Expected: head.Revision, OperationID: old.OperationID,
			Events: old.Events, Projection: old.Projection, Receipts: old.Receipts})
		if err != nil && !errors.Is(err, authority.ErrConflict) {
			return authority.Receipt{}, err
		}
		receipt, err := store.Receipt(ctx, old.OperationID)
		if err == nil && (applied.Cursor > head.Cursor || receipt.Cursor != old.Cursor || !bytes.Equal(receipt.Receipts, old.Receipts)) {
			err = fmt.Errorf("operation %s did not get its original receipt", old.OperationID)
		}
		return receipt, err
	})
}
