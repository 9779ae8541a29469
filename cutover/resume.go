package cutover

import (
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// Resume previews or executes the end of the command that died. It is finished under its own
// operation id, so that its caller gets its outcome.
func (f *Flow) Resume(ctx context.Context, r Request) (Result, error) {
	r.Command = CommandResume
	if err := f.reconciled(ctx, r); err != nil {
		return f.answered(ctx, r, err)
	}
	result, err := f.Once(ctx, r, Deed{
		Plan: func(ctx context.Context) (Plan, error) { return f.planResume(ctx, r) },
		Do:   func(ctx context.Context, _ Operation) (Result, error) { return f.resume(ctx, r) },
	})
	return f.withLoopX(ctx, r, result, err)
}

// planResume says which command died and that it would be finished. Where none did, what was
// lost beside the record is mended.
func (f *Flow) planResume(ctx context.Context, r Request) (Plan, error) {
	now, err := f.Look(ctx)
	if err != nil {
		return Plan{}, err
	}
	if err := f.Recordless(now.Snapshot.Manifest); err != nil {
		return Plan{}, err
	}
	m, p := now.Snapshot.Manifest, asked{f, now, r}.newPlan()
	if m != nil && m.Intent != nil {
		p.Effects = []string{"finish " + m.Intent.Command + ", begun by operation " + m.Intent.OperationID}
		return p, f.filesKnown(now, r)
	}
	here, err := f.locate(ctx)
	if err != nil {
		return Plan{}, err
	}
	mend := here.Mends()
	if mend == position.MendNothing {
		return Plan{}, nothingToResume()
	}
	p.Effects = []string{string(mend)}
	return p, f.filesKnown(now, r)
}

func (f *Flow) resume(ctx context.Context, r Request) (Result, error) {
	snap, err := f.Folder.Load()
	if err != nil {
		return Result{}, err
	}
	if snap.Manifest == nil { // only a leftover fence is repaired without a manifest
		here, err := f.locate(ctx)
		if err != nil {
			return Result{}, err
		}
		if here.Mends() != position.MendFence {
			return Result{}, nothingToResume()
		}
		snap.Manifest = &manifest.Manifest{Source: here.Leading()}
	}
	if snap.Manifest.Intent == nil {
		w := f.walk(snap, r)
		err := errors.Join(w.mend(ctx), w.unlock())
		return Result{MigrationID: w.m.MigrationID, Phase: w.m.Phase, Facts: w.facts}, err
	}
	intent := *snap.Manifest.Intent
	dead := Request{Command: intent.Command, OperationID: intent.OperationID, Execute: true, PlanDigest: "sha256:" + intent.PlanDigest.String(),
		Parity: parityOf(intent.Parity), MaxStall: time.Duration(intent.MaxStallMillis) * time.Millisecond}
	id := manifest.Command{Kind: intent.Command, OperationID: intent.OperationID, Principal: intent.Principal, GoalID: f.Place.GoalID()}
	return Operation{f, id, intent.Fingerprint}.execute(ctx, commands()[intent.Command], dead)
}
