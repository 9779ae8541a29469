package storeops

import (
	"context"
	"errors"
	"os"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// StoreStatus is a store's current location and status, from one cheap query. Nothing in it is verified.
type StoreStatus struct {
	// At lists the locations that hold a file which may be the store, with the default location
	// last. A store in a server is always at its default location.
	At   []Location
	Name string // the location for messages: the default location if the store is in several or in none
	// Asked reports whether the store was queried. Err is why it could not be located or queried.
	Asked      bool
	Err        error
	Identity   authority.Identity
	End        authority.Applied
	Fence      string // id of the store's own fence, or ""
	Lacks      string // the privilege that the server denied
	Mark       string // digest of the newest commit, if the store keeps one
	Other      bool   // a commit that this host saw there was replaced by another
	Lead       string // id of the runtime root that owns the Goal in a server
	LeadName   string
	Went       authority.Kind   // the kind of store to which the owner moved a Goal that is fenced in the server
	Ahead      bool             // the server and the manifest disagree on this runtime root's last change
	Missing    authority.Cursor // at least this many commits that this host saw there are missing
	Rewound    bool             // Ahead is set, and the server is older than the manifest
	Superseded bool             // this runtime root took ownership from the one that Lead names
}

// LocateStore locates the source or the target of a migration and queries its status. After a rollback has
// rebuilt the source, according to the manifest, LocateStore looks for the source in staging instead of
// among the retired stores.
func (g *Goal) LocateStore(ctx context.Context, m *manifest.Manifest, role Role) StoreStatus {
	store := g.Endpoint(m, role)
	inPlace, err := store.Ref(DefaultLocation, driver.AccessReadOnly)
	result := StoreStatus{Name: g.Where(inPlace), Err: err}
	if err != nil {
		return result
	}
	if markdown, is := store.(markdownStore); is {
		return markdown.queryStatus(result)
	}
	if inPlace.Path == "" {
		result.At = []Location{DefaultLocation}
		return queryStoreStatus(ctx, g, inPlace, result, m)
	}
	var found []driver.Ref
	for _, place := range possibleStoreLocations(m, role) {
		ref, err := store.Ref(place, driver.AccessReadOnly)
		exists := false
		if err == nil {
			exists, err = Exists(ref.Path)
		}
		if err != nil {
			result.Err = err
			return result
		}
		if exists && role == Target && place == DefaultLocation {
			exists = !g.isPreselectedDatabase(ctx, m, ref)
		}
		if exists {
			found, result.At = append(found, ref), append(result.At, place)
		}
	}
	// Restoring a backup over a newer runtime root can leave both a staged and a quarantined copy.
	// LoopX uses neither, so that is no conflict.
	if len(found) > 1 && role == Target &&
		(!slices.Contains(result.At, DefaultLocation) || targetMayDisplaceOldStore(ctx, g, m)) {
		found, result.At = found[:1], result.At[:1]
	}
	switch len(found) {
	case 0:
		return result
	case 1:
		result.Name = g.Where(found[0])
	}
	if role == Target && m.Promotion != nil && found[0].Kind == authority.KindSQLite && isEmptyFile(found[0].Path) {
		result.Asked, result.Err = true, authority.ErrMissing // SQLite would take it for a database of an unknown format
		return result
	}
	if len(found) > 1 && isSelected(g, inPlace) { // a backup has put it back, and LoopX opens that file
		return queryStoreStatus(ctx, g, inPlace, result, m)
	}
	return queryStoreStatus(ctx, g, found[0], result, m)
}

// isPreselectedDatabase reports whether the file at the target's default location is an empty database that LoopX keeps
// beside live Markdown files. It is no copy of the target, and the next freeze quarantines it.
func (g *Goal) isPreselectedDatabase(ctx context.Context, m *manifest.Manifest, inPlace driver.Ref) bool {
	if inPlace.Kind != authority.KindSQLite || m.Source.Kind != authority.KindLegacy {
		return false
	}
	if fence.ReadWriterFence(g.Place).State != fence.WriterFenceAbsent {
		return false
	}
	now, err := g.Stores.Glance(ctx, inPlace)
	return err == nil && now.End.Cursor == 0
}

func isSelected(g *Goal, ref driver.Ref) bool {
	selected := fence.ReadSelector(g.Place).Selection
	return selected != nil && selected.StoreIdentity == ref.Identity
}

func isEmptyFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() == 0
}

