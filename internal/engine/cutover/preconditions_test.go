package cutover_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// These tests cover what a command refuses before its first change.

func editManifest(r *rig.Rig, edit func(*manifest.Manifest)) {
	r.Helper()
	snapshot, err := r.Flow.Folder.Load()
	require.NoError(r.T, err)
	edit(snapshot.Manifest)
	_, err = r.Flow.Folder.Save(snapshot, snapshot.Manifest)
	require.NoError(r.T, err)
}

func TestPromoteOverwritesNothingThatAppearedAtTheTargetsLocation(t *testing.T) {
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	promote := request.Request{Command: request.CommandPromote}
	database := r.Flow.Place.Database()
	require.NoError(t, os.MkdirAll(filepath.Dir(database), 0o700))

	rig.WriteFile(t, database, []byte("somebody's file"))
	r.RequireRefusalWithoutChange(promote, failure.KindRefused, "target_in_the_way")

	require.NoError(t, os.Remove(database))
	r.Run(promote)
}

func TestCutoverRefusesAJournalFolderWhoseIdentityChangedAfterThePrecopy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.Run(request.Request{Command: request.CommandImport, To: request.Target{Kind: authority.KindFile}})

	rig.WriteFile(t, r.Flow.Place.StoreIdentity(), []byte(rig.AnotherFileIdentity))

	r.RequireRefusalWithoutChange(rig.CutoverTo(authority.KindFile), failure.KindConflict, "target_identity_changed")
	assert.NoError(t, r.TryCommit(authority.KindSQLite), "the source is not writable")
}

func TestPromoteRefusesAJournalFolderWhoseIdentityChangedAfterTheComparison(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.RunThroughCompare(authority.KindFile)
	promote := request.Request{Command: request.CommandPromote}

	rig.WriteFile(t, r.Flow.Place.StoreIdentity(), []byte(rig.AnotherFileIdentity))

	r.RequireRefusalWithoutChange(promote, failure.KindRefused, "target_in_the_way")
}

func TestPromoteNeedsARefusedWriteOnRecord(t *testing.T) {
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	promote := request.Request{Command: request.CommandPromote}

	editManifest(r, func(m *manifest.Manifest) { m.Fence.Probes[0].Refused = false })

	r.RequireRefusalWithoutChange(promote, failure.KindRefused, "fence_not_probed")
}

func TestPromoteRefusesATargetOutsideTheRuntimeRoot(t *testing.T) {
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	promote := request.Request{Command: request.CommandPromote}

	editManifest(r, func(m *manifest.Manifest) { m.Target.Elsewhere = true }) // freeze admits no such target

	r.RequireRefusalWithoutChange(promote, failure.KindRefused, "target_not_promotable")
}

func TestOpenMigrationRefusesAnotherTarget(t *testing.T) {
	r := rig.NewTiny(t)
	importInto := func(name string) request.Request {
		request := rig.RequestToSQLite(request.CommandImport)
		request.To.Path = filepath.Join(t.TempDir(), name)
		return request
	}
	r.Run(importInto("a.sqlite"))

	r.RequireRefusal(rig.FreezeToSQLite(), failure.KindRefused, "target_differs")
	r.RequireRefusal(importInto("b.sqlite"), failure.KindRefused, "target_differs")
}

func TestFreezeRefusesAnUnreadableOutbox(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	loop := filepath.Join(r.Flow.Place.ShadowOutbox(), "todos")
	require.NoError(t, os.MkdirAll(filepath.Dir(loop), 0o700))
	require.NoError(t, os.Symlink("todos", loop))
	r.SkipsRootHash = true // keeps the rig from hashing the tree, which the loop would fail

	r.RequireRefusal(rig.FreezeToSQLite(), failure.KindUnproved, "surroundings_unreadable")

	r.RequireSelectorState(fence.SelectorAbsent)
}

func TestMoveRefusesALoopXThatCannotBeRun(t *testing.T) {
	r := rig.NewTiny(t)
	r.Flow.LoopX = &loopx.Installation{Program: filepath.Join(t.TempDir(), "loopx")}

	r.RequireRefusalWithoutChange(rig.CutoverTo(authority.KindSQLite), failure.KindRefused, loopx.NotUsable)
}

func TestLoopXThatIgnoresTheFreezeMustBeStopped(t *testing.T) {
	r := rig.NewTiny(t)
	r.InstallLoopX("0.5.1", "")
	request := rig.CutoverTo(authority.KindSQLite)
	preview, err := r.TryRun(request)
	require.NotNil(t, preview.Plan, "the preview has no plan: %v", err)
	for _, h := range preview.Plan.Holds {
		if h.Acceptable {
			request.Accept = append(request.Accept, manifest.Accepted{Hold: h.Code, Owner: "ops", Reason: "known"})
		}
	}

	r.RequireRefusalWithoutChange(request, failure.KindRefused, hold.WritersRunning)

	request.WritersStopped = true
	r.Run(request)

	var recorded []string
	for _, accepted := range r.ReadManifest().Accepted {
		recorded = append(recorded, accepted.Hold)
	}
	assert.Contains(t, recorded, hold.WritersRunning, "the manifest does not record that the writers were stopped")
}

