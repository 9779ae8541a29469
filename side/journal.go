package side

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/stores/footprint"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// journalStore is a JSON journal. It has no fence of its own. Its identity is in a separate file
// that all journals of the folder share: a target takes the folder's identity, or supplies one if
// the folder has none.
type journalStore struct{ baseStore }

// Traits reports that a journal can be read and pre-copied while the Goal is live, and has no fence
// of its own.
func (s journalStore) Traits() Traits { return Traits{Follows: true, Ahead: true, Bare: true} }

// Ref gives a target outside the default location its own identity file, in staging. A staged or
// quarantined target can thus be read without any file from the default location.
func (s journalStore) Ref(place Place, access Access) (Ref, error) {
	ref, err := s.baseStore.Ref(place, access)
	if s.end == Source || place == OwnPlace {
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

// Now returns the journal's current location, with the identity file in staging if the journal is
// staged or quarantined.
func (s journalStore) Now(access Access) (Ref, error) {
	ref, err := s.baseStore.Now(access)
	if err != nil {
		return ref, err
	}
	for _, place := range []Place{Staged, Quarantine} {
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

// Taken returns the path of the file that keeps the journal from being installed, or "". That is the
// folder's identity file if it holds another identity, or an existing journal whose history is not a
// prefix of the source's.
func (s journalStore) Taken(ctx context.Context) (string, error) {
	inPlace, err := s.Ref(OwnPlace, AccessUntouched)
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
func (g *Goal) journalFolderIdentity(ctx context.Context, ref Ref) (authority.Identity, error) {
	there, err := Exists(ref.IdentityFile)
	if !there {
		return "", err
	}
	return Ask(ctx, g.Stores, ref, History.Identity)
}

// GivenIdentity returns the identity that a new store must inherit from its PostgreSQL database or
// its folder of journals. It returns "" if the store gets an identity of its own. The path argument
// is set only for a journal outside the default location.
func (g *Goal) GivenIdentity(ctx context.Context, b manifest.Binding, path string) (authority.Identity, error) {
	switch b.Kind {
	case authority.KindFile:
		ref := g.Ref(b.Kind, AccessUntouched)
		if path != "" {
			ref.Path, ref.IdentityFile = path, siblingNamedLike(path, ref.IdentityFile)
		}
		return g.journalFolderIdentity(ctx, ref)
	case authority.KindPostgreSQL:
		if b.Tenant == "" {
			return "", hold.Refuse(hold.KindUsage, "tenant_required",
				"a PostgreSQL target needs --tenant NAME, a name of your choice for your Goals in that database")
		}
		b.Identity = ""
		return Ask(ctx, g.Stores, g.Live(b, AccessUntouched), History.Identity)
	}
	return "", nil
}

// isInstalled reports whether the journal at the default location is this store. A target is
// installed if it was built and is in no other location. Identities cannot decide this, because an
// old journal in the same folder has the same one.
func (s journalStore) isInstalled() (bool, error) {
	if s.end == Source {
		return s.m.Phase == manifest.PhaseExported, nil
	}
	for _, place := range []Place{Staged, Quarantine, Discarded} {
		path, err := s.pathAt(place)
		if err != nil {
			return false, err
		}
		if there, err := Exists(path); there || err != nil {
			return false, err
		}
	}
	return s.m.Copied != nil, nil
}

// Load copies into a staged target or, in a rollback, appends to a copy of the retired journal. A
// copy that fails verification was left half written by a crash, and is made again.
func (s journalStore) Load(ctx context.Context, rows Rows) (lineage authority.Lineage, err error) {
	if s.end == Target {
		staged, err := s.Ref(Staged, AccessUntouched)
		if err != nil {
			return lineage, err
		}
		return s.g.CopyInto(ctx, rows, staged)
	}
	err = s.buildRollbackCopy(ctx, rows)
	if errors.Is(err, errTornRollbackCopy) {
		staged, failed := s.pathAt(Staged)
		if err = failed; err == nil {
			err = atomicfile.Remove(staged)
		}
		if err == nil {
			err = s.buildRollbackCopy(ctx, rows)
		}
	}
	return lineage, err
}

func (s journalStore) buildRollbackCopy(ctx context.Context, rows Rows) error {
	export, err := s.stageRetiredCopy()
	if err != nil {
		return err
	}
	export.Identity = ""
	if rollbackConvertsJournal(s.m) {
		export.Format = journalFormatAfterConversion(s.m)
	}
	return s.g.With(ctx, export, func(journal History) error {
		if extender, able := journal.(Extender); able && rows.Onto != nil {
			return s.appendAfterVerifiedEnd(ctx, extender, rows)
		}
		return s.appendToRollbackCopy(ctx, journal, rows)
	})
}

// appendAfterVerifiedEnd appends only the commits that came after the staged journal was last
// verified.
func (s journalStore) appendAfterVerifiedEnd(ctx context.Context, journal Extender, rows Rows) error {
	end := rows.Onto.End
	revisions, err := journal.Extend(ctx, end, s.g.readVerifiedCommits(ctx, rows, end.Cursor))
	if err != nil {
		return err
	}
	return checkEndCursor(end.Cursor+authority.Cursor(len(revisions)), rows.Through)
}

// errTornRollbackCopy means that the journal staged for a rollback fails verification.
var errTornRollbackCopy = errors.New("the staged journal was only partly written")

func (s journalStore) appendToRollbackCopy(ctx context.Context, journal History, rows Rows) error {
	head, err := journal.Load(ctx)
	if _, reason := authority.ReasonOf(err); reason == authority.ReasonProtocolViolation {
		return errors.Join(errTornRollbackCopy, err)
	}
	if class, _ := authority.ReasonOf(err); err != nil && !((Rebuilds(s.m) || rollbackConvertsJournal(s.m)) && class == authority.ClassMissing) {
		return err
	}
	if head.Cursor == rows.Through {
		return nil
	}
	appender, able := journal.(Appender)
	if !able {
		return hold.Refuse(hold.KindRefused, "source_cannot_append", "the %s store takes no bulk append", s.binding.Kind)
	}
	at := authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
	revisions, err := appender.Append(ctx, at, s.g.readVerifiedCommits(ctx, rows, head.Cursor))
	if err != nil {
		return err
	}
	return checkEndCursor(head.Cursor+authority.Cursor(len(revisions)), rows.Through)
}

// Enter installs the journal. For a target it first writes the folder's identity file, if there is
// none.
func (s journalStore) Enter(ctx context.Context) error {
	if s.end == Source {
		return s.baseStore.Enter(ctx)
	}
	staged, err := s.pathAt(Staged)
	if err != nil {
		return err
	}
	if there, err := Exists(staged); err != nil || !there {
		return err // an interrupted run has already moved it
	}
	if err := s.g.Stores.AdoptIdentity(s.defaultLocationRef(AccessUntouched)); err != nil {
		return err
	}
	return s.installFrom(ctx, staged)
}

// Leave moves the journal, and puts back the old journal that a target had displaced.
func (s journalStore) Leave(_ context.Context, to Place) error {
	if s.binding.Elsewhere {
		return nil
	}
	if err := s.moveTo(to, s.isInstalled); err != nil || s.end == Source {
		return err
	}
	return s.restoreDisplacedStore()
}

// Return moves the journal back to the default location. A target again displaces any old journal
// there.
func (s journalStore) Return(ctx context.Context) error {
	if s.end == Source {
		return s.baseStore.Return(ctx)
	}
	return s.installFromQuarantine(ctx)
}

// LongestPrint returns an upper bound on the bytes that one commit takes in a journal of either
// format. A row holds a delta or a whole head, and twice the size of the head covers either.
func LongestPrint(row authority.Row) int64 {
	const keys, escaped = 256, 6
	return int64(2*len(row.Projection) + len(row.Events) + len(row.Receipts) + escaped*len(row.OperationID) + keys)
}

// boundJournalGrowth is LongestPrint for a given store, with previous as the state before the commit. It counts the
// deltas of format v1, because whole states would make a large Goal's history be read again to measure it.
func boundJournalGrowth(onto manifest.Binding, previous authority.Canonical, row authority.Row) int64 {
	const headerKeys = 1 << 10
	if row.Cursor == onto.Cursor+1 { // the first bound also covers the journal's header
		return LongestPrint(row) + headerKeys
	}
	hasDeltas := onto.Kind == authority.KindFile && onto.Format != authority.FormatFileV0
	if !hasDeltas || row.Cursor%footprint.CheckpointInterval == 1 {
		return LongestPrint(row)
	}
	delta, err := canonical.Diff(previous, row.Projection)
	if err != nil {
		return LongestPrint(row)
	}
	row.Projection = delta.AppendSorted(nil) // counted twice, since the head in the header can grow by as much
	return LongestPrint(row)
}

// TooLong returns a hold if copying the newer commits of one store (from) into a journal (onto) would
// make the journal longer than LoopX can read. Other kinds of store have no such limit. sizeBound is
// an upper bound on the size of those commits. Their exact size is measured only if the bound exceeds
// the limit.
func (g *Goal) TooLong(ctx context.Context, from Ref, onto manifest.Binding, sizeBound int64) ([]hold.Hold, error) {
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

func (g *Goal) checkJournalFits(ctx context.Context, from Ref, onto manifest.Binding) error {
	var journal Measure
	var newest authority.Canonical
	return g.With(ctx, from, func(store History) error {
		_, err := g.Audit(ctx, store, nil, func(row authority.Row) (err error) {
			if row.Cursor <= onto.Cursor {
				newest = append(newest[:0], row.Projection...)
				return nil
			}
			if journal == nil {
				ref := Ref{Kind: onto.Kind, Goal: g.Place.GoalID(), Identity: onto.Identity, Format: onto.Format}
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
