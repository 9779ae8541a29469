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
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// baseStore is a store that is one file: it moves by being renamed.
type baseStore struct {
	g       *Goal
	m       *manifest.Manifest
	binding manifest.Binding
	end     End
}

// Traits: a file is read and built while it is live.
func (s baseStore) Traits() Traits { return Traits{Follows: true, Ahead: true} }

func (s baseStore) defaultRef(access Access) Ref {
	ref := s.g.Ref(s.binding.Kind, access)
	ref.Identity, ref.Format, ref.Proved = s.binding.Identity, s.binding.Format, s.verifiedThrough()
	return ref
}

// verifiedThrough is the last row that is known to be proved: the one that was bound, or, of a store that a command
// takes out of use, the one that its plan went through.
func (s baseStore) verifiedThrough() authority.Cursor {
	leaves := s.end == Source && s.m.Promotion == nil || s.end == Target && s.m.Rollback != nil
	if !leaves || s.m.Intent == nil {
		return s.binding.Cursor
	}
	return max(s.binding.Cursor, s.m.Intent.Through.Cursor)
}

// Ref names the file, wherever it is.
func (s baseStore) Ref(place Place, access Access) (Ref, error) {
	ref := s.defaultRef(access)
	path, err := s.pathAt(place)
	ref.Path = path
	return ref, err
}

