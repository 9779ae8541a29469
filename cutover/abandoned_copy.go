package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// An undo that cannot reach its copy leaves it at the target's location (setNewStoreAside). The next
// attempt finishes that clean-up, if a manifest proves that the copy was never published.

// findAbandonedCopy returns the manifest whose unpublished copy occupies the default location of
// target, or nil. current may be nil.
func (f *Flow) findAbandonedCopy(ctx context.Context, currentManifest *manifest.Manifest, target manifest.Binding) *manifest.Manifest {
	earlier := []*manifest.Manifest{currentManifest}
	closed, _ := f.Folder.Closed() // a copy that no readable manifest accounts for stays a hold
	for _, id := range closed {
		if snap, err := f.Folder.LoadClosed(id); err == nil {
			earlier = append(earlier, snap.Manifest)
		}
	}
	for _, m := range earlier {
		if mayHaveAbandonedCopy(m) && m.Target.Kind == target.Kind && m.Target.Tenant == target.Tenant && f.isUnpublishedCopyOf(ctx, m) {
			return m
		}
	}
	return nil
}

func mayHaveAbandonedCopy(m *manifest.Manifest) bool {
	if m == nil || m.Promotion != nil || m.Target.Elsewhere {
		return false
	}
	left := slices.ContainsFunc(m.Incidents, func(i manifest.Incident) bool { return i.Code == "candidate_left_behind" })
	return m.Phase == manifest.PhaseAborted && (left || m.Target.Tenant != "") || m.Phase == manifest.PhasePlanned && left
}

// isUnpublishedCopyOf reports whether the store at the default location of m's target is the copy
// that m made, and has taken no commit of its own.
func (f *Flow) isUnpublishedCopyOf(ctx context.Context, m *manifest.Manifest) bool {
	g := f.Goal()
	inPlace := g.Live(m.Target, side.AccessUntouched)
	if inPlace.Tenant == "" {
		return m.Target.Cursor != 0 && g.EndsAsBound(ctx, inPlace, m.Target) == nil
	}
	root, _, _ := f.Folder.Root() // without an id, this root owns nothing
	now, err := g.Stores.Glance(ctx, inPlace)
	return err == nil && now.Identity == m.Target.Identity && now.Candidate == "loopx-migrate:"+m.MigrationID && now.Lead == root.ID
}

// setAbandonedCopyAside clears the target's location of a copy that an earlier attempt left there.
// It runs before the freeze.
func (r *run) setAbandonedCopyAside(ctx context.Context) error {
	if r.m.Phase != manifest.PhasePlanned || r.m.Fence != nil || r.m.Target.Elsewhere {
		return nil
	}
	if mayHaveAbandonedCopy(r.m) {
		d, to := r.direction(), side.Staged
		if d.from.Traits().Files { // a copy of Markdown files cannot be continued
			to, r.m.Copied = side.Discarded, nil
		}
		return d.to.Leave(ctx, to)
	}
	old := r.f.findAbandonedCopy(ctx, nil, r.m.Target)
	if old == nil {
		return nil
	}
	old.Intent = r.m.Intent // the server's log names the running command
	r.facts["abandoned_copy"] = old.MigrationID
	return r.g.Store(old, side.Target).Leave(ctx, side.Quarantine)
}
