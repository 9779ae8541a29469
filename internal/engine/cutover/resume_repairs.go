package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// repairs maps each inconsistency that resume can repair to its repair. Each repair is safe to
// repeat.
var repairs = map[states.Fix]func(*run, context.Context) error{
	states.FixFence:     (*run).liftLeftoverFence,
	states.FixManifest:  (*run).closeOutdatedManifest,
	states.FixPromotion: (*run).recordMissedPromotion,
	states.FixFrozen:    (*run).undoUnrecordedFreeze,
	states.FixSelector:  (*run).republishSelector,
}

// repairEffects describe the repairs in a preview.
var repairEffects = map[states.Fix]string{
	states.FixFence:     "lift the fence that was left in the live store",
	states.FixManifest:  "close the manifest, which is older than the Goal's return to the source",
	states.FixPromotion: "verify both stores, and record in the manifest the promotion that the selector shows",
	states.FixFrozen:    "return the Goal to the store that had it before the freeze",
	states.FixSelector:  "publish the selector again, if its store has the commits that the manifest records",
}

// liftFenceFromAuthority lifts a loopx-migrate fence that remains in the selected store although no open migration or
// rollback needs it. Any other store keeps its fence. It needs no manifest.
func (f *Flow) liftFenceFromAuthority(ctx context.Context) (Result, error) {
	seen, err := f.ReadState(ctx)
	if err != nil {
		return Result{}, err
	}
	m, role := seen.Snapshot.Manifest, storeops.Target
	if m == nil || !selectorNamesTarget(seen.Observation.Selector, m) {
		// PostgreSQL changes a fence only for the Goal's owner.
		m, role = &manifest.Manifest{Source: seen.Authority(), Lead: seen.Snapshot.Ownership()}, storeops.Source
	}
	result := Result{Facts: map[string]string{"authority": string(seen.Verdict.Kind)}}
	store := f.Goal().Endpoint(m, role)
	found := f.Goal().LocateStore(ctx, m, role)
	if found.Err != nil || !fenceid.IsOurs(found.Fence) {
		return result, found.Err
	}
	if found.End.Cursor == 0 { // restore the rows that were set aside first: an empty store must not take writes
		if err := store.MoveBack(ctx); err != nil {
			return result, err
		}
	}
	return result, store.Unfence(ctx, found.Fence)
}

// repairInconsistency takes LoopX's locks, examines the Goal again under them, and runs the repair that
// it needs.
func (r *run) repairInconsistency(ctx context.Context) error {
	if err := r.takeLoopXLocks(ctx); err != nil {
		return err
	}
	current, err := r.f.env().ReadState(ctx)
	if err != nil {
		return err
	}
	if err := current.Refusal(r.request); err != nil {
		return err
	}
	do := repairs[current.NeededFix()]
	if do == nil {
		return nothingToResumeError()
	}
	return do(r, ctx)
}

func nothingToResumeError() error {
	return failure.Refuse(failure.KindRefused, "nothing_to_resume", "no command is waiting to be resumed")
}

// closeOutdatedManifest closes a manifest that was restored from a backup taken before a rollback
// or an abort. It verifies the source first.
func (r *run) closeOutdatedManifest(ctx context.Context) error {
	if err := r.verifyAgainstManifest(ctx, storeops.Source, r.m.Source); err != nil {
		return err
	}
	if r.m.Promotion == nil {
		r.m.Phase = manifest.PhaseAborted
		return r.saveManifest()
	}
	at := r.f.Now()
	r.m.Rollback = &manifest.Rollback{
		OperationID:    r.request.OperationID,
		FenceID:        r.direction().fenceID,
		FrozenAt:       at,
		RestoredAt:     at,
		RolledBackFrom: r.m.Target,
	}
	r.m.Phase = manifest.PhaseRolledBack
	r.m.Tripwires = nil
	return r.saveManifest()
}

