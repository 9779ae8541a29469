package storeops

import (
	"context"
	"errors"
	"iter"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// appendCommitsToDatabase appends commits to the database that a rollback is rebuilding. The database
// assigns its own revisions to them. Copying continues where an interrupted run stopped.
func (g *Goal) appendCommitsToDatabase(ctx context.Context, to driver.Ref, request CopyRequest) (err error) {
	candidate, err := g.Stores.Candidate(ctx, to)
	if err != nil {
		return err
	}
	defer Closing(candidate, &err)
	at, _, err := candidate.Head(ctx)
	if err != nil {
		return err
	}
	for tx, err := range g.readVerifiedCommits(ctx, request, at) {
		if err != nil {
			return err
		}
		if err := candidate.Append(ctx, authority.Row{Transaction: tx, StateDigest: authority.DigestOf(tx.Projection)}); err != nil {
			return err
		}
		at = tx.Cursor
	}
	if err := candidate.Seal(ctx); err != nil {
		return err
	}
	return checkEndCursor(at, request.Through)
}

func checkEndCursor(got, end authority.Cursor) error {
	if got == end {
		return nil
	}
	return failure.Refuse(failure.KindUnproved, "export_short", "the source ends at cursor %s, the target at %s", got, end)
}

// readVerifiedCommits yields the commits of rows.From that follow the given cursor, up to
// rows.Through, and verifies them as it reads. Reading starts at the nearest position that was
// verified before.
func (g *Goal) readVerifiedCommits(ctx context.Context, request CopyRequest,
	after authority.Cursor) iter.Seq2[authority.Transaction, error] {
	var from *authority.Bookmark
	for _, b := range request.Proved {
		if b.Cursor > 0 && b.Cursor <= after && (from == nil || b.Cursor > from.Cursor) {
			from = &b
		}
	}
	return func(yield func(authority.Transaction, error) bool) {
		err := g.With(ctx, request.From, func(store authority.History) error {
			_, err := g.AuditAgain(ctx, store, from, func(row authority.Row) error {
				if row.Cursor > request.Through || row.Cursor > after && !yield(row.Transaction, nil) {
					return errStop
				}
				return nil
			})
			return err
		})
		if err != nil && !errors.Is(err, errStop) {
			yield(authority.Transaction{}, err)
		}
	}
}

var errStop = errors.New("enough rows")
