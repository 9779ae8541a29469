package storeops

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// baseStore implements Endpoint for a single file that moves by rename. Every kind of store embeds it
// and overrides the methods that differ.
type baseStore struct {
	g       *Goal
	m       *manifest.Manifest
	binding manifest.Binding
	role    Role
}

// Traits reports that a file can be read and pre-copied while the Goal is live.
func (s baseStore) Traits() StoreTraits { return StoreTraits{CanReadLive: true, CanPreCopy: true} }

func (s baseStore) defaultLocationRef(access driver.Access) driver.Ref {
	ref := s.g.Ref(s.binding.Kind, access)
	ref.Identity, ref.Format, ref.Proved = s.binding.Identity, s.binding.Format, s.lastVerifiedCursor()
	return ref
}

// lastVerifiedCursor returns the last cursor known to be verified, which is normally the one in the
// manifest's entry for the store. If the running command is taking this store out of use, its plan
// may have verified a later cursor, which is returned instead.
func (s baseStore) lastVerifiedCursor() authority.Cursor {
	leaves := s.role == Source && s.m.Promotion == nil || s.role == Target && s.m.Rollback != nil
	if !leaves || s.m.Intent == nil {
		return s.binding.Cursor
	}
	return max(s.binding.Cursor, s.m.Intent.Through.Cursor)
}

// Ref returns a reference to the file in the given location.
func (s baseStore) Ref(place Location, access driver.Access) (driver.Ref, error) {
	ref := s.defaultLocationRef(access)
	path, err := s.pathAt(place)
	ref.Path = path
	return ref, err
}

// pathAt returns the store's path in the given location.
func (s baseStore) pathAt(place Location) (string, error) {
	inPlace, id := s.defaultLocationRef(driver.AccessReadOnly).Path, s.m.MigrationID
	base := filepath.Base(inPlace)
	switch {
	case place == DefaultLocation:
		return inPlace, nil
	case place == Retired:
		return filepath.Join(s.g.Folder.Retired(id), base), nil
	case place == Discarded:
		return s.quarantinePath(s.attemptIDForFileNames() + "-"), nil
	case place == Quarantine:
		return s.quarantinePath(""), nil
	case s.role == Source:
		return filepath.Join(s.g.Folder.Staging(id), "export", base), nil
	case s.binding.Elsewhere:
		host, err := s.g.Folder.LoadHost()
		return host.Targets[id], err
	}
	return filepath.Join(s.g.Folder.Staging(id), base), nil
}

func (s baseStore) quarantinePath(prefix string) string {
	name := filepath.Base(s.defaultLocationRef(driver.AccessReadOnly).Path)
	return filepath.Join(s.g.Folder.Quarantine(s.m.MigrationID), prefix+name)
}

// attemptIDForFileNames identifies the current attempt at a migration or rollback, so that the
// files that different attempts discard get different names.
func (s baseStore) attemptIDForFileNames() string {
	if s.role == Source && s.m.Intent != nil {
		return "export-" + authority.DigestOf([]byte(s.m.Intent.OperationID)).String()[:16]
	}
	if s.m.Fence == nil {
		return "candidate"
	}
	return strconv.FormatInt(s.m.Fence.FrozenAt.UnixMilli(), 10)
}

// CurrentRef returns the first location in which the file exists, trying the default location last.
func (s baseStore) CurrentRef(access driver.Access) (driver.Ref, error) {
	places := []Location{Retired, DefaultLocation}
	if s.role == Target {
		places = []Location{Staged, Quarantine, DefaultLocation}
	}
	for _, place := range places {
		ref, err := s.Ref(place, access)
		if err != nil || s.binding.Elsewhere {
			return ref, err
		}
		if exists, err := Exists(ref.Path); exists || err != nil {
			return ref, err
		}
	}
	return s.Ref(places[len(places)-1], access)
}

// FindOccupant returns the path of the default location if any file is there.
func (s baseStore) FindOccupant(context.Context) (string, error) {
	inPlace := s.defaultLocationRef(driver.AccessReadOnly).Path
	exists, err := Exists(inPlace)
	if !exists {
		return "", err
	}
	return s.g.Place.Rel(inPlace), err
}

