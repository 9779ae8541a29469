package cutover

import (
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/internal/engine/grants"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
)

// authorize refuses the Flow's user unless that user currently has a grant to change the Goal.
func (f *Flow) authorize() error { return storeops.Authorize(f.Goal(), f.Principal) }

// refuseWithoutGrant returns the refusal for a user without a grant. If no outcome is stored under the
// operation id, it stores the refusal as the outcome. Otherwise it writes nothing, and does not reveal the
// stored outcome.
func (op Operation) refuseWithoutGrant(ctx context.Context, err error) error {
	refusal := failure.AsRefusal(err)
	if refusal.Reason != hold.Denied {
		return err // a failure to read the grants is not stored as a denial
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

// Permitted checks that the user has a grant. It is for commands that store no outcome when they succeed,
// such as an export or a standalone copy; the file or store that they create shows their success instead. A
// refusal can still be stored. If r is an execution whose operation id has a stored refusal, Permitted
// returns that refusal again.
func (f *Flow) Permitted(ctx context.Context, r request.Request) error {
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

// Grants reads who holds a grant and changes nothing.
func (f *Flow) Grants() (grants.List, error) { return grants.Read(f.env()) }

// ChangeGrants previews or executes grant or revoke. Any holder of a grant may run both, since a
// holder may run every other command too. The grant of the runtime root's owner cannot be revoked.
// The only effect is one atomic replacement of grants.json.
func (f *Flow) ChangeGrants(ctx context.Context, r request.Request) (Result, error) {
	return f.Once(ctx, r, Action{
		Plan: func(context.Context) (Plan, error) {
			p := f.newBarePlan(r)
			p.Principal = r.Principal
			p.Source.Place = request.Target{Path: f.Place.Root()}.LocationDigest() // another project may have a Goal with this id
			var err error
			p.Grants, p.Effects, err = grants.Plan(f.env(), r)
			return p, err
		},
		Found: func(_ context.Context, op Operation) (*Result, error) {
			return foundResult(grants.Find(f.env(), r, op.Fingerprint))
		},
		Do: func(_ context.Context, op Operation) (Result, error) {
			facts, err := grants.Apply(f.env(), r, op.Fingerprint)
			return Result{Facts: facts}, err
		},
	})
}
