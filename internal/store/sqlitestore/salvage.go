package sqlitestore

import (
	"context"
	"math"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Salvage passes to visit the rows of a damaged database that follow a known history, without reading the earlier
// rows. It applies each row to the previous state and checks its digests. It stops with an error at the first row
// that fails.
func (s *Store) Salvage(ctx context.Context, known authority.Auditor, visit func(authority.Row) error) error {
	var state []byte
	lineage, err := known.Audit(ctx, nil, func(row authority.Row) error {
		state = append(state[:0], row.Projection...)
		return nil
	})
	if err != nil {
		return err
	}
	var p replayer // declared outside the read, which may be retried, so that no row is visited twice
	if end := lineage.End; end.Cursor == 0 {
		err = p.reset(0, "", emptyState)
	} else {
		err = p.reset(uint64(end.Cursor), end.StateDigest.String(), state)
	}
	if err != nil {
		return err
	}
	return s.wrapError("salvage", s.withReadTransaction(ctx, func(in *session) error {
		if in == nil {
			return authority.Missing()
		}
		if err := in.checkMetadata(); err != nil {
			return err
		}
		p.identity = in.identity
		return in.eachRecord(ctx, p.cursor+1, math.MaxInt64, func(r record) error {
			if err := p.verifyNext(r); err != nil {
				return err
			}
			row := authority.Row{StateDigest: authority.DigestOf(p.state), Transaction: in.transaction(r, p.state)}
			if err := visit(row); err != nil {
				return &authority.VisitError{Err: err}
			}
			return nil
		})
	}), readFailure)
}

// ReadUnverified returns the operation id, events and receipts that are stored at a cursor, without checking any
// digest. They serve to explain damage, and must not be trusted.
func (s *Store) ReadUnverified(ctx context.Context, cursor authority.Cursor) (t authority.Transaction, err error) {
	err = s.withReadTransaction(ctx, func(in *session) error {
		if in == nil {
			return nil
		}
		return in.eachRecord(ctx, uint64(cursor), uint64(cursor), func(r record) error {
			t = authority.Transaction{Cursor: cursor, OperationID: r.operationID, Events: r.events, Receipts: r.receipts}
			return nil
		})
	})
	if err == nil && t.Cursor == 0 {
		err = authority.Missing()
	}
	return t, s.wrapError("scan", err, readFailure)
}
