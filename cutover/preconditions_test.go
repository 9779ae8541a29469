package cutover_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests cover what a command refuses before its first change.

func (r *rig) editManifest(edit func(*manifest.Manifest)) {
	r.Helper()
	snap, err := r.flow.Folder.Load()
	require.NoError(r.T, err)
	edit(snap.Manifest)
	_, err = r.flow.Folder.Save(snap, snap.Manifest)
	require.NoError(r.T, err)
}

func TestPromoteOverwritesNothingThatAppearedAtTheTargetsLocation(t *testing.T) {
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	require.NoError(t, os.MkdirAll(filepath.Dir(r.flow.Place.Database()), 0o700))
	writeFile(t, r.flow.Place.Database(), []byte("somebody's file"))
	r.requireRefusalWithoutChange(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "target_in_the_way")
	require.NoError(t, os.Remove(r.flow.Place.Database()))
	r.run(cutover.Request{Command: cutover.CommandPromote})
}

func TestJournalIsNotPublishedInAFolderThatGotAnotherIdentity(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	t.Run("before the freeze", func(t *testing.T) {
		r := newTinyRig(t)
		r.migrateToSQLite()
		r.run(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindFile}})
		writeFile(t, r.flow.Place.StoreIdentity(), []byte(anotherFileIdentity))
		r.requireRefusalWithoutChange(cutoverTo(authority.KindFile), hold.KindConflict, "target_identity_changed")
		require.NoError(t, r.tryCommit(authority.KindSQLite))
	})
	t.Run("after the comparison", func(t *testing.T) {
		r := newTinyRig(t)
		r.migrateToSQLite()
		r.runThroughCompare(authority.KindFile)
		writeFile(t, r.flow.Place.StoreIdentity(), []byte(anotherFileIdentity))
		r.requireRefusalWithoutChange(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "target_in_the_way")
	})
}

func TestPromoteNeedsARefusedWriteOnRecord(t *testing.T) {
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	r.editManifest(func(m *manifest.Manifest) { m.Fence.Probes[0].Refused = false })
	r.requireRefusalWithoutChange(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "fence_not_probed")
}

func TestPromoteRefusesATargetOutsideTheRuntimeRoot(t *testing.T) {
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	r.editManifest(func(m *manifest.Manifest) { m.Target.Elsewhere = true }) // freeze admits no such target
	r.requireRefusalWithoutChange(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "target_not_promotable")
}

func TestAbortWithoutRecordNeedsAFrozenGoalAndItsSource(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	abort := cutover.Request{Command: cutover.CommandAbort, WithoutRecord: true}
	t.Run("not frozen", func(t *testing.T) {
		r := newTinyRig(t)
		r.migrateToSQLite()
		r.requireRefusalWithoutChange(abort, hold.KindRefused, "record_missing")
	})
	for source, target := range map[authority.Kind]authority.Kind{authority.KindFile: authority.KindSQLite, authority.KindSQLite: authority.KindFile} {
		t.Run(string(source), func(t *testing.T) {
			r := newTinyRig(t)
			if source == authority.KindSQLite {
				r.migrateToSQLite()
			}
			commits, path := r.listCommits(source), r.storeRef(source).Path
			r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: target}})
			require.NoError(t, errors.Join(os.RemoveAll(r.flow.Folder.Dir()), os.Rename(path, path+".away")))
			r.requireRefusalWithoutChange(abort, hold.KindRefused, "record_missing")
			if source == authority.KindSQLite { // another database at its location
				other := newTinyRig(t)
				other.ops = 100 // the store identity follows from the operation id
				other.migrateToSQLite()
				require.NoError(t, os.Rename(other.flow.Place.Database(), path))
				r.requireRefusalWithoutChange(abort, hold.KindRefused, "record_missing")
			}
			require.NoError(t, os.Rename(path+".away", path))
			r.run(abort)
			r.requireWritableWith(source, commits)
		})
	}
}

func TestMoveRefusesALoopXThatCannotBeRun(t *testing.T) {
	r := newTinyRig(t)
	r.flow.LoopX = &loopx.Installation{Program: filepath.Join(t.TempDir(), "loopx")}
	r.requireRefusalWithoutChange(cutoverTo(authority.KindSQLite), hold.KindRefused, loopx.NotUsable)
}

func TestLoopXThatIgnoresTheFreezeMustBeStopped(t *testing.T) {
	r := newTinyRig(t)
	r.installLoopX("0.5.1", "")
	request := cutoverTo(authority.KindSQLite)
	preview, _ := r.tryRun(request)
	for _, h := range preview.Plan.Holds {
		if h.Acceptable {
			request.Accept = append(request.Accept, manifest.Accepted{Hold: h.Code, Owner: "ops", Reason: "known"})
		}
	}
	r.requireRefusalWithoutChange(request, hold.KindRefused, hold.WritersRunning)
	request.WritersStopped = true
	r.run(request)
	if !slices.ContainsFunc(r.readManifest().Accepted, func(a manifest.Accepted) bool { return a.Hold == hold.WritersRunning }) {
		t.Error("the manifest does not record that the writers were stopped")
	}
}

// unsuitableDisk is a file system without the guarantees that a store needs.
type unsuitableDisk struct{ side.Stores }

func (unsuitableDisk) Suits(string) error { return errors.New("the folder is on an NFS file system") }

