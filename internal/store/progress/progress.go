// Package progress lets whatever reads a history report how far it has come. The receiver travels in the context,
// because the methods that verify a whole history, such as View and Load, have no parameter for it.
package progress

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
)

// A report follows so many commits or so many bytes of states, whichever comes first.
const (
	reportEveryRows  = 256
	reportEveryBytes = 16 << 20
)

// StepDone is the activity of the event that follows each step of a move.
const StepDone = "step"

type receiverKey struct{}

// With returns a context whose reads are reported to receive, in place of any earlier receiver.
func With(ctx context.Context, receive func(authority.Cursor)) context.Context {
	return context.WithValue(ctx, receiverKey{}, receive)
}

// Visitor returns a visitor for one audit. It reports to the receiver of ctx, if there is one, and then calls visit,
// which may be nil.
func Visitor(ctx context.Context, visit func(authority.Row) error) func(authority.Row) error {
	receive, isWatched := ctx.Value(receiverKey{}).(func(authority.Cursor))
	if !isWatched {
		return visit
	}
	unreported := 0
	return func(row authority.Row) error {
		unreported += len(row.Projection)
		if row.Cursor%reportEveryRows == 0 || unreported >= reportEveryBytes {
			unreported = 0
			receive(row.Cursor)
		}
		if visit == nil {
			return nil
		}
		return visit(row)
	}
}
