package cutover_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests cover what a command refuses before its first change.

// refusedUnchanged fails unless the command is refused and leaves the runtime root as it was.
func (r *rig) refusedUnchanged(request cutover.Request, kind hold.Kind, reason string) *hold.Refusal {
	r.Helper()
	before := r.tree()
	refusal := r.refused(request, kind, reason)
	if changed := before.Diff(r.tree()); len(changed) != 0 {
		r.Fatalf("the refused %s changed %v", request.Command, changed)
	}
	return refusal
}

func (r *rig) editManifest(edit func(*manifest.Manifest)) {
	r.Helper()
	snap, err := r.flow.Folder.Load()
	must(r.T, err)
	edit(snap.Manifest)
	_, err = r.flow.Folder.Save(snap, snap.Manifest)
	must(r.T, err)
}

const anotherFileIdentity = "file:ffffffffffffffffffffffffffffffff"

func TestPromoteOverwritesNothingThatAppearedAtTheTargetsLocation(t *testing.T) {
	r := tinyRig(t)
	r.compared(authority.KindSQLite)
	must(t, os.MkdirAll(filepath.Dir(r.flow.Place.Database()), 0o700))
	put(t, r.flow.Place.Database(), []byte("somebody's file"))
	r.refusedUnchanged(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "target_in_the_way")
	must(t, os.Remove(r.flow.Place.Database()))
	r.do(cutover.Request{Command: cutover.CommandPromote})
}

func TestJournalIsNotPublishedInAFolderThatGotAnotherIdentity(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	t.Run("before the freeze", func(t *testing.T) {
		r := tinyRig(t)
		r.forward()
		r.do(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindFile}})
		put(t, r.flow.Place.StoreIdentity(), []byte(anotherFileIdentity))
		r.refusedUnchanged(cutoverTo(authority.KindFile), hold.KindConflict, "target_identity_changed")
		must(t, r.write(authority.KindSQLite))
	})
	t.Run("after the comparison", func(t *testing.T) {
		r := tinyRig(t)
		r.forward()
		r.compared(authority.KindFile)
		put(t, r.flow.Place.StoreIdentity(), []byte(anotherFileIdentity))
		r.refusedUnchanged(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "target_in_the_way")
	})
}

func TestPromoteNeedsARefusedWriteOnRecord(t *testing.T) {
	r := tinyRig(t)
	r.compared(authority.KindSQLite)
	r.editManifest(func(m *manifest.Manifest) { m.Fence.Probes[0].Refused = false })
	r.refusedUnchanged(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "fence_not_probed")
}

func TestPromoteRefusesATargetOutsideTheRuntimeRoot(t *testing.T) {
	r := tinyRig(t)
	r.compared(authority.KindSQLite)
	r.editManifest(func(m *manifest.Manifest) { m.Target.Elsewhere = true }) // freeze admits no such target
	r.refusedUnchanged(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "target_not_promotable")
}

func TestAbortWithoutRecordNeedsAFrozenGoalAndItsSource(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	abort := cutover.Request{Command: cutover.CommandAbort, WithoutRecord: true}
	t.Run("not frozen", func(t *testing.T) {
		r := tinyRig(t)
		r.forward()
		r.refusedUnchanged(abort, hold.KindRefused, "record_missing")
	})
	for source, target := range map[authority.Kind]authority.Kind{authority.KindFile: authority.KindSQLite, authority.KindSQLite: authority.KindFile} {
		t.Run(string(source), func(t *testing.T) {
			r := tinyRig(t)
			if source == authority.KindSQLite {
				r.forward()
			}
			commits, path := r.commitsOf(source), r.home(source).Path
			r.do(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: target}})
			must(t, errors.Join(os.RemoveAll(r.flow.Folder.Dir()), os.Rename(path, path+".away")))
			r.refusedUnchanged(abort, hold.KindRefused, "record_missing")
			if source == authority.KindSQLite { // another database at its location
				other := tinyRig(t)
				other.ops = 100 // the store identity follows from the operation id
				other.forward()
				must(t, os.Rename(other.flow.Place.Database(), path))
				r.refusedUnchanged(abort, hold.KindRefused, "record_missing")
			}
			must(t, os.Rename(path+".away", path))
			r.do(abort)
			r.writableWith(source, commits)
		})
	}
}

