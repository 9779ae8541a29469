package side

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// baseStore implements Store for a single file that moves by rename. Every kind of store embeds it
// and overrides the methods that differ.
type baseStore struct {
	g       *Goal
	m       *manifest.Manifest
	binding manifest.Binding
	end     End
}

// Traits reports that a file can be read and pre-copied while the Goal is live.
func (s baseStore) Traits() Traits { return Traits{Follows: true, Ahead: true} }

func (s baseStore) defaultLocationRef(access Access) Ref {
	ref := s.g.Ref(s.binding.Kind, access)
	ref.Identity, ref.Format, ref.Proved = s.binding.Identity, s.binding.Format, s.lastVerifiedCursor()
	return ref
}

// lastVerifiedCursor returns the last cursor known to be verified, which is normally the one in the
// manifest's entry for the store. If the running command is taking this store out of use, its plan
// may have verified a later cursor, which is returned instead.
func (s baseStore) lastVerifiedCursor() authority.Cursor {
	leaves := s.end == Source && s.m.Promotion == nil || s.end == Target && s.m.Rollback != nil
	if !leaves || s.m.Intent == nil {
		return s.binding.Cursor
	}
	return max(s.binding.Cursor, s.m.Intent.Through.Cursor)
}

// Ref returns a reference to the file in the given location.
func (s baseStore) Ref(place Place, access Access) (Ref, error) {
	ref := s.defaultLocationRef(access)
	path, err := s.pathAt(place)
	ref.Path = path
	return ref, err
}

// pathAt returns the store's path in the given location.
func (s baseStore) pathAt(place Place) (string, error) {
	inPlace, id := s.defaultLocationRef(AccessUntouched).Path, s.m.MigrationID
	base := filepath.Base(inPlace)
	switch {
	case place == OwnPlace:
		return inPlace, nil
	case place == Retired:
		return filepath.Join(s.g.Folder.Retired(id), base), nil
	case place == Discarded:
		return s.quarantinePath(s.attemptIDForFileNames() + "-"), nil
	case place == Quarantine:
		return s.quarantinePath(""), nil
	case s.end == Source:
		return filepath.Join(s.g.Folder.Staging(id), "export", base), nil
	case s.binding.Elsewhere:
		host, err := s.g.Folder.LoadHost()
		return host.Targets[id], err
	}
	return filepath.Join(s.g.Folder.Staging(id), base), nil
}

func (s baseStore) quarantinePath(prefix string) string {
	return filepath.Join(s.g.Folder.Quarantine(s.m.MigrationID), prefix+filepath.Base(s.defaultLocationRef(AccessUntouched).Path))
}

// attemptIDForFileNames identifies the current attempt at a migration or rollback, so that the
// files that different attempts discard get different names.
func (s baseStore) attemptIDForFileNames() string {
	if s.end == Source && s.m.Intent != nil {
		return "export-" + authority.DigestOf([]byte(s.m.Intent.OperationID)).String()[:16]
	}
	if s.m.Fence == nil {
		return "candidate"
	}
	return strconv.FormatInt(s.m.Fence.FrozenAt.UnixMilli(), 10)
}

// Now returns the first location in which the file exists, trying the default location last.
func (s baseStore) Now(access Access) (Ref, error) {
	places := []Place{Retired, OwnPlace}
	if s.end == Target {
		places = []Place{Staged, Quarantine, OwnPlace}
	}
	for _, place := range places {
		ref, err := s.Ref(place, access)
		if err != nil || s.binding.Elsewhere {
			return ref, err
		}
		if there, err := Exists(ref.Path); there || err != nil {
			return ref, err
		}
	}
	return s.Ref(places[len(places)-1], access)
}

// Taken returns the path of the default location if any file is there.
func (s baseStore) Taken(context.Context) (string, error) {
	inPlace := s.defaultLocationRef(AccessUntouched).Path
	there, err := Exists(inPlace)
	if !there {
		return "", err
	}
	return s.g.Place.Rel(inPlace), err
}

