package cutover

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// isPromotionSuperseded reports whether another program's selector, or another store, has taken the place of a target
// that an interrupted run published. A source without new commits does not supersede a target that is still there.
func (d direction) isPromotionSuperseded(ctx context.Context) (bool, error) {
	m := d.run.m
	g := d.run.g
	if !records.PromotionAwaitsVerification(m) {
		return false, nil
	}
	if selector := fence.ReadSelector(g.Place); !observe.IsSelectorLostOrReverted(selector, m) {
		return !selectorNamesTarget(selector, m), nil
	}
	now, err := g.Observe(ctx)
	if v := now.Authority(); err != nil || v.Blocked || v.Kind == m.Target.Kind {
		return false, err
	}
	target := g.LocateStore(ctx, m, storeops.Target)
	if observe.IsTransient(target.Err) {
		return false, target.Err
	}
	if d.from.Traits().IsMarkdown || !slices.Contains(target.At, storeops.DefaultLocation) || target.End.Cursor == 0 {
		return true, nil
	}
	source, err := g.Stores.Glance(ctx, g.Live(m.Source, driver.AccessReadOnly))
	return source.End.Cursor > m.Source.Cursor, err
}

// findUnrecordedPublication reports whether an interrupted move has published its new store, although neither the
// manifest nor the selector says so. If that store cannot be asked, and may have been published, the error is an
// unknownPublicationError.
func (f *Flow) findUnrecordedPublication(ctx context.Context, m *manifest.Manifest) (bool, error) {
	if m.Phase != manifest.PhaseVerified && m.Phase != manifest.PhaseExported {
		return false, nil
	}
	if m.Intent == nil || isFrozenByMigration(fence.ReadSelector(f.Place), m) {
		return false, nil
	}
	record, seen, err := f.env().Observe(ctx)
	if err != nil {
		return false, err
	}
	isPublished, isKnown := states.Locate(record, seen).HasUnrecordedPublication()
	if isKnown {
		return isPublished, nil
	}
	return false, unknownPublicationError{cmp.Or(seen.B.Err, seen.A.Err)}
}

// unknownPublicationError wraps the reason why a store that may have been published cannot be asked.
type unknownPublicationError struct{ error }

func (e unknownPublicationError) Unwrap() error { return e.error }

// selectorNamesThirdStore reports whether another program has selected a store since the freeze.
func (d direction) selectorNamesThirdStore(v fence.SelectorView) bool {
	m := d.run.m
	return m.Fence != nil && v.State == fence.SelectorSelection &&
		!selectorNamesTarget(v, m) && !observe.IsOriginalSelector(v, m) && !d.selectorNamesOldStore(v)
}

// checkNoThirdStoreIsLive refuses to resume steps that would replace the selector of a third store in which agents
// work. An abort then closes the manifest. Commands that cannot be aborted are exempt.
func (r *run) checkNoThirdStoreIsLive(ctx context.Context, seen observe.State) error {
	cannotBeAborted := records.PromotionAwaitsVerification(r.m) || intentGivesUpTarget(r.m)
	if r.request.Command == request.CommandAbort || cannotBeAborted {
		return nil
	}
	isLive := !seen.Verdict.Blocked && seen.Verdict.Identity != r.m.Source.Identity
	if selector := r.readSelector(ctx); isLive && r.direction().selectorNamesThirdStore(selector) {
		return selectorChangedError(selector)
	}
	return nil
}

// isFrozenByFinishedMove reports whether the frozen selector of a migration or rollback was put back after its end.
func isFrozenByFinishedMove(v fence.SelectorView, m *manifest.Manifest) bool {
	if m == nil || m.Intent != nil || !isFrozenByMigration(v, m) {
		return false
	}
	isPromoted := manifest.IsPromotionFinished(m) && m.Rollback == nil
	return m.Phase == manifest.PhaseRolledBack || isPromoted && !fenceid.IsRollback(v.Frozen.FenceID)
}
