package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// If an undo cannot reach the copy that its migration made, it leaves the copy at the target's location (see
// setNewStoreAside). The next attempt removes that copy, provided that a manifest shows that it was never
// published.

// findAbandonedCopy looks for an unpublished copy at the target's default location, and returns the manifest
// of the migration that made it, or nil. currentManifest may be nil.
func (f *Flow) findAbandonedCopy(
	ctx context.Context,
	currentManifest *manifest.Manifest,
	target manifest.Binding,
) *manifest.Manifest {
	// If its manifest is unreadable, the copy keeps blocking the migration.
	for _, m := range records.Manifests(f.Folder, currentManifest) {
		if !mayHaveAbandonedCopy(m) {
			continue
		}
		isSameLocation := m.Target.Kind == target.Kind && m.Target.Tenant == target.Tenant
		if isSameLocation && f.isUnpublishedCopyOf(ctx, m) {
			return m
		}
	}
	return nil
}

func mayHaveAbandonedCopy(m *manifest.Manifest) bool {
	if m == nil || m.Promotion != nil || m.Target.Elsewhere {
		return false
	}
	left := slices.ContainsFunc(m.Incidents, func(i manifest.Incident) bool {
		return i.Code == "candidate_left_behind"
	})
	return m.Phase == manifest.PhaseAborted && (left || m.Target.Tenant != "") ||
		m.Phase == manifest.PhasePlanned && left
}

// isUnpublishedCopyOf reports whether the store at the target's default location is the copy that migration m
// made, with no commits added since.
func (f *Flow) isUnpublishedCopyOf(ctx context.Context, m *manifest.Manifest) bool {
	g := f.Goal()
	inPlace := g.Live(m.Target, driver.AccessReadOnly)
	if inPlace.Tenant == "" {
		return m.Target.Cursor != 0 && g.CheckLastCommit(ctx, inPlace, m.Target) == nil
	}
	root, _, _ := f.Folder.Root() // a runtime root without an id owns no Goal
	now, err := g.Stores.Glance(ctx, inPlace)
	return err == nil &&
		now.Identity == m.Target.Identity &&
		now.Candidate == fenceid.Of(m.MigrationID) &&
		now.Lead == root.ID
}

// setAbandonedCopyAside clears the target's location of a copy that an earlier attempt left there, and of
// retired rows. It runs before the freeze.
func (r *run) setAbandonedCopyAside(ctx context.Context) error {
	if r.m.Phase != manifest.PhasePlanned || r.m.Fence != nil || r.m.Target.Elsewhere {
		return nil
	}
	if err := r.quarantineRetiredRows(ctx); err != nil {
		return err
	}
	old := r.f.findAbandonedCopy(ctx, nil, r.m.Target)
	// An attempt that could not clear an earlier migration's copy has made none of its own.
	isStillInTheWay := old != nil && r.m.Copied == nil
	if mayHaveAbandonedCopy(r.m) && !isStillInTheWay {
		d := r.direction()
		to := storeops.Staged
		if d.from.Traits().IsMarkdown { // a later attempt cannot reuse a copy of Markdown files
			to = storeops.Discarded
			r.m.Copied = nil
		}
		return d.to.Retire(ctx, to)
	}
	if old == nil {
		return nil
	}
	old.Intent = r.m.Intent // so that the server logs the change under the running command
	old.Lead = r.m.Lead     // the location may keep its owner, whose current manifest must then record the change
	r.facts["abandoned_copy"] = old.MigrationID
	return r.g.Endpoint(old, storeops.Target).Retire(ctx, storeops.Quarantine)
}
