package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/engine/headchange"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
)

// ChangeHead previews or executes upgrade-head or rebind on the authority. It commits the change and its
// receipt in one transaction, and builds the result from that receipt. After a crash, a retry finds the
// receipt by its operation id.
func (f *Flow) ChangeHead(ctx context.Context, r request.Request) (Result, error) {
	return f.Once(ctx, r, Action{
		Plan: func(ctx context.Context) (Plan, error) {
			p, _, err := f.planHeadChange(ctx, r)
			return p, err
		},
		Found: func(ctx context.Context, op Operation) (*Result, error) {
			return foundResult(headchange.Find(ctx, f.env(), headchange.OperationID(op.Command, op.Fingerprint)))
		},
		Do: func(ctx context.Context, op Operation) (Result, error) {
			replan := func() (headchange.Change, error) {
				p, c, err := f.planHeadChange(ctx, r)
				if err != nil {
					return c, err
				}
				return c, CheckSamePlan(p, r)
			}
			facts, err := headchange.Apply(ctx, f.env(), headchange.OperationID(op.Command, op.Fingerprint), replan)
			return Result{Facts: facts}, err
		},
	})
}

func (f *Flow) planHeadChange(ctx context.Context, r request.Request) (p Plan, c headchange.Change, err error) {
	seen, err := f.ReadState(ctx)
	if err != nil {
		return p, c, err
	}
	if err := CheckFinished(seen.Snapshot.Manifest); err != nil {
		return p, c, err
	}
	c, err = headchange.Plan(ctx, f.env(), seen, r)
	p = f.newBarePlan(r)
	p.Phase = seen.Snapshot.Phase()
	p.MigrationID = c.MigrationID
	p.Manifest = c.Manifest
	p.Effects = c.Effects
	p.Source = newPlanSide(c.Store)
	p.Source.Logical = c.Store.LogicalDigest
	p.Source.Place = request.Target{Path: f.Place.Root()}.LocationDigest()
	return p, c, err
}
