package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/records"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Between an interruption and its resume, the selector may be lost, or replaced by LoopX's own migration. It then
// no longer shows how far the steps have come.

// isSelectorLost reports whether the selector is missing or unreadable.
func isSelectorLost(v fence.SelectorView) bool {
	return v.State != fence.SelectorSelection && v.State != fence.SelectorFrozen
}

// isPromotionSuperseded reports whether another program's selector, or another store, has taken the place of a target
// that an interrupted run published.
func (d direction) isPromotionSuperseded(ctx context.Context) (bool, error) {
	m := d.run.m
	if !records.PromotionAwaitsVerification(m) {
		return false, nil
	}
	if selector := fence.ReadSelector(d.run.f.Place); !isSelectorLost(selector) {
		return !selectorNamesTarget(selector, m), nil
	}
	now, err := d.run.g.Observe(ctx)
	if err != nil {
		return false, err
	}
	v := now.Authority()
	return !v.Blocked && v.Kind != m.Target.Kind, nil
}

// hasUnrecordedPromotion reports whether the target has taken commits although neither the manifest nor the selector
// shows its publication. That happens if a run is killed within step 10, and the selector is then lost.
func (f *Flow) hasUnrecordedPromotion(ctx context.Context, m *manifest.Manifest) bool {
	if m.Phase != manifest.PhaseVerified || !isSelectorLost(fence.ReadSelector(f.Place)) {
		return false
	}
	now, err := f.Goal().Observe(ctx)
	if v := now.Authority(); err == nil && !v.Blocked && v.Kind == m.Source.Kind {
		return false // an undo has removed the selector
	}
	return hasCommitsAfter(f.Goal().Stands(ctx, m, side.Target), m.Target.Cursor)
}

// hasUnrecordedRollback is hasUnrecordedPromotion for the source that a rollback has published.
func (f *Flow) hasUnrecordedRollback(ctx context.Context, m *manifest.Manifest) bool {
	if m.Phase != manifest.PhaseExported || !isSelectorLost(fence.ReadSelector(f.Place)) {
		return false
	}
	return hasCommitsAfter(f.Goal().Stands(ctx, m, side.Source), m.Rollback.RolledBackFrom.Cursor)
}

func hasCommitsAfter(store side.Stand, cursor authority.Cursor) bool {
	return slices.Contains(store.At, side.OwnPlace) && store.End.Cursor > cursor
}

// selectorNamesThirdStore reports whether another program has selected a store since the freeze.
func (d direction) selectorNamesThirdStore(v fence.SelectorView) bool {
	m := d.run.m
	return m.Fence != nil && v.State == fence.SelectorSelection &&
		!selectorNamesTarget(v, m) && !isOriginalSelector(v, m) && !d.selectorNamesOldStore(v)
}

// checkNoThirdStoreIsLive refuses to resume steps that would replace the selector of a third store in which agents
// work. An abort then closes the manifest. Commands that cannot be aborted are exempt.
func (r *run) checkNoThirdStoreIsLive(seen Seen) error {
	cannotBeAborted := records.PromotionAwaitsVerification(r.m) || intentAcceptsHold(r.m, hold.TargetRewound)
	if r.request.Command == CommandAbort || cannotBeAborted {
		return nil
	}
	isLive := !seen.Verdict.Blocked && seen.Verdict.Identity != r.m.Source.Identity
	if selector := seen.Observation.Selector; isLive && r.direction().selectorNamesThirdStore(selector) {
		return selectorChangedError(selector)
	}
	return nil
}
