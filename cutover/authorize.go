package cutover

import (
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/side"
)

// authorize refuses a principal that holds no grant now.
func (f *Flow) authorize() error { return side.Authorize(f.Goal(), f.Principal) }

// handleDenial answers a principal that may not run a command. The refusal of an operation id
// that was never seen is stored, once; for one that is known not a byte is written, and
// nothing of what is stored under it is said.
func (op Operation) handleDenial(ctx context.Context, err error) error {
	refusal := hold.AsRefusal(err)
	if refusal.Reason != hold.Denied {
		return err // whether there is a grant could not be found out
	}
	if stored, err := op.f.Folder.Outcome(op.Command); err != nil || stored != nil {
		return refusal
	}
	unlock, err := op.f.takeOperatorLock(ctx, op.Kind)
	if err == nil {
		err = errors.Join(op.storeRefusal(ctx, refusal), unlock())
	}
	if err != nil && refusal.Err == nil {
		refusal.Err = fmt.Errorf("the refusal itself could not be stored: %w", err)
	}
	return refusal
}

// Permitted refuses an executed command that works beside a migration, an export or a copy
// for one, to a principal without a grant on the Goal, and repeats a refusal that is stored
// under its operation id. What such a command makes is named after its content and its
// operation, so that the thing itself is its outcome and none is stored here.
func (f *Flow) Permitted(ctx context.Context, r Request) error {
	if !r.Execute {
		return f.authorize()
	}
	op, err := f.newOperation(r)
	if err != nil {
		return err
	}
	if err := f.authorize(); err != nil {
		return op.handleDenial(ctx, err)
	}
	_, _, err = op.replayOutcome(ctx)
	return err
}
