package cutover_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests cover what a command refuses before its first change.

func (r *rig) editManifest(edit func(*manifest.Manifest)) {
	r.Helper()
	snapshot, err := r.flow.Folder.Load()
	require.NoError(r.T, err)
	edit(snapshot.Manifest)
	_, err = r.flow.Folder.Save(snapshot, snapshot.Manifest)
	require.NoError(r.T, err)
}

func TestPromoteOverwritesNothingThatAppearedAtTheTargetsLocation(t *testing.T) {
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	promote := cutover.Request{Command: cutover.CommandPromote}
	database := r.flow.Place.Database()
	require.NoError(t, os.MkdirAll(filepath.Dir(database), 0o700))

	writeFile(t, database, []byte("somebody's file"))
	r.requireRefusalWithoutChange(promote, hold.KindRefused, "target_in_the_way")

	require.NoError(t, os.Remove(database))
	r.run(promote)
}

func TestCutoverRefusesAJournalFolderWhoseIdentityChangedAfterThePrecopy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.run(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindFile}})

	writeFile(t, r.flow.Place.StoreIdentity(), []byte(anotherFileIdentity))

	r.requireRefusalWithoutChange(cutoverTo(authority.KindFile), hold.KindConflict, "target_identity_changed")
	assert.NoError(t, r.tryCommit(authority.KindSQLite), "the source is not writable")
}

func TestPromoteRefusesAJournalFolderWhoseIdentityChangedAfterTheComparison(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.runThroughCompare(authority.KindFile)
	promote := cutover.Request{Command: cutover.CommandPromote}

	writeFile(t, r.flow.Place.StoreIdentity(), []byte(anotherFileIdentity))

	r.requireRefusalWithoutChange(promote, hold.KindRefused, "target_in_the_way")
}

func TestPromoteNeedsARefusedWriteOnRecord(t *testing.T) {
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	promote := cutover.Request{Command: cutover.CommandPromote}

	r.editManifest(func(m *manifest.Manifest) { m.Fence.Probes[0].Refused = false })

	r.requireRefusalWithoutChange(promote, hold.KindRefused, "fence_not_probed")
}

func TestPromoteRefusesATargetOutsideTheRuntimeRoot(t *testing.T) {
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	promote := cutover.Request{Command: cutover.CommandPromote}

	r.editManifest(func(m *manifest.Manifest) { m.Target.Elsewhere = true }) // freeze admits no such target

	r.requireRefusalWithoutChange(promote, hold.KindRefused, "target_not_promotable")
}

func TestOpenMigrationRefusesAnotherTarget(t *testing.T) {
	r := newTinyRig(t)
	importInto := func(name string) cutover.Request {
		request := requestToSQLite(cutover.CommandImport)
		request.To.Path = filepath.Join(t.TempDir(), name)
		return request
	}
	r.run(importInto("a.sqlite"))

	r.requireRefusal(freezeToSQLite(), hold.KindRefused, "target_differs")
	r.requireRefusal(importInto("b.sqlite"), hold.KindRefused, "target_differs")
}

func TestFreezeRefusesAnUnreadableOutbox(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	loop := filepath.Join(r.flow.Place.ShadowOutbox(), "todos")
	require.NoError(t, os.MkdirAll(filepath.Dir(loop), 0o700))
	require.NoError(t, os.Symlink("todos", loop))
	r.skipsRootHash = true // keeps the rig from hashing the tree, which the loop would fail

	r.requireRefusal(freezeToSQLite(), hold.KindUnproved, "surroundings_unreadable")

	r.requireSelectorState(fence.SelectorAbsent)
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
	preview, err := r.tryRun(request)
	require.NotNil(t, preview.Plan, "the preview has no plan: %v", err)
	for _, h := range preview.Plan.Holds {
		if h.Acceptable {
			request.Accept = append(request.Accept, manifest.Accepted{Hold: h.Code, Owner: "ops", Reason: "known"})
		}
	}

	r.requireRefusalWithoutChange(request, hold.KindRefused, hold.WritersRunning)

	request.WritersStopped = true
	r.run(request)

	var recorded []string
	for _, accepted := range r.readManifest().Accepted {
		recorded = append(recorded, accepted.Hold)
	}
	assert.Contains(t, recorded, hold.WritersRunning, "the manifest does not record that the writers were stopped")
}

// unsuitableDiskStores reports a file system without the guarantees that a store needs.
type unsuitableDiskStores struct{ side.Stores }

func (unsuitableDiskStores) Suits(string) error {
	return errors.New("the folder is on an NFS file system")
}

func TestMoveRefusesAnUnsuitableFileSystem(t *testing.T) {
	r := newTinyRig(t)
	r.flow.Stores = unsuitableDiskStores{r.flow.Stores}

	r.requireRefusalWithoutChange(cutoverTo(authority.KindSQLite), hold.KindRefused, "file_system_unsuitable")
}

// wrappingStores wraps each store that it opens.
type wrappingStores struct {
	side.Stores
	wrap func(side.History) side.History
}