func TestMoveRefusesALoopXThatCannotBeRun(t *testing.T) {
	r := tinyRig(t)
	r.flow.LoopX = &loopx.Installation{Program: filepath.Join(t.TempDir(), "loopx")}
	r.refusedUnchanged(cutoverTo(authority.KindSQLite), hold.KindRefused, loopx.NotUsable)
}

func TestLoopXThatIgnoresTheFreezeMustBeStopped(t *testing.T) {
	r := tinyRig(t)
	r.installLoopX("0.5.1", "")
	request := cutoverTo(authority.KindSQLite)
	preview, _ := r.try(request)
	for _, h := range preview.Plan.Holds {
		if h.Acceptable {
			request.Accept = append(request.Accept, manifest.Accepted{Hold: h.Code, Owner: "ops", Reason: "known"})
		}
	}
	r.refusedUnchanged(request, hold.KindRefused, hold.WritersRunning)
	request.WritersStopped = true
	r.do(request)
	if !slices.ContainsFunc(r.manifest().Accepted, func(a manifest.Accepted) bool { return a.Hold == hold.WritersRunning }) {
		t.Error("the manifest does not record that the writers were stopped")
	}
}

// unsuitableDisk is a file system without the guarantees that a store needs.
type unsuitableDisk struct{ side.Stores }

func (unsuitableDisk) Suits(string) error { return errors.New("the folder is on an NFS file system") }

func TestMoveRefusesAnUnsuitableFileSystem(t *testing.T) {
	r := tinyRig(t)
	r.flow.Stores = unsuitableDisk{r.flow.Stores}
	r.refusedUnchanged(cutoverTo(authority.KindSQLite), hold.KindRefused, "file_system_unsuitable")
}

// wrapsStores wraps each store that it opens.
type wrapsStores struct {
	side.Stores
	wrap func(side.History) side.History
}

func (s wrapsStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	store, err := s.Stores.Open(ctx, ref)
	if err != nil {
		return nil, err
	}
	return s.wrap(store), nil
}

func TestDatabaseThatCannotBeFencedIsNotLeft(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	commits, stores := r.commitsOf(authority.KindSQLite), r.flow.Stores
	r.flow.Stores = wrapsStores{stores, func(s side.History) side.History { return struct{ side.History }{s} }} // no side.Fencer
	if _, err := r.try(cutoverTo(authority.KindFile)); hold.AsRefusal(err).Reason != "store_cannot_be_fenced" {
		t.Fatalf("got %v, want store_cannot_be_fenced", err)
	}
	r.flow.Stores = stores
	r.lacksFile(r.flow.Place.Journal())
	r.do(cutover.Request{Command: cutover.CommandAbort})
	r.writableWith(authority.KindSQLite, commits)
}

func TestMoveRefusesASourceThatWasRestoredToBeforeThePlan(t *testing.T) {
	r := tinyRig(t)
	restore := r.backup(r.flow.Place.Journal())
	r.commits(authority.KindFile, "later", 1)
	execute := r.printed(cutoverTo(authority.KindSQLite), "cutover")
	restore()
	commits := r.commitsOf(authority.KindFile)
	_, err := r.flow.Run(t.Context(), execute)
	if refusal := hold.AsRefusal(err); refusal.Reason != "plan_changed" || !strings.Contains(refusal.Sentence, "ends at cursor 4") {
		t.Fatalf("got %v, want plan_changed and the end of the history", err)
	}
	r.writableWith(authority.KindFile, commits)
}

