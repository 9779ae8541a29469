package storeops

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/footprint"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// journalStore is a JSON journal. It has no fence of its own. Its identity is in a separate file
// that all journals of the folder share: a target takes the folder's identity, or supplies one if
// the folder has none.
type journalStore struct{ baseStore }

// Traits reports that a journal can be read and pre-copied while the Goal is live, and has no fence
// of its own.
func (s journalStore) Traits() StoreTraits {
	return StoreTraits{CanReadLive: true, CanPreCopy: true, HasNoFence: true}
}

// Ref gives a target outside the default location its own identity file, in staging. A staged or
// quarantined target can thus be read without any file from the default location.
func (s journalStore) Ref(place Location, access driver.Access) (driver.Ref, error) {
	ref, err := s.baseStore.Ref(place, access)
	if s.role == Source || place == DefaultLocation {
		ref.Identity = "" // the identity is the folder's, which is checked separately
		return ref, err
	}
	staged, failed := s.pathAt(Staged)
	ref.IdentityFile = siblingNamedLike(staged, s.g.Place.StoreIdentity())
	if err == nil {
		err = failed
	}
	return ref, err
}

// CurrentRef returns the journal's current location, with the identity file in staging if the journal is
// staged or quarantined.
func (s journalStore) CurrentRef(access driver.Access) (driver.Ref, error) {
	ref, err := s.baseStore.CurrentRef(access)
	if err != nil {
		return ref, err
	}
	for _, place := range []Location{Staged, Quarantine} {
		if at, err := s.Ref(place, access); err == nil && at.Path == ref.Path {
			return at, nil
		}
	}
	ref.Identity = ""
	return ref, nil
}

// siblingNamedLike returns the path that a file named like other would have in the folder of path.
func siblingNamedLike(path, other string) string {
	return filepath.Join(filepath.Dir(path), filepath.Base(other))
}

// FindOccupant returns the path of the file that keeps the journal from being installed, or "". That is the
// folder's identity file if it holds another identity, or an existing journal whose history is not a
// prefix of the source's.
func (s journalStore) FindOccupant(ctx context.Context) (string, error) {
	inPlace, err := s.Ref(DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return "", err
	}
	identity, err := s.g.journalFolderIdentity(ctx, inPlace)
	if err != nil {
		return "", err
	}
	if s.binding.Identity != "" && identity != "" && identity != s.binding.Identity {
		return s.g.Place.Rel(inPlace.IdentityFile), nil
	}
	return s.findStoreBlockingInstall(ctx, inPlace)
}

// journalFolderIdentity returns the identity that the journals of a folder share, or "" if there is none
// yet.
func (g *Goal) journalFolderIdentity(ctx context.Context, ref driver.Ref) (authority.Identity, error) {
	exists, err := Exists(ref.IdentityFile)
	if !exists {
		return "", err
	}
	return Query(ctx, g.Stores, ref, authority.History.Identity)
}

// InheritedIdentity returns the identity that a new store must inherit from its PostgreSQL database or
// its folder of journals. It returns "" if the store gets an identity of its own. The path argument
// is set only for a journal outside the default location.
func (g *Goal) InheritedIdentity(ctx context.Context, b manifest.Binding, path string) (authority.Identity, error) {
	switch b.Kind {
	case authority.KindFile:
		ref := g.Ref(b.Kind, driver.AccessReadOnly)
		if path != "" {
			ref.Path, ref.IdentityFile = path, siblingNamedLike(path, ref.IdentityFile)
		}
		return g.journalFolderIdentity(ctx, ref)
	case authority.KindPostgreSQL:
		if b.Tenant == "" {
			return "", failure.Refuse(failure.KindUsage, "tenant_required",
				"a PostgreSQL target needs --tenant NAME, a name of your choice for your Goals in that database")
		}
		b.Identity = ""
		return Query(ctx, g.Stores, g.Live(b, driver.AccessReadOnly), authority.History.Identity)
	}
	return "", nil
}

