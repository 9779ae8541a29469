package cutover

import (
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/side"
)

// authorize refuses the Flow's user unless that user currently has a grant to change the Goal.
func (f *Flow) authorize() error { return side.Authorize(f.Goal(), f.Principal) }

// refuseWithoutGrant returns the refusal for a user without a grant. If the operation id is new, it
// stores the refusal as the outcome. If the id is known, it writes nothing and reveals nothing of
// the stored outcome.
func (op Operation) refuseWithoutGrant(ctx context.Context, err error) error {
	refusal := hold.AsRefusal(err)
	if refusal.Reason != hold.Denied {
		return err // the grants could not be read, which is no denial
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

// Permitted checks the grant for a command that stores no outcome when it succeeds, such as an
// export or a standalone copy. For an execution, it also repeats a refusal that is stored under the
// operation id. The file or store that such a command creates serves as its outcome.
func (f *Flow) Permitted(ctx context.Context, r Request) error {
	if !r.Execute {
		return f.authorize()
	}
	op, err := f.newOperation(r)
	if err != nil {
		return err
	}
	if err := f.authorize(); err != nil {
		return op.refuseWithoutGrant(ctx, err)
	}
	_, _, err = op.replayOutcome(ctx)
	return err
}