// recordMissedPromotion updates an outdated manifest to the promotion that the selector shows, and
// verifies both stores.
func (r *run) recordMissedPromotion(ctx context.Context) error {
	if recorded, err := storeops.CompleteRestoredManifest(ctx, r.g, r.snap); !recorded {
		return err
	}
	r.addMissingFreezeToManifest(fence.ReadSelector(r.f.Place))
	if err := r.verifyAgainstManifest(ctx, storeops.Target, r.m.Target); err != nil {
		return err
	}
	if err := r.direction().recordPromotion(); err != nil {
		return err
	}
	if err := r.direction().verifyAndFinish(ctx); err != nil {
		return err
	}
	return r.saveManifest()
}

// undoUnrecordedFreeze makes the old store writable again after a freeze that an outdated manifest
// does not record.
func (r *run) undoUnrecordedFreeze(ctx context.Context) error {
	r.addMissingFreezeToManifest(fence.ReadSelector(r.f.Place))
	if err := r.undoSteps(ctx, storeops.Staged); err != nil {
		return err
	}
	r.recordUndo("record_outdated")
	return r.saveManifest()
}

// addMissingFreezeToManifest adds a freeze to a manifest that lacks it. It takes the details from the frozen
// selector, which says whether a migration or a rollback froze the Goal, and contains the previous selector.
// The time of the freeze is unknown, so the current time is recorded.
func (r *run) addMissingFreezeToManifest(v fence.SelectorView) {
	back := v.State == fence.SelectorFrozen && fenceid.IsRollback(v.Frozen.FenceID)
	switch at := r.f.Now(); {
	case back && r.m.Rollback == nil:
		if r.m.Promotion == nil {
			r.m.Promotion = &manifest.Promotion{OperationID: r.request.OperationID, PublishedAt: at}
		}
		r.m.Promotion.FullReread = true
		r.m.Phase = manifest.PhasePromoted
		r.m.Rollback = &manifest.Rollback{
			OperationID: r.request.OperationID,
			FenceID:     v.Frozen.FenceID,
			FrozenAt:    at,
			// This manifest never recorded the target's last commit.
			RolledBackFrom: r.m.Target,
		}
	case !back && r.m.Fence == nil:
		r.m.Fence = &manifest.Fence{ID: r.direction().fenceID, FrozenAt: at}
		if v.State == fence.SelectorFrozen {
			r.m.Selector = v.Frozen.Original
		}
		if writers, standing := fence.EngagedImport(r.f.Place); standing && r.direction().from.Traits().IsMarkdown {
			r.m.Fence.Import = &manifest.Import{OperationID: writers.OperationID, PlanDigest: writers.Plan}
		}
	}
}

// republishSelector writes a lost selector again, for the store that is the authority according to the
// manifest. It verifies that store first.
func (r *run) republishSelector(ctx context.Context) error {
	role, recorded := storeops.Source, r.m.Source
	if r.m.Phase == manifest.PhasePromoted {
		role, recorded = storeops.Target, r.m.Target
	}
	if err := r.g.Endpoint(r.m, role).MoveBack(ctx); err != nil {
		return err
	}
	if err := r.verifyAgainstManifest(ctx, role, recorded); err != nil {
		return err
	}
	if role == storeops.Target {
		return fence.Select(r.f.Place, selectorFor(r.m, r.m.Target))
	}
	source := r.g.Endpoint(r.m, storeops.Source)
	if err := fence.Restore(r.f.Place, r.m.Selector); err != nil || !source.Traits().IsMarkdown {
		return err
	}
	return source.Unfence(ctx, "") // the migration's writer fence may have been put back too
}

// verifyAgainstManifest verifies that the source or target, at its default location, contains the
// history that the manifest records for it.
func (r *run) verifyAgainstManifest(ctx context.Context, role storeops.Role, recorded manifest.Binding) error {
	inPlace, err := r.g.Endpoint(r.m, role).Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil || recorded.Cursor == 0 || r.g.Endpoint(r.m, role).Traits().IsMarkdown {
		return err
	}
	return r.g.VerifyContains(ctx, inPlace, recorded)
}

func (r *run) liftLeftoverFence(ctx context.Context) error {
	_, err := r.f.liftFenceFromAuthority(ctx)
	return err
}