// isInstalled reports whether the journal at the default location is this store. A target is
// installed if it was built and is in no other location. Identities cannot decide this, because an
// old journal in the same folder has the same one.
func (s journalStore) isInstalled() (bool, error) {
	if s.role == Source {
		return s.m.Phase == manifest.PhaseExported, nil
	}
	for _, place := range []Location{Staged, Quarantine, Discarded} {
		path, err := s.pathAt(place)
		if err != nil {
			return false, err
		}
		if exists, err := Exists(path); exists || err != nil {
			return false, err
		}
	}
	return s.m.Copied != nil, nil
}

// CopyInto copies into a staged target or, in a rollback, appends to a copy of the retired journal. A
// copy that fails verification was left half written by a crash, and is made again.
func (s journalStore) CopyInto(ctx context.Context, request CopyRequest) (lineage authority.Lineage, err error) {
	if s.role == Target {
		staged, err := s.Ref(Staged, driver.AccessReadOnly)
		if err != nil {
			return lineage, err
		}
		return s.g.CopyInto(ctx, request, staged)
	}
	err = s.buildRollbackCopy(ctx, request)
	if errors.Is(err, errTornRollbackCopy) {
		staged, failed := s.pathAt(Staged)
		if err = failed; err == nil {
			err = atomicfile.Remove(staged)
		}
		if err == nil {
			err = s.buildRollbackCopy(ctx, request)
		}
	}
	return lineage, err
}

func (s journalStore) buildRollbackCopy(ctx context.Context, request CopyRequest) error {
	export, err := s.stageRetiredCopy()
	if err != nil {
		return err
	}
	export.Identity = ""
	if rollbackConvertsJournal(s.m) {
		export.Format = journalFormatAfterConversion(s.m)
	}
	return s.g.With(ctx, export, func(journal authority.History) error {
		if extender, ok := journal.(driver.Extender); ok && request.Onto != nil {
			return s.appendAfterVerifiedEnd(ctx, extender, request)
		}
		return s.appendToRollbackCopy(ctx, journal, request)
	})
}

// appendAfterVerifiedEnd appends only the commits that came after the staged journal was last
// verified.
func (s journalStore) appendAfterVerifiedEnd(ctx context.Context, journal driver.Extender, request CopyRequest) error {
	end := request.Onto.End
	revisions, err := journal.Extend(ctx, end, s.g.readVerifiedCommits(ctx, request, end.Cursor))
	if err != nil {
		return err
	}
	return checkEndCursor(end.Cursor+authority.Cursor(len(revisions)), request.Through)
}

// errTornRollbackCopy means that the journal staged for a rollback fails verification.
var errTornRollbackCopy = errors.New("the staged journal was only partly written")

func (s journalStore) appendToRollbackCopy(ctx context.Context, journal authority.History, request CopyRequest) error {
	head, err := journal.Load(ctx)
	if _, reason := authority.ReasonOf(err); reason == authority.ReasonProtocolViolation {
		return errors.Join(errTornRollbackCopy, err)
	}
	class, _ := authority.ReasonOf(err)
	if err != nil && !((MustRebuildSource(s.m) || rollbackConvertsJournal(s.m)) && class == authority.ClassMissing) {
		return err
	}
	if head.Cursor == request.Through {
		return nil
	}
	appender, ok := journal.(driver.Appender)
	if !ok {
		return failure.Refuse(failure.KindRefused, "source_cannot_append", "the %s store takes no bulk append", s.binding.Kind)
	}
	at := authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
	revisions, err := appender.Append(ctx, at, s.g.readVerifiedCommits(ctx, request, head.Cursor))
	if err != nil {
		return err
	}
	return checkEndCursor(head.Cursor+authority.Cursor(len(revisions)), request.Through)
}

// Install installs the journal. For a target it first writes the folder's identity file, if there is
// none.
func (s journalStore) Install(ctx context.Context) error {
	if s.role == Source {
		return s.baseStore.Install(ctx)
	}
	staged, err := s.pathAt(Staged)
	if err != nil {
		return err
	}
	if exists, err := Exists(staged); err != nil || !exists {
		return err // an interrupted run has already moved it
	}
	if err := s.g.Stores.AdoptIdentity(s.defaultLocationRef(driver.AccessReadOnly)); err != nil {
		return err
	}
	return s.installFrom(ctx, staged)
}

