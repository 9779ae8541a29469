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
	return s.wrapError("salvage", s.runner.withRolledBackTx(ctx, streamingTx, func(in *session) error {
		in.options.singleFlush = true
		a.seal = initialSeal(in.tenant, in.goal)
		in.queueQueryWithVisitor(func(values [][]byte) error {
			l := &auditRow{}
			if err := l.scan(values); err != nil {
				return err
			}
			if l.cursor != joint {
				a.Lineage.Identity = in.identity
				return a.verifyRow(l)
			}
			if l.operation != operation && l.seal.operation != operation {
				return l.defectError("authority_commits.operation_id", "the known history ends with another commit")
			}
			a.seal = append(a.seal[:0], l.seal.seal...)
			return nil
		}, auditRowQuery, in.tenant, in.goal, joint)
		return in.flush(ctx)
	}), defaultReadError)
}