// unsuitableDiskStores reports a file system without the guarantees that a store needs.
type unsuitableDiskStores struct{ driver.Drivers }

func (unsuitableDiskStores) Suits(string) error {
	return errors.New("the folder is on an NFS file system")
}

func TestMoveRefusesAnUnsuitableFileSystem(t *testing.T) {
	r := rig.NewTiny(t)
	r.Flow.Stores = unsuitableDiskStores{r.Flow.Stores}

	r.RequireRefusalWithoutChange(rig.CutoverTo(authority.KindSQLite), failure.KindRefused, "file_system_unsuitable")
}

func TestMoveRefusesASourceDatabaseThatCannotBeFenced(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	commits := r.ListCommits(authority.KindSQLite)
	stores := r.Flow.Stores
	hideFencer := func(s authority.History) authority.History { return struct{ authority.History }{s} }
	r.Flow.Stores = rig.WrappingStores{Drivers: stores, Wrap: hideFencer}

	_, err := r.TryRun(rig.CutoverTo(authority.KindFile))

	rig.AssertErrorReason(t, err, "store_cannot_be_fenced")
	r.RequireNoFile(r.Flow.Place.Journal())

	r.Flow.Stores = stores
	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireWritableWith(authority.KindSQLite, commits)
}

func TestMoveRefusesASourceThatWasRestoredToBeforeThePlan(t *testing.T) {
	r := rig.NewTiny(t)
	restoreOlder := r.BackUpFile(r.Flow.Place.Journal())
	r.AppendCommits(authority.KindFile, "later", 1)
	request := r.PreviewRequest(rig.CutoverTo(authority.KindSQLite), "cutover")
	restoreOlder()
	commits := r.ListCommits(authority.KindFile)

	_, err := r.Flow.Run(t.Context(), request)

	rig.AssertErrorReason(t, err, "plan_changed")
	assert.Contains(t, failure.AsRefusal(err).Sentence, "ends at cursor 4", "the message omits the end of the history")
	r.RequireWritableWith(authority.KindFile, commits)
}

func TestMoveToSQLiteRefusesACommitThatItCannotHold(t *testing.T) {
	r := rig.NewTiny(t)
	const loneSurrogate = "\xed\xa0\x80"
	r.CommitJournalProjection("lone-"+loneSurrogate, r.ReadHead(authority.KindFile).Projection)
	request := rig.CutoverTo(authority.KindSQLite)

	refusal := r.RequireRefusalWithoutChange(request, failure.KindRefused, "operation_id_not_unicode")

	require.Len(t, refusal.Holds, 1, "wrong number of holds")
	assert.EqualValues(t, r.Rows+1, refusal.Holds[0].Cursor, "the hold names the wrong commit")
}

func TestDetachAndTakeTheLeadExcludeEachOther(t *testing.T) {
	r := rig.NewTiny(t)
	adopt := request.Request{Command: request.CommandAdopt, Detach: true, TakeLead: true}

	r.RequireRefusalWithoutChange(adopt, failure.KindUsage, "flags_exclude")
}

func TestExportDoesNotTakeAnotherArchiveForItsOwn(t *testing.T) {
	r := rig.NewTiny(t)
	path := filepath.Join(t.TempDir(), "archive.ndjson")
	_, err := r.TryExportArchive(path)
	require.NoError(t, err)
	first := r.ReadText(path)
	r.AppendCommits(authority.KindFile, "later", 1)

	_, err = r.TryExportArchive(path)

	rig.AssertErrorReason(t, err, "archive_exists")
	r.RequireFileText(path, first)
}

func TestRefusedCopyWritesNothing(t *testing.T) {
	r := rig.NewTinyAfterCutover(t)
	live := r.StoreRef(authority.KindSQLite)
	empty := driver.Ref{
		Kind:     authority.KindSQLite,
		Goal:     rig.Goal,
		Path:     filepath.Join(t.TempDir(), "empty.sqlite"),
		Identity: "sqlite:0123456789abcdef0123456789abcdef",
	}
	candidate, err := r.Flow.Stores.Candidate(t.Context(), empty)
	require.NoError(t, err)
	require.NoError(t, candidate.Seal(t.Context()))
	require.NoError(t, candidate.Close())

	for reason, test := range map[string]struct {
		from    driver.Ref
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
			to := driver.Ref{Kind: test.to, Goal: rig.Goal, Path: filepath.Join(folder, "copy")}
			request := request.Request{Command: request.CommandImport, OperationID: "copy", Execute: test.execute}

			_, err := r.Flow.CopyAlone(t.Context(), request, test.from, to)

			rig.AssertErrorReason(t, err, reason)
			assert.Empty(t, before.Diff(fixture.TreeHash(t, folder)), "the refused copy wrote files")
		})
	}
}