// Retire moves the journal, and puts back the old journal that a target had displaced.
func (s journalStore) Retire(_ context.Context, to Location) error {
	if s.binding.Elsewhere {
		return nil
	}
	if err := s.moveTo(to, s.isInstalled); err != nil || s.role == Source {
		return err
	}
	return s.restoreDisplacedStore()
}

// MaxEncodedSize returns an upper bound on the bytes that one commit takes in a journal of either
// format. A row holds a delta or a whole head, and twice the size of the head covers either.
func MaxEncodedSize(row authority.Row) int64 {
	const keys, escaped = 256, 6
	return int64(2*len(row.Projection) + len(row.Events) + len(row.Receipts) + escaped*len(row.OperationID) + keys)
}

// boundJournalGrowth is MaxEncodedSize for a given store, with previous as the state before the commit. It counts the
// deltas of format v1, because whole states would make a large Goal's history be read again to measure it.
func boundJournalGrowth(onto manifest.Binding, previous authority.Canonical, row authority.Row) int64 {
	const headerKeys = 1 << 10
	if row.Cursor == onto.Cursor+1 { // the first bound also covers the journal's header
		return MaxEncodedSize(row) + headerKeys
	}
	hasDeltas := onto.Kind == authority.KindFile && onto.Format != authority.FormatFileV0
	if !hasDeltas || row.Cursor%footprint.CheckpointInterval == 1 {
		return MaxEncodedSize(row)
	}
	delta, err := canonical.Diff(previous, row.Projection)
	if err != nil {
		return MaxEncodedSize(row)
	}
	row.Projection = delta.AppendSorted(nil) // counted twice, since the head in the header can grow by as much
	return MaxEncodedSize(row)
}

// JournalSizeHolds returns a hold if copying the newer commits of one store (from) into a journal (onto) would
// make the journal longer than LoopX can read. Other kinds of store have no such limit. sizeBound is
// an upper bound on the size of those commits. Their exact size is measured only if the bound exceeds
// the limit.
func (g *Goal) JournalSizeHolds(ctx context.Context, from driver.Ref,
	onto manifest.Binding, sizeBound int64) ([]hold.Hold, error) {
	if onto.Kind != authority.KindFile || onto.Bytes+sizeBound <= g.Stores.JournalLimit() {
		return nil, nil
	}
	err := g.checkJournalFits(ctx, from, onto)
	if _, reason := authority.ReasonOf(err); reason == authority.ReasonCapacity {
		detail := "the journal would be longer than LoopX can read, 512 MiB of text"
		if onto.Format == authority.FormatFileV0 {
			detail += "; with --upgrade-journal a rollback writes it in format v1, which is much shorter"
		}
		return []hold.Hold{{Code: "journal_too_large", Record: g.Place.Rel(g.Place.Journal()), Detail: detail}}, nil
	}
	return nil, err
}

func (g *Goal) checkJournalFits(ctx context.Context, from driver.Ref, onto manifest.Binding) error {
	var journal driver.Measure
	var newest authority.Canonical
	return g.With(ctx, from, func(store authority.History) error {
		_, err := g.Audit(ctx, store, nil, func(row authority.Row) (err error) {
			if row.Cursor <= onto.Cursor {
				newest = append(newest[:0], row.Projection...)
				return nil
			}
			if journal == nil {
				ref := driver.Ref{Kind: onto.Kind, Goal: g.Place.GoalID(), Identity: onto.Identity, Format: onto.Format}
				end := authority.Applied{Cursor: onto.Cursor, Revision: onto.Revision}
				journal, err = g.Stores.Measure(ref, onto.Bytes, end, newest)
			}
			if err != nil {
				return err
			}
			return journal.Add(row.Transaction)
		})
		return err
	})
}