// Fence only syncs the journal's folder, because a plain file has no fence of its own. The sync is
// needed because the file's content is final from now on, and the last writer may have died after
// renaming the file but before syncing the folder.
func (s baseStore) Fence(context.Context, string, func() error) error {
	if err := faultio.SyncDir(s.g.Place.FileDir()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Unfence does nothing, because a plain file has no fence to lift.
func (s baseStore) Unfence(context.Context, string) error { return nil }

// CopyInto copies the commits into the candidate in staging.
func (s baseStore) CopyInto(ctx context.Context, request CopyRequest) (authority.Lineage, error) {
	staged, err := s.Ref(Staged, driver.AccessReadOnly)
	if err != nil {
		return authority.Lineage{}, err
	}
	return s.g.CopyInto(ctx, request, staged)
}

// batchingCandidate is a candidate that collects commits in memory and writes them when it is
// sealed, so it reports its own progress.
type batchingCandidate interface {
	WatchPublishes(func(done, total uint64))
}

// CopyInto brings a candidate up to date with the store request.From, and returns that store's lineage.
// It reports "copy" progress as soon as the candidate may have changed.
func (g *Goal) CopyInto(ctx context.Context, request CopyRequest, to driver.Ref) (lineage authority.Lineage, err error) {
	if to.Path != "" {
		if err := g.Stores.Suits(NearestExistingDir(filepath.Dir(to.Path))); err != nil {
			return lineage, err
		}
	}
	candidate, err := g.Stores.Candidate(ctx, to)
	if err != nil {
		return lineage, err
	}
	defer Closing(candidate, &err)
	var from *authority.Bookmark
	if len(request.Proved) > 0 {
		from = &request.Proved[0]
	}
	report := func(done, total uint64) {
		g.ReportProgress(progress.Report{Act: "copy", Arm: string(to.Kind), Done: done, Total: total})
	}
	var watch bootstrap.Watch
	if p, ok := candidate.(batchingCandidate); ok {
		p.WatchPublishes(report)
	} else {
		report(0, 0)
		watch = func(row authority.Row) { report(uint64(row.Cursor), 0) }
	}
	if request.archive != nil {
		return bootstrap.Copy(ctx, request.archive, nil, candidate, watch)
	}
	err = g.With(ctx, request.From, func(source authority.History) error {
		lineage, err = bootstrap.Copy(ctx, source, from, candidate, watch)
		if _, reason := authority.ReasonOf(err); reason == authority.ReasonRewritten {
			lineage, err = bootstrap.Copy(ctx, source, nil, candidate, watch)
		}
		return err
	})
	return lineage, err
}

// Install moves the store from staging to its default location. A target displaces any old store that LoopX left there.
// In a rollback, an unexpected file there is quarantined first, if the operator accepted the hold for that path.
func (s baseStore) Install(ctx context.Context) error {
	staged, err := s.pathAt(Staged)
	if err != nil {
		return err
	}
	if s.role == Target {
		return s.installFrom(ctx, staged)
	}
	inPlace := s.defaultLocationRef(driver.AccessReadOnly).Path
	built, err := Exists(staged)
	if err != nil {
		return err
	}
	isOccupied, err := Exists(inPlace)
	if err != nil {
		return err
	}
	// A free location may still have the log of a deleted database, which SQLite would apply to this one.
	if built && (!isOccupied || acceptsWriteToRetiredStore(s.m, s.g.Place.Rel(inPlace))) {
		if err := s.moveStoreFile(inPlace, s.quarantinePath("found-")); err != nil {
			return err
		}
	}
	return s.moveStoreFile(staged, inPlace)
}

// Retire moves the store out of staging, or out of the default location if it was installed there.
func (s baseStore) Retire(ctx context.Context, to Location) error {
	if s.binding.Elsewhere {
		return nil // a store at a path that the operator chose is left there
	}
	return s.moveTo(to, func() (bool, error) { return s.isInstalled(ctx) })
}

func (s baseStore) moveTo(to Location, installed func() (bool, error)) error {
	path, err := s.pathAt(to)
	if err != nil {
		return err
	}
	inPlace := s.defaultLocationRef(driver.AccessReadOnly).Path
	if to == Retired {
		return s.moveStoreFile(inPlace, path)
	}
	from, err := s.pathAt(Staged)
	if err != nil {
		return err
	}
	if built, err := Exists(from); err != nil {
		return err
	} else if !built {
		exists, err := installed()
		if err != nil {
			return err
		}
		if exists {
			from = inPlace
		}
	}
	if from == path {
		return nil
	}
	if path, err = s.chooseUnusedPath(from, path, to); err != nil {
		return err
	}
	return s.moveStoreFile(from, path)
}

// chooseUnusedPath returns the destination for a store that is being moved: the given path, or
// another name in the quarantine if a file is already there. That happens when a manifest from before
// a rollback was restored over the runtime root. Only a staged copy may go to Discarded instead of
// Quarantine, because such a copy has no commits of its own.
func (s baseStore) chooseUnusedPath(from, path string, to Location) (string, error) {
	staged, errStaged := Exists(from)
	taken, errTaken := Exists(path)
	if to == Quarantine && staged && taken && from != s.defaultLocationRef(driver.AccessReadOnly).Path {
		return s.pathAt(Discarded)
	}
	if to == Discarded && staged && taken { // a resumed command is being undone for the second time
		return s.quarantinePath(s.attemptIDForFileNames() + "-" + strconv.FormatInt(s.g.now().UnixMilli(), 10) + "-"), nil
	}
	return path, errors.Join(errStaged, errTaken)
}

// RecordSetAside adds a quarantined or discarded file to the manifest, with the digest of its content.
func (s baseStore) RecordSetAside(_ context.Context, place Location) error {
	if s.binding.Elsewhere || place == Staged || place == Retired {
		return nil
	}
	path, err := s.pathAt(place)
	if err != nil {
		return err
	}
	return s.addQuarantinedFileToManifest(path)
}

// isInstalled reports whether the file at the default location is this store. A rollback moves the
// source there only after verifying it, so a file that is there in an earlier phase is something
// else.
func (s baseStore) isInstalled(ctx context.Context) (bool, error) {
	if s.role == Source {
		return s.m.Phase == manifest.PhaseExported, nil
	}
	ref := s.defaultLocationRef(driver.AccessReadOnly)
	if exists, err := Exists(ref.Path); err != nil || !exists {
		return false, err
	}
	there, err := s.g.Stores.Glance(ctx, ref)
	return err == nil && there.Identity == s.binding.Identity, err
}

// MoveBack moves a retired source or a quarantined target back to the default location. A target again
// displaces any old store there.
func (s baseStore) MoveBack(ctx context.Context) error {
	if s.role == Target {
		return s.installFromQuarantine(ctx)
	}
	path, err := s.pathAt(Retired)
	if err != nil {
		return err
	}
	return s.moveStoreFile(path, s.defaultLocationRef(driver.AccessReadOnly).Path)
}

// CleanUp quarantines the retired source after a rollback has installed a copy of it.
func (s baseStore) CleanUp(ctx context.Context) error {
	if s.role == Target {
		return nil
	}
	retired, err := s.pathAt(Retired)
	if err != nil {
		return err
	}
	if err := s.moveStoreFile(retired, s.quarantinePath("retired-")); err != nil {
		return err
	}
	for _, name := range []string{"retired-", "found-"} {
		if err := addUnreadableStoreIncident(ctx, s.g, s.m, s.binding.Kind, s.addQuarantinedFileToManifest(s.quarantinePath(name))); err != nil {
			return err
		}
	}
	return nil
}

// addQuarantinedFileToManifest adds a quarantined file and its digest to the manifest, if the file
// exists.
func (s baseStore) addQuarantinedFileToManifest(path string) error {
	digest, size, err := DigestFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	s.addQuarantineToManifest(manifest.Quarantined{Where: s.g.Place.Rel(path), SHA256: digest, Bytes: size})
	return nil
}

// addQuarantineToManifest adds q to the manifest's quarantine list, unless its location is already
// listed.
func (s baseStore) addQuarantineToManifest(q manifest.Quarantined) {
	if slices.ContainsFunc(s.m.Quarantine, func(listed manifest.Quarantined) bool { return listed.Where == q.Where }) {
		return
	}
	q.Kind, q.Identity, q.At = s.binding.Kind, s.binding.Identity, s.g.now()
	if s.m.Intent != nil {
		q.Why = s.m.Intent.Command
	}
	s.m.Quarantine = append(s.m.Quarantine, q)
}

// moveWithoutOverwrite renames a file without overwriting another. It does nothing if the file to
// move does not exist, so it can be repeated after a crash.
func moveWithoutOverwrite(from, to string) error {
	isOccupied, err := Exists(to)
	if err != nil {
		return err
	}
	isPresent, err := Exists(from)
	switch {
	case err != nil:
		return err
	case isOccupied && isPresent:
		return failure.Refuse(failure.KindUnproved, "both_places_taken", "%s exists at both its old and its new location; "+
			"neither was overwritten: find out which is right, and move the other away", filepath.Base(from))
	case !isPresent:
		return nil // already moved, or never there; callers read back the files that must exist
	}
	if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	return atomicfile.Move(from, to)
}

// MustRebuildSource reports whether this rollback must rebuild the source from the target's whole history.
// That is the case if the retired source was written to, and the operator accepted the hold for that.
// A rebuilt journal has the same revisions as before.
func MustRebuildSource(m *manifest.Manifest) bool { return acceptsWriteToRetiredStore(m, "") }

// acceptsWriteToRetiredStore reports whether the operator accepted, for this rollback, the hold for a
// write to the retired source. A non-empty record argument limits the check to the hold for that
// path.
func acceptsWriteToRetiredStore(m *manifest.Manifest, record string) bool {
	var operation string
	switch {
	case m.Rollback != nil:
		operation = m.Rollback.OperationID
	case m.Intent != nil && m.Intent.Command == "rollback":
		operation = m.Intent.OperationID
	}
	return operation != "" && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.OperationID == operation && a.Hold == hold.RetiredWritten && (record == "" || a.Record == record)
	})
}