// possibleStoreLocations lists the locations in which the source or the target may be in the
// manifest's phase, with the default location last.
func possibleStoreLocations(m *manifest.Manifest, role Role) []Location {
	switch {
	case role == Target:
		return []Location{Staged, Quarantine, DefaultLocation}
	case m.Phase == manifest.PhaseExported || m.Phase == manifest.PhaseRolledBack:
		return []Location{Staged, DefaultLocation}
	}
	return []Location{Retired, DefaultLocation}
}

// queryStoreStatus completes the given status from one cheap query of the store. For a server it also
// checks whether the manifest records the last change that this runtime root made to the Goal's fence
// or owner.
func queryStoreStatus(ctx context.Context, g *Goal, ref driver.Ref, result StoreStatus, m *manifest.Manifest) StoreStatus {
	known, _ := g.Folder.Seen() // damage to this file is reported separately, and is not the store's fault
	ref.Marked = known.Cursor
	glance, err := g.Stores.Glance(ctx, ref)
	result.Mark = glance.Mark
	if ref.Kind == authority.KindFile {
		result.Mark = string(glance.End.Revision)
	}
	if err == nil && result.At[0] == DefaultLocation && glance.Candidate == "" {
		result.Missing, _, err = CountMissingCommits(ctx, g, ref, glance, known)
	}
	result.Other = ref.Kind == authority.KindSQLite && result.Missing > 0 && glance.End.Cursor >= known.Cursor
	result.Asked, result.Err = true, err
	result.Identity, result.End, result.Fence, result.Lacks = glance.Identity, glance.End, glance.Fence, glance.Lacks
	result.Lead, result.LeadName, result.Went = glance.Lead, glance.LeadName, glance.Went
	if result.Fence == "" && glance.Candidate != "" {
		result.Fence = glance.Candidate // a candidate counts as fenced: only the importer can write
	}
	if ref.Kind == m.Source.Kind && isCandidateOfUndoneRollback(m, glance) {
		result.End = authority.Applied{Cursor: m.Source.Cursor, Revision: m.Source.Revision}
	}
	root, _, err := g.Folder.Root()
	own := err == nil && root.ID != "" && root.ID == glance.Lead
	recorded := m.Lead
	if own && (m.MigrationID == "" || !records.UsesDatabase(m, glance.Identity, ref.Tenant)) { // m is no migration of this database
		current, _ := g.Folder.Load() // an unreadable manifest is reported separately
		recorded = records.LastOwnership(g.Folder, current.Manifest, ref.Tenant, glance)
	}
	older := own && recorded != nil && glance.LeadEpoch < recorded.Epoch
	result.Ahead = older || own && !recorded.Knows(glance.LeadEpoch, glance.LeadStep)
	// An empty step id means that the last change was a claim of ownership. After a claim, earlier
	// releases kept the lost server's higher epoch in the manifest, so a lower epoch does not show a
	// restore then.
	result.Rewound = older && glance.LeadStep != ""
	result.Superseded = !own && g.Folder.Supersedes(root, glance.Lead)
	if glance.Standby && (result.Missing > 0 || result.Ahead) { // a standby may just be lagging, which is no loss
		result.Err = diagnosis.StandbyError(glance)
		result.Missing, result.Ahead, result.Rewound = 0, false, false
	}
	return result
}

// queryStatus reports the status of the Markdown files. They have no commits, so it reports the last
// commit that the manifest records. If frozen files no longer match their saved copy, it adds one to
// that cursor, so that the change looks like a commit after the freeze.
func (s markdownStore) queryStatus(result StoreStatus) StoreStatus {
	result.At, result.Name = []Location{DefaultLocation}, "legacy files"
	result.Asked, result.Identity, result.End = true, s.binding.Identity, authority.Applied{Cursor: s.binding.Cursor, Revision: s.binding.Revision}
	rollback := s.m.Rollback
	if rollback != nil && (s.m.Phase == manifest.PhaseExported || s.m.Phase == manifest.PhaseRolledBack) {
		result.End = authority.Applied{Cursor: rollback.RolledBackFrom.Cursor}
	}
	if s.g.Registration.StateFile == "" {
		return result // the path is unknown here, which is no evidence of a problem
	}
	frozen, load := s.m.Kept != nil && s.m.Promotion == nil, s.g.AdmitFiles
	if frozen {
		load = s.g.LoadFiles
	}
	live, err := load()
	tooLarge := errors.Is(err, system.ErrTooLong) // LoopX has no size limit, so a large file is not damaged
	if err != nil && !tooLarge {
		result.Err = err
	} else if frozen && (tooLarge || live.Digest() != s.m.Kept.Files) {
		result.End = authority.Applied{Cursor: s.binding.Cursor + 1}
	}
	return result
}