func TestMoveRefusesAnUnsuitableFileSystem(t *testing.T) {
	r := newTinyRig(t)
	r.flow.Stores = unsuitableDisk{r.flow.Stores}
	r.requireRefusalWithoutChange(cutoverTo(authority.KindSQLite), hold.KindRefused, "file_system_unsuitable")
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
	r := newTinyRig(t)
	r.migrateToSQLite()
	commits, stores := r.listCommits(authority.KindSQLite), r.flow.Stores
	r.flow.Stores = wrapsStores{stores, func(s side.History) side.History { return struct{ side.History }{s} }} // no side.Fencer
	if _, err := r.tryRun(cutoverTo(authority.KindFile)); hold.AsRefusal(err).Reason != "store_cannot_be_fenced" {
		t.Fatalf("got %v, want store_cannot_be_fenced", err)
	}
	r.flow.Stores = stores
	r.requireNoFile(r.flow.Place.Journal())
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestMoveRefusesASourceThatWasRestoredToBeforeThePlan(t *testing.T) {
	r := newTinyRig(t)
	restore := r.backUpFile(r.flow.Place.Journal())
	r.appendCommits(authority.KindFile, "later", 1)
	execute := r.previewRequest(cutoverTo(authority.KindSQLite), "cutover")
	restore()
	commits := r.listCommits(authority.KindFile)
	_, err := r.flow.Run(t.Context(), execute)
	if refusal := hold.AsRefusal(err); refusal.Reason != "plan_changed" || !strings.Contains(refusal.Sentence, "ends at cursor 4") {
		t.Fatalf("got %v, want plan_changed and the end of the history", err)
	}
	r.requireWritableWith(authority.KindFile, commits)
}

func TestMoveToSQLiteRefusesACommitThatItCannotHold(t *testing.T) {
	r := newTinyRig(t)
	journal := r.openStore(authority.KindFile, side.AccessWrite)
	head, err := journal.Load(t.Context())
	require.NoError(t, err)
	_, err = journal.Commit(t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: "lone-\xed\xa0\x80",
		Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
	require.NoError(t, errors.Join(err, journal.Close()))
	refusal := r.requireRefusalWithoutChange(cutoverTo(authority.KindSQLite), hold.KindRefused, "operation_id_not_unicode")
	if len(refusal.Holds) != 1 || int(refusal.Holds[0].Cursor) != r.rows+1 {
		t.Errorf("holds %+v", refusal.Holds)
	}
}

func TestDetachAndTakeTheLeadExcludeEachOther(t *testing.T) {
	r := newTinyRig(t)
	r.requireRefusalWithoutChange(cutover.Request{Command: cutover.CommandAdopt, Detach: true, TakeLead: true}, hold.KindUsage, "flags_exclude")
}

func TestHeadIsChangedOnlyInAStoreThatIsKnownToBeTheAuthority(t *testing.T) {
	t.Run("Markdown files", func(t *testing.T) {
		newMarkdownRig(t).requireRefusalWithoutChange(rebindRequest(), hold.KindRefused, "no_store_is_authority")
	})
	t.Run("migration still open", func(t *testing.T) {
		r := newTinyRig(t)
		r.run(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindSQLite}})
		r.requireRefusalWithoutChange(rebindRequest(), hold.KindRefused, "wrong_phase")
	})
}

// withoutReceipts is a store that claims to have every operation, and has no receipt of any.
type withoutReceipts struct{ side.History }

func (withoutReceipts) Receipt(context.Context, string) (authority.Receipt, error) {
	return authority.Receipt{Receipts: []byte("[]")}, nil
}

func TestHeadChangeIsNotReplayedFromACommitWithoutItsReceipt(t *testing.T) {
	r := newRigWithHead(t, claimedHeadV0())
	request, commits := upgradeHeadRequest(r.readIdentity(authority.KindFile)), r.listCommits(authority.KindFile)
	r.flow.Stores = wrapsStores{r.flow.Stores, func(s side.History) side.History { return withoutReceipts{s} }}
	r.requireRefusal(request, hold.KindUnproved, "receipt_malformed")
	if !slices.Equal(r.listCommits(authority.KindFile), commits) {
		t.Error("the head was changed")
	}
}

func TestExportDoesNotTakeAnotherArchiveForItsOwn(t *testing.T) {
	r, path := newTinyRig(t), filepath.Join(t.TempDir(), "archive.ndjson")
	_, err := r.tryExportArchive(path)
	require.NoError(t, err)
	first := r.readText(path)
	r.appendCommits(authority.KindFile, "later", 1)
	if _, err := r.tryExportArchive(path); hold.AsRefusal(err).Reason != "archive_exists" {
		t.Errorf("got %v, want archive_exists", err)
	}
	r.requireFileText(path, first)
}

func TestCopyWritesNothingWithoutAPlanOrASource(t *testing.T) {
	r, folder := newTinyRig(t), t.TempDir()
	r.migrateToSQLite()
	empty := side.Ref{Kind: authority.KindSQLite, Goal: goal, Path: filepath.Join(t.TempDir(), "empty.sqlite"), Identity: "sqlite:0123456789abcdef0123456789abcdef"}
	candidate, err := r.flow.Stores.Candidate(t.Context(), empty)
	require.NoError(t, err)
	require.NoError(t, errors.Join(candidate.Seal(t.Context()), candidate.Close()))
	before, live := fixture.TreeHash(t, folder), r.storeRef(authority.KindSQLite)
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