// Close only syncs the journal's folder, because a plain file has no fence of its own. The sync is
// needed because the file's content is final from now on, and the last writer may have died after
// renaming the file but before syncing the folder.
func (s baseStore) Close(context.Context, string, func() error) error {
	if err := faultio.SyncDir(s.g.Place.FileDir()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Open does nothing, because a plain file has no fence to lift.
func (s baseStore) Open(context.Context, string) error { return nil }

// Load copies the commits into the candidate in staging.
func (s baseStore) Load(ctx context.Context, rows Rows) (authority.Lineage, error) {
	staged, err := s.Ref(Staged, AccessUntouched)
	if err != nil {
		return authority.Lineage{}, err
	}
	return s.g.CopyInto(ctx, rows, staged)
}

// batchingCandidate is a candidate that collects commits in memory and writes them when it is
// sealed, so it reports its own progress.
type batchingCandidate interface {
	WatchPublishes(func(done, total uint64))
}

// CopyInto brings a candidate up to date with the store rows.From, and returns that store's lineage.
// It reports "copy" progress as soon as the candidate may have changed.
func (g *Goal) CopyInto(ctx context.Context, rows Rows, to Ref) (lineage authority.Lineage, err error) {
	if to.Path != "" {
		if err := g.Stores.Suits(Nearest(filepath.Dir(to.Path))); err != nil {
			return lineage, err
		}
	}
	candidate, err := g.Stores.Candidate(ctx, to)
	if err != nil {
		return lineage, err
	}
	defer Closing(candidate, &err)
	var from *authority.Bookmark
	if len(rows.Proved) > 0 {
		from = &rows.Proved[0]
	}
	tell := func(done, total uint64) {
		g.Tell(Progress{Act: "copy", Arm: string(to.Kind), Done: done, Total: total})
	}
	var watch bootstrap.Watch
	if p, ok := candidate.(batchingCandidate); ok {
		p.WatchPublishes(tell)
	} else {
		tell(0, 0)
		watch = func(row authority.Row) { tell(uint64(row.Cursor), 0) }
	}
	if rows.archive != nil {
		return bootstrap.Copy(ctx, rows.archive, nil, candidate, watch)
	}
	err = g.With(ctx, rows.From, func(source History) error {
		lineage, err = bootstrap.Copy(ctx, source, from, candidate, watch)
		if _, reason := authority.ReasonOf(err); reason == authority.ReasonRewritten {
			lineage, err = bootstrap.Copy(ctx, source, nil, candidate, watch)
		}
		return err
	})
	return lineage, err
}

// Enter moves the store from staging to its default location. In a rollback, an unexpected file
// there is quarantined first, if the operator accepted the hold for that path.
func (s baseStore) Enter(context.Context) error {
	staged, err := s.pathAt(Staged)
	if err != nil {
		return err
	}
	inPlace := s.defaultLocationRef(AccessUntouched).Path
	built, err := Exists(staged)
	if err != nil {
		return err
	}
	if built && s.end == Source && acceptsWriteToRetiredStore(s.m, s.g.Place.Rel(inPlace)) {
		if err := moveWithoutOverwrite(inPlace, s.quarantinePath("found-")); err != nil {
			return err
		}
	}
	return moveWithoutOverwrite(staged, inPlace)
}

// Leave moves the store out of staging, or out of the default location if it was installed there.
func (s baseStore) Leave(ctx context.Context, to Place) error {
	if s.binding.Elsewhere {
		return nil // a store at a path that the operator chose is left there
	}
	return s.moveTo(to, func() (bool, error) { return s.isInstalled(ctx) })
}

func (s baseStore) moveTo(to Place, installed func() (bool, error)) error {
	path, err := s.pathAt(to)
	if err != nil {
		return err
	}
	inPlace := s.defaultLocationRef(AccessUntouched).Path
	if to == Retired {
		return moveWithoutOverwrite(inPlace, path)
	}
	from, err := s.pathAt(Staged)
	if err != nil {
		return err
	}
	if built, err := Exists(from); err != nil {
		return err
	} else if !built {
		there, err := installed()
		if err != nil {
			return err
		}
		if there {
			from = inPlace
		}
	}
	if from == path {
		return nil
	}
	if path, err = s.chooseUnusedPath(from, path, to); err != nil {
		return err
	}
	for _, suffix := range []string{"", "-wal", "-shm"} { // an interrupted copy leaves SQLite's log files behind
		if err := moveWithoutOverwrite(from+suffix, path+suffix); err != nil {
			return err
		}
	}
	return nil
}

// chooseUnusedPath returns the destination for a store that is being moved: the given path, or
// another name in the quarantine if a file is already there. That happens when a manifest from before
// a rollback was restored over the runtime root. Only a staged copy may go to Discarded instead of
// Quarantine, because such a copy has no commits of its own.
func (s baseStore) chooseUnusedPath(from, path string, to Place) (string, error) {
	staged, errStaged := Exists(from)
	taken, errTaken := Exists(path)
	if to == Quarantine && staged && taken && from != s.defaultLocationRef(AccessUntouched).Path {
		return s.pathAt(Discarded)
	}
	if to == Discarded && staged && taken { // a resumed command is being undone for the second time
		return s.quarantinePath(s.attemptIDForFileNames() + "-" + strconv.FormatInt(s.g.now().UnixMilli(), 10) + "-"), nil
	}
	return path, errors.Join(errStaged, errTaken)
}

// List adds a quarantined or discarded file to the manifest, with the digest of its content.
func (s baseStore) List(_ context.Context, place Place) error {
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
	if s.end == Source {
		return s.m.Phase == manifest.PhaseExported, nil
	}
	ref := s.defaultLocationRef(AccessUntouched)
	if there, err := Exists(ref.Path); err != nil || !there {
		return false, err
	}
	there, err := s.g.Stores.Glance(ctx, ref)
	return err == nil && there.Identity == s.binding.Identity, err
}

// Return moves a retired source or a quarantined target back to the default location.
func (s baseStore) Return(context.Context) error {
	rest := Quarantine
	if s.end == Source {
		rest = Retired
	}
	path, err := s.pathAt(rest)
	if err != nil {
		return err
	}
	return moveWithoutOverwrite(path, s.defaultLocationRef(AccessUntouched).Path)
}

// Settle quarantines the retired source after a rollback has installed a copy of it.
func (s baseStore) Settle(ctx context.Context) error {
	if s.end == Target {
		return nil
	}
	retired, err := s.pathAt(Retired)
	if err != nil {
		return err
	}
	if err := moveWithoutOverwrite(retired, s.quarantinePath("retired-")); err != nil {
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
	there, err := Exists(to)
	if err != nil {
		return err
	}
	here, err := Exists(from)
	switch {
	case err != nil:
		return err
	case there && here:
		return hold.Refuse(hold.KindUnproved, "both_places_taken", "%s exists at both its old and its new location; "+
			"neither was overwritten: find out which is right, and move the other away", filepath.Base(from))
	case !here:
		return nil // already moved, or never there; callers read back the files that must exist
	}
	if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	return atomicfile.Move(from, to)
}

// Rebuilds reports whether this rollback must rebuild the source from the target's whole history.
// That is the case if the retired source was written to, and the operator accepted the hold for that.
// A rebuilt journal has the same revisions as before.
func Rebuilds(m *manifest.Manifest) bool { return acceptsWriteToRetiredStore(m, "") }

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