// pathAt is where the store lies in a place.
func (s baseStore) pathAt(place Place) (string, error) {
	inPlace, id := s.defaultRef(AccessUntouched).Path, s.m.MigrationID
	base := filepath.Base(inPlace)
	switch {
	case place == OwnPlace:
		return inPlace, nil
	case place == Retired:
		return filepath.Join(s.g.Folder.Retired(id), base), nil
	case place == Discarded:
		return s.quarantinePath(s.attemptName() + "-"), nil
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
	return filepath.Join(s.g.Folder.Quarantine(s.m.MigrationID), prefix+filepath.Base(s.defaultRef(AccessUntouched).Path))
}

// attemptName names one of several tries, so that what they discard has names of its own.
func (s baseStore) attemptName() string {
	if s.end == Source && s.m.Intent != nil {
		return "export-" + authority.DigestOf([]byte(s.m.Intent.OperationID)).String()[:16]
	}
	if s.m.Fence == nil {
		return "candidate"
	}
	return strconv.FormatInt(s.m.Fence.FrozenAt.UnixMilli(), 10)
}

// Now looks at the places in the order in which a store leaves them.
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

// Taken names whatever stands at LoopX's place.
func (s baseStore) Taken(context.Context) (string, error) {
	inPlace := s.defaultRef(AccessUntouched).Path
	there, err := Exists(inPlace)
	if !there {
		return "", err
	}
	return s.g.Place.Rel(inPlace), err
}

// Close engages nothing: a file has no fence inside unless its kind brings one. What stands there counts from now on, and
// the last writer may have died before it synced the name of what it wrote.
func (s baseStore) Close(context.Context, string, func() error) error {
	if err := faultio.SyncDir(s.g.Place.FileDir()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Open has nothing to lift, as Close has nothing to engage.
func (s baseStore) Open(context.Context, string) error { return nil }

// Load copies into the candidate, or appends to a copy of the retired store.
func (s baseStore) Load(ctx context.Context, rows Rows) (authority.Lineage, error) {
	staged, err := s.Ref(Staged, AccessUntouched)
	if err != nil {
		return authority.Lineage{}, err
	}
	return s.g.CopyInto(ctx, rows, staged)
}

// batchingCandidate is a candidate that collects rows in memory and writes them when it is sealed.
type batchingCandidate interface {
	WatchPublishes(func(done, total uint64))
}

// CopyInto brings a candidate to the end of another history and returns that history's.
// It reports a "copy" as soon as the target may have changed.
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
	err = g.With(ctx, rows.From, func(source History) error {
		lineage, err = bootstrap.Copy(ctx, source, from, candidate, watch)
		if _, reason := authority.ReasonOf(err); reason == authority.ReasonRewritten {
			lineage, err = bootstrap.Copy(ctx, source, nil, candidate, watch)
		}
		return err
	})
	return lineage, err
}

// Enter moves the store to LoopX's place. What somebody put there is moved out of the way
// where that was accepted by name.
func (s baseStore) Enter(context.Context) error {
	staged, err := s.pathAt(Staged)
	if err != nil {
		return err
	}
	inPlace := s.defaultRef(AccessUntouched).Path
	built, err := Exists(staged)
	if err != nil {
		return err
	}
	if built && s.end == Source && acceptedRetiredWrite(s.m, s.g.Place.Rel(inPlace)) {
		if err := moveOnce(inPlace, s.quarantinePath("found-")); err != nil {
			return err
		}
	}
	return moveOnce(staged, inPlace)
}

// Leave takes the store from where it is: built, or at LoopX's place if it is the one there.
func (s baseStore) Leave(ctx context.Context, to Place) error {
	if s.binding.Elsewhere {
		return nil // it stands where the operator wanted it; it never was in LoopX's place
	}
	return s.moveTo(to, func() (bool, error) { return s.isInstalled(ctx) })
}

func (s baseStore) moveTo(to Place, entered func() (bool, error)) error {
	path, err := s.pathAt(to)
	if err != nil {
		return err
	}
	inPlace := s.defaultRef(AccessUntouched).Path
	if to == Retired {
		return moveOnce(inPlace, path)
	}
	from, err := s.pathAt(Staged)
	if err != nil {
		return err
	}
	if built, err := Exists(from); err != nil {
		return err
	} else if !built {
		there, err := entered()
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
	if path, err = s.freeDestination(from, path, to); err != nil {
		return err
	}
	for _, suffix := range []string{"", "-wal", "-shm"} { // a load that died has a log beside it
		if err := moveOnce(from+suffix, path+suffix); err != nil {
			return err
		}
	}
	return nil
}

// freeDestination is where a store goes if its place in the quarantine is taken, as it is when a manifest from
// before a rollback was restored over the runtime root. Only a staged copy gives way: it has no commits of its own.
func (s baseStore) freeDestination(from, path string, to Place) (string, error) {
	staged, errStaged := Exists(from)
	taken, errTaken := Exists(path)
	if to == Quarantine && staged && taken && from != s.defaultRef(AccessUntouched).Path {
		return s.pathAt(Discarded)
	}
	if to == Discarded && staged && taken { // a resumed command is undone a second time
		return s.quarantinePath(s.attemptName() + "-" + strconv.FormatInt(s.g.now().UnixMilli(), 10) + "-"), nil
	}
	return path, errors.Join(errStaged, errTaken)
}

// List takes the digest of the whole file.
func (s baseStore) List(_ context.Context, place Place) error {
	if s.binding.Elsewhere || place == Staged || place == Retired {
		return nil
	}
	path, err := s.pathAt(place)
	if err != nil {
		return err
	}
	return s.recordQuarantinedFile(path)
}

// isInstalled reports whether what stands at LoopX's place is this store and no other. A source
// is moved there only after it was proved, and whatever stands there before is not ours.
func (s baseStore) isInstalled(ctx context.Context) (bool, error) {
	if s.end == Source {
		return s.m.Phase == manifest.PhaseExported, nil
	}
	ref := s.defaultRef(AccessUntouched)
	if there, err := Exists(ref.Path); err != nil || !there {
		return false, err
	}
	there, err := s.g.Stores.Glance(ctx, ref)
	return err == nil && there.Identity == s.binding.Identity, err
}

// Return moves the store back to LoopX's place from where it rests.
func (s baseStore) Return(context.Context) error {
	rest := Quarantine
	if s.end == Source {
		rest = Retired
	}
	path, err := s.pathAt(rest)
	if err != nil {
		return err
	}
	return moveOnce(path, s.defaultRef(AccessUntouched).Path)
}

// Settle sets the retired store aside, of which a copy has come back.
func (s baseStore) Settle(ctx context.Context) error {
	if s.end == Target {
		return nil
	}
	retired, err := s.pathAt(Retired)
	if err != nil {
		return err
	}
	if err := moveOnce(retired, s.quarantinePath("retired-")); err != nil {
		return err
	}
	for _, name := range []string{"retired-", "found-"} {
		if err := recordUnreadable(ctx, s.g, s.m, s.binding.Kind, s.recordQuarantinedFile(s.quarantinePath(name))); err != nil {
			return err
		}
	}
	return nil
}

// recordQuarantinedFile puts a file of the quarantine on record, once, if it is there.
func (s baseStore) recordQuarantinedFile(path string) error {
	digest, size, err := DigestFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	s.recordQuarantined(manifest.Quarantined{Where: s.g.Place.Rel(path), SHA256: digest, Bytes: size})
	return nil
}

// recordQuarantined puts something that was taken out of use on record, once.
func (s baseStore) recordQuarantined(q manifest.Quarantined) {
	if slices.ContainsFunc(s.m.Quarantine, func(listed manifest.Quarantined) bool { return listed.Where == q.Where }) {
		return
	}
	q.Kind, q.Identity, q.At = s.binding.Kind, s.binding.Identity, s.g.now()
	if s.m.Intent != nil {
		q.Why = s.m.Intent.Command
	}
	s.m.Quarantine = append(s.m.Quarantine, q)
}

// moveOnce moves a file to a place that is empty, or sees that it was moved already.
func moveOnce(from, to string) error {
	there, err := Exists(to)
	if err != nil {
		return err
	}
	here, err := Exists(from)
	switch {
	case err != nil:
		return err
	case there && here:
		return hold.Refuse(hold.KindUnproved, "both_places_taken", "%s is both at its old place and at its new one; "+
			"nothing is ever overwritten: find out which one is right, and move the other away", filepath.Base(from))
	case !here:
		return nil // it was moved, or it never was there; what must be there is read back
	}
	if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	return atomicfile.Move(from, to)
}

// Rebuilds reports whether the rollback of a migration accepted that the retired source was
// written to: the source is then built anew from the target's first row on, which gives a
// journal the same revisions.
func Rebuilds(m *manifest.Manifest) bool { return acceptedRetiredWrite(m, "") }

// acceptedRetiredWrite reports whether this rollback accepted a write on a retired store, by name when
// a record is given.
func acceptedRetiredWrite(m *manifest.Manifest, record string) bool {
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