func TestMoveToSQLiteRefusesACommitThatItCannotHold(t *testing.T) {
	r := tinyRig(t)
	journal := r.open(authority.KindFile, side.AccessWrite)
	head, err := journal.Load(t.Context())
	must(t, err)
	_, err = journal.Commit(t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: "lone-\xed\xa0\x80",
		Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
	must(t, errors.Join(err, journal.Close()))
	refusal := r.refusedUnchanged(cutoverTo(authority.KindSQLite), hold.KindRefused, "operation_id_not_unicode")
	if len(refusal.Holds) != 1 || int(refusal.Holds[0].Cursor) != r.rows+1 {
		t.Errorf("holds %+v", refusal.Holds)
	}
}

func TestDetachAndTakeTheLeadExcludeEachOther(t *testing.T) {
	r := tinyRig(t)
	r.refusedUnchanged(cutover.Request{Command: cutover.CommandAdopt, Detach: true, TakeLead: true}, hold.KindUsage, "flags_exclude")
}

func TestHeadIsChangedOnlyInAStoreThatIsKnownToBeTheAuthority(t *testing.T) {
	t.Run("Markdown files", func(t *testing.T) {
		newFilesRig(t).refusedUnchanged(onlyRebind(), hold.KindRefused, "no_store_is_authority")
	})
	t.Run("migration still open", func(t *testing.T) {
		r := tinyRig(t)
		r.do(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindSQLite}})
		r.refusedUnchanged(onlyRebind(), hold.KindRefused, "wrong_phase")
	})
}

// withoutReceipts is a store that claims to have every operation, and has no receipt of any.
type withoutReceipts struct{ side.History }

func (withoutReceipts) Receipt(context.Context, string) (authority.Receipt, error) {
	return authority.Receipt{Receipts: []byte("[]")}, nil
}

func TestHeadChangeIsNotReplayedFromACommitWithoutItsReceipt(t *testing.T) {
	r := coordinated(t, claimedV0())
	request, commits := upgradeTo(r.identity(authority.KindFile)), r.commitsOf(authority.KindFile)
	r.flow.Stores = wrapsStores{r.flow.Stores, func(s side.History) side.History { return withoutReceipts{s} }}
	r.refused(request, hold.KindUnproved, "receipt_malformed")
	if !slices.Equal(r.commitsOf(authority.KindFile), commits) {
		t.Error("the head was changed")
	}
}

// exportArchive previews and executes the export of the journal.
func (r *rig) exportArchive(path string) (cutover.Result, error) {
	from := r.home(authority.KindFile)
	preview, err := r.flow.ExportArchive(r.Context(), cutover.Request{Command: "export", OperationID: "export"}, from, path)
	if err != nil {
		return preview, err
	}
	return r.flow.ExportArchive(r.Context(), preview.Next[0].Do, from, path)
}

func TestExportDoesNotTakeAnotherArchiveForItsOwn(t *testing.T) {
	r, path := tinyRig(t), filepath.Join(t.TempDir(), "archive.ndjson")
	_, err := r.exportArchive(path)
	must(t, err)
	first := r.text(path)
	r.commits(authority.KindFile, "later", 1)
	if _, err := r.exportArchive(path); hold.AsRefusal(err).Reason != "archive_exists" {
		t.Errorf("got %v, want archive_exists", err)
	}
	r.stands(path, first)
}

func TestCopyWritesNothingWithoutAPlanOrASource(t *testing.T) {
	r, folder := tinyRig(t), t.TempDir()
	r.forward()
	empty := side.Ref{Kind: authority.KindSQLite, Goal: goal, Path: filepath.Join(t.TempDir(), "empty.sqlite"), Identity: "sqlite:0123456789abcdef0123456789abcdef"}
	candidate, err := r.flow.Stores.Candidate(t.Context(), empty)
	must(t, err)
	must(t, errors.Join(candidate.Seal(t.Context()), candidate.Close()))
	before, live := fixture.TreeHash(t, folder), r.home(authority.KindSQLite)
	for reason, c := range map[string]struct {
		execute bool
		from    side.Ref
		to      authority.Kind
	}{
		"plan_required":      {true, live, authority.KindSQLite},
		"source_empty":       {false, empty, authority.KindSQLite},
		"pair_not_supported": {false, live, authority.KindLegacy},
	} {
		to := side.Ref{Kind: c.to, Goal: goal, Path: filepath.Join(folder, "copy")}
		_, err := r.flow.CopyAlone(t.Context(), cutover.Request{Command: cutover.CommandImport, OperationID: "copy", Execute: c.execute}, c.from, to)
		if hold.AsRefusal(err).Reason != reason {
			t.Errorf("got %v, want %s", err, reason)
		}
	}
	if written := before.Diff(fixture.TreeHash(t, folder)); len(written) != 0 {
		t.Errorf("written: %v", written)
	}
}
