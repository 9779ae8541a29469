package pgstore

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Salvage passes to visit the rows that follow a known history, without verifying the database's own rows
// up to that point. It checks each row against its seal, and stops with an error at the first that fails.
func (s *Store) Salvage(ctx context.Context, known authority.Auditor, visit func(authority.Row) error) error {
	a := &audit{}
	var operation string
	lineage, err := known.Audit(ctx, nil, func(row authority.Row) error {
		a.states.newest, operation = append(a.states.newest[:0], row.Projection...), row.OperationID
		return nil
	})
	if err == nil {
		a.Trail, err = authority.NewTrail(&lineage.End, visit)
	}
	if err != nil {
		return err
	}
	joint := int64(lineage.End.Cursor)
	a.states.cursor = joint
	// With one row a page, a row that the server cannot read costs none of those before it.
	query := pagedQuery{selectFrom: auditRowQuery, after: joint - 1, limit: unlimited, rowsPerPage: 1}
	return s.wrapError("salvage", s.runner.withRolledBackTx(ctx, streamingTx, func(in *session) error {
		a.seal = initialSeal(in.tenant, in.goal)
		return in.readAuditRows(ctx, query, func(page []auditRow) error {
			if len(page) == 0 {
				return nil
			}
			l := &page[0]
			if l.cursor != joint {
				a.Lineage.Identity = in.identity
				return a.verifyRow(l)
			}
			if l.operation != operation && l.seal.operation != operation {
				return l.defectError("authority_commits.operation_id", "the known history ends with another commit")
			}
			a.seal = append(a.seal[:0], l.seal.seal...)
			return nil
		})
	}), defaultReadError)
}

// ReadUnverified returns the operation id, events and receipts that are stored at a cursor, without checking any
// digest. They serve to explain damage, and must not be trusted.
func (s *Store) ReadUnverified(ctx context.Context, cursor authority.Cursor) (t authority.Transaction, err error) {
	err = s.runner.withRolledBackTx(ctx, streamingTx, func(in *session) error {
		in.options.singleFlush = true
		in.queueQueryWithVisitor(func(values [][]byte) (err error) {
			var r commitRow
			if err := r.scan(values); err != nil {
				return err
			}
			t.Cursor, t.OperationID = cursor, r.operation
			if t.Events, err = canonicalList("events", "authority_events.event", r.events); err != nil {
				return err
			}
			t.Receipts, err = canonicalList("receipts", "authority_receipts.receipt", r.receipts)
			return err
		}, "SELECT "+commitColumns+` FROM loopx_control_plane.authority_commits AS c
			WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.cursor = $3`, in.tenant, in.goal, int64(cursor))
		return in.flush(ctx)
	})
	if err == nil && t.Cursor == 0 {
		err = authority.Missing()
	}
	return t, s.wrapError("scan", err, defaultReadError)
}