// verifyFrozenSource finds the store that was the authority before the freeze, using only the frozen selector
// and not the manifest. It verifies that store at its default location, and refuses a store in PostgreSQL.
func (f *Flow) verifyFrozenSource(ctx context.Context) (*fence.Frozen, manifest.Binding, error) {
	g := f.Goal()
	o, err := g.Observe(ctx)
	if err != nil {
		return nil, manifest.Binding{}, err
	}
	source, _ := states.LoadedManifest{}.Stores(o)
	refusal := failure.Refuse(failure.KindRefused, "record_missing",
		"--without-record returns a frozen Goal to its store from before the freeze, and that store is not at its default location, or is in PostgreSQL").
		WithRemedy("restore the migration folder from a backup")
	if o.Selector.State != fence.SelectorFrozen || source.Kind == "" || source.Tenant != "" {
		return nil, source, refusal
	}
	if !g.Endpoint(&manifest.Manifest{Source: source}, storeops.Source).Traits().CanReadLive {
		return o.Selector.Frozen, source, nil
	}
	live := g.Live(manifest.Binding{Kind: source.Kind}, driver.AccessReadOnly)
	found, err := g.Verify(ctx, live, nil, authority.Bookmark{})
	isOtherStore := source.Identity != "" && found.Identity != source.Identity
	// A missing store verifies as an empty one, so an empty store is refused.
	if err == nil && (found.End.Cursor == 0 || isOtherStore) {
		err = refusal
	}
	return o.Selector.Frozen, source, err
}

// unfreezeWithoutManifest unfreezes a Goal whose manifest is missing or damaged. That is possible
// because a frozen selector contains the selector that it replaced.
func (f *Flow) unfreezeWithoutManifest(ctx context.Context) (authority.Kind, error) {
	frozen, source, err := f.verifyFrozenSource(ctx)
	if err != nil {
		return "", err
	}
	if err := fence.Restore(f.Place, frozen.Original); err != nil {
		return "", err
	}
	store := f.Goal().Endpoint(&manifest.Manifest{Source: manifest.Binding{Kind: source.Kind}}, storeops.Source)
	if writers, standing := fence.EngagedImport(f.Place); standing && store.Traits().IsMarkdown {
		return source.Kind, writers.Lift(f.Place)
	}
	return source.Kind, store.Unfence(ctx, frozen.FenceID)
}

// planAbortWithoutManifest handles the two kinds of abort that use no manifest: abort --without-record, and
// an abort that only lifts a leftover fence from the authority. It returns the command to pass to
// [Flow.Once], or nil for any other request.
func (f *Flow) planAbortWithoutManifest(ctx context.Context, r request.Request) (*Action, error) {
	if r.Command != request.CommandAbort {
		return nil, nil
	}
	p, err := f.env().ReadState(ctx)
	if err != nil {
		return nil, err
	}
	plan := f.newBarePlan(r)
	// Only the path tells two Goals with one id apart.
	plan.Source.Place = request.Target{Path: f.Place.Root()}.LocationDigest()
	d := &Action{Plan: func(context.Context) (Plan, error) { return plan, nil }}
	switch {
	case r.WithoutRecord:
		plan.Effects = []string{
			"verify the store that took writes before the freeze",
			"restore the selector from before the freeze",
			"lift the migration's fence from that store",
			"no other store is changed, and the manifest is not recovered",
		}
		d.Plan = func(ctx context.Context) (Plan, error) {
			_, _, err := f.verifyFrozenSource(ctx)
			return plan, err
		}
		d.Do = func(ctx context.Context, _ Operation) (Result, error) {
			kind, err := f.unfreezeWithoutManifest(ctx)
			return Result{Facts: map[string]string{"authority": string(kind)}}, err
		}
	case p.NeededFix() == states.FixFence:
		plan.Effects = []string{"lift the fence that was left in the " + string(p.AuthorityBinding().Kind) + " store"}
		d.Do = func(ctx context.Context, _ Operation) (Result, error) { return f.liftFenceFromAuthority(ctx) }
	default:
		return nil, nil
	}
	return d, nil
}