func (s wrappingStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	store, err := s.Stores.Open(ctx, ref)
	if err != nil {
		return nil, err
	}
	return s.wrap(store), nil
}

func TestMoveRefusesASourceDatabaseThatCannotBeFenced(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	commits := r.listCommits(authority.KindSQLite)
	stores := r.flow.Stores
	hideFencer := func(s side.History) side.History { return struct{ side.History }{s} }
	r.flow.Stores = wrappingStores{Stores: stores, wrap: hideFencer}

	_, err := r.tryRun(cutoverTo(authority.KindFile))

	assertErrorReason(t, err, "store_cannot_be_fenced")
	r.requireNoFile(r.flow.Place.Journal())

	r.flow.Stores = stores
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestMoveRefusesASourceThatWasRestoredToBeforeThePlan(t *testing.T) {
	r := newTinyRig(t)
	restoreOlder := r.backUpFile(r.flow.Place.Journal())
	r.appendCommits(authority.KindFile, "later", 1)
	request := r.previewRequest(cutoverTo(authority.KindSQLite), "cutover")
	restoreOlder()
	commits := r.listCommits(authority.KindFile)

	_, err := r.flow.Run(t.Context(), request)

	assertErrorReason(t, err, "plan_changed")
	assert.Contains(t, hold.AsRefusal(err).Sentence, "ends at cursor 4", "the message omits the end of the history")
	r.requireWritableWith(authority.KindFile, commits)
}

func TestMoveToSQLiteRefusesACommitThatItCannotHold(t *testing.T) {
	r := newTinyRig(t)
	const loneSurrogate = "\xed\xa0\x80"
	r.commitJournalProjection("lone-"+loneSurrogate, r.readHead(authority.KindFile).Projection)
	request := cutoverTo(authority.KindSQLite)

	refusal := r.requireRefusalWithoutChange(request, hold.KindRefused, "operation_id_not_unicode")

	require.Len(t, refusal.Holds, 1, "wrong number of holds")
	assert.EqualValues(t, r.rows+1, refusal.Holds[0].Cursor, "the hold names the wrong commit")
}

// commitJournalProjection commits a head without events or receipts.
func (r *rig) commitJournalProjection(operation string, projection []byte) {
	r.Helper()
	revision := r.readHead(authority.KindFile).Revision
	journal := r.openStore(authority.KindFile, side.AccessWrite)
	_, err := journal.Commit(r.Context(), authority.CommitRequest{
		Expected:    revision,
		OperationID: operation,
		Events:      []byte("[]"),
		Projection:  projection,
		Receipts:    []byte("[]"),
	})
	require.NoError(r.T, err)
	require.NoError(r.T, journal.Close())
}

func TestDetachAndTakeTheLeadExcludeEachOther(t *testing.T) {
	r := newTinyRig(t)
	adopt := cutover.Request{Command: cutover.CommandAdopt, Detach: true, TakeLead: true}

	r.requireRefusalWithoutChange(adopt, hold.KindUsage, "flags_exclude")
}

func TestExportDoesNotTakeAnotherArchiveForItsOwn(t *testing.T) {
	r := newTinyRig(t)
	path := filepath.Join(t.TempDir(), "archive.ndjson")
	_, err := r.tryExportArchive(path)
	require.NoError(t, err)
	first := r.readText(path)
	r.appendCommits(authority.KindFile, "later", 1)

	_, err = r.tryExportArchive(path)

	assertErrorReason(t, err, "archive_exists")
	r.requireFileText(path, first)
}

func TestRefusedCopyWritesNothing(t *testing.T) {
	r := newTinyRigAfterCutover(t)
	live := r.storeRef(authority.KindSQLite)
	empty := side.Ref{
		Kind:     authority.KindSQLite,
		Goal:     goal,
		Path:     filepath.Join(t.TempDir(), "empty.sqlite"),
		Identity: "sqlite:0123456789abcdef0123456789abcdef",
	}
	candidate, err := r.flow.Stores.Candidate(t.Context(), empty)
	require.NoError(t, err)
	require.NoError(t, candidate.Seal(t.Context()))
	require.NoError(t, candidate.Close())

	for reason, test := range map[string]struct {
		from    side.Ref
		to      authority.Kind
		execute bool
	}{
		"plan_required":      {from: live, to: authority.KindSQLite, execute: true},
		"source_empty":       {from: empty, to: authority.KindSQLite},
		"pair_not_supported": {from: live, to: authority.KindLegacy},
	} {
		t.Run(reason, func(t *testing.T) {
			folder := t.TempDir()
			before := fixture.TreeHash(t, folder)
			to := side.Ref{Kind: test.to, Goal: goal, Path: filepath.Join(folder, "copy")}
			request := cutover.Request{Command: cutover.CommandImport, OperationID: "copy", Execute: test.execute}

			_, err := r.flow.CopyAlone(t.Context(), request, test.from, to)

			assertErrorReason(t, err, reason)
			assert.Empty(t, before.Diff(fixture.TreeHash(t, folder)), "the refused copy wrote files")
		})
	}
}
