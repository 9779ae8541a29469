package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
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

// isSelectorLostOrReverted also counts the selector from before the migration, which a backup may bring back.
func isSelectorLostOrReverted(v fence.SelectorView, m *manifest.Manifest) bool {
	return isSelectorLost(v) || isOriginalSelector(v, m)
}

// isPromotionSuperseded reports whether another program's selector, or another store, has taken the place of a target
// that an interrupted run published. A source without new commits does not supersede a target that is still there.
func (d direction) isPromotionSuperseded(ctx context.Context) (bool, error) {
	m := d.run.m
	g := d.run.g
	if !records.PromotionAwaitsVerification(m) {
		return false, nil
	}
	if selector := fence.ReadSelector(g.Place); !isSelectorLostOrReverted(selector, m) {
		return !selectorNamesTarget(selector, m), nil
	}
	now, err := g.Observe(ctx)
	if v := now.Authority(); err != nil || v.Blocked || v.Kind == m.Target.Kind {
		return false, err
	}
	target := g.Stands(ctx, m, side.Target)
	if isTransient(target.Err) {
		return false, target.Err
	}
	if d.from.Traits().Files || !hasCommitsAfter(target, 0) {
		return true, nil
	}
	source, err := g.Stores.Glance(ctx, g.Live(m.Source, side.AccessUntouched))
	return source.End.Cursor > m.Source.Cursor, err
}

// hasUnrecordedPromotion reports whether the target has taken commits although neither the manifest nor the selector
// shows its publication. That happens if a run is killed within step 10, and the selector is then lost or reverted.
func (f *Flow) hasUnrecordedPromotion(ctx context.Context, m *manifest.Manifest) bool {
	if m.Phase != manifest.PhaseVerified || !isSelectorLostOrReverted(fence.ReadSelector(f.Place), m) {
		return false
	}
	g := f.Goal()
	if !g.Store(m, side.Source).Traits().Fixed { // a source in a server stays in place when it is retired
		now, err := g.Observe(ctx)
		if v := now.Authority(); err == nil && !v.Blocked && v.Kind == m.Source.Kind {
			return false // an undo has put the source back
		}
	}
	return hasCommitsAfter(g.Stands(ctx, m, side.Target), m.Target.Cursor)
}

// hasUnrecordedRollback is hasUnrecordedPromotion for the source that a rollback has published.
func (f *Flow) hasUnrecordedRollback(ctx context.Context, m *manifest.Manifest) bool {
	if m.Phase != manifest.PhaseExported || !isSelectorLost(fence.ReadSelector(f.Place)) {
		return false
	}
	return hasCommitsAfter(f.Goal().Stands(ctx, m, side.Source), m.Rollback.RolledBackFrom.Cursor)
}

// hasCommitsAfter reports whether a store is at its default location and is known to end after the cursor.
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
	cannotBeAborted := records.PromotionAwaitsVerification(r.m) || intentGivesUpTarget(r.m)
	if r.request.Command == CommandAbort || cannotBeAborted {
		return nil
	}
	isLive := !seen.Verdict.Blocked && seen.Verdict.Identity != r.m.Source.Identity
	if selector := seen.Observation.Selector; isLive && r.direction().selectorNamesThirdStore(selector) {
		return selectorChangedError(selector)
	}
	return nil
}
