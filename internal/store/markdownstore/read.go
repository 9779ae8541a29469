package markdownstore

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
)

// errFound stops an audit early, once the wanted row is found.
var errFound = errors.New("found")

// Load returns the head parsed from the files. Its cursor follows the retained history.
func (s *Store) Load(ctx context.Context) (authority.Head, error) {
	a := s.newAudit(nil, nil)
	_, err := a.run(ctx)
	a.head.Projection = slices.Clone(a.head.Projection)
	return a.head, err
}

// Receipt looks through the history for an operation.
func (s *Store) Receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	var receipt authority.Receipt
	_, err := s.Audit(ctx, nil, func(row authority.Row) error {
		if row.OperationID != operationID {
			return nil
		}
		receipt = authority.Receipt{Cursor: row.Cursor, Revision: row.Revision, Receipts: slices.Clone(row.Receipts)}
		return errFound
	})
	switch {
	case errors.Is(err, errFound):
		return receipt, nil
	case err == nil:
		err = s.newError("receipt", authority.ClassMissing, authority.ReasonNone, "no such operation", nil)
	}
	return receipt, err
}

// Scan audits the whole history and returns one page of it.
func (s *Store) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	speaker := authority.Speaker{Kind: authority.KindLegacy, Goal: s.options.GoalID}
	if err := authority.CheckLimit(limit); err != nil {
		return authority.Page{}, speaker.Answer("scan", err, authority.Error{})
	}
	var rows []authority.Transaction
	lineage, err := s.Audit(ctx, nil, func(row authority.Row) error {
		if row.Cursor <= after || len(rows) == limit {
			return nil
		}
		tx := row.Transaction
		tx.Events, tx.Projection, tx.Receipts = slices.Clone(tx.Events), slices.Clone(tx.Projection), slices.Clone(tx.Receipts)
		rows = append(rows, tx)
		return nil
	})
	if err != nil {
		return authority.Page{}, err
	}
	b, err := authority.BoundsOf(after, limit, lineage.End.Cursor)
	return b.Page(rows), speaker.Answer("scan", err, authority.Error{})
}

// Commit always fails, because only LoopX's commands write the Markdown files.
func (s *Store) Commit(ctx context.Context, request authority.CommitRequest) (authority.Applied, error) {
	return authority.Applied{}, s.CheckCommit(ctx, request)
}

// CheckCommit always fails, like Commit.
func (s *Store) CheckCommit(context.Context, authority.CommitRequest) error {
	return s.newError("commit", authority.ClassUnavailable, authority.ReasonWriteUnavailable, "the Markdown files take no commit", nil)
}

// View audits the history and returns a view of it. The view is stable because a Store reads the files only once.
func (s *Store) View(ctx context.Context) (authority.View, error) {
	lineage, err := s.Audit(ctx, nil, nil)
	if err != nil {
		return nil, err
	}
	return view{s, lineage}, nil
}

type view struct {
	*Store
	lineage authority.Lineage
}

// Lineage returns the result of the view's audit.
func (v view) Lineage() authority.Lineage { return v.lineage }

// Operations returns every operation id in cursor order.
func (v view) Operations(ctx context.Context) (ids []string, err error) {
	_, err = v.Audit(ctx, nil, func(row authority.Row) error {
		ids = append(ids, row.OperationID)
		return nil
	})
	return ids, err
}

// Close does nothing; the view shares the store's files, and the store stays open.
func (v view) Close() error { return nil }
