package cutover_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestAbortOfAKilledRollbackReopensTheTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AppendCommits(authority.KindSQLite, "before", 2)
	r.KillBehindFence(rig.RollbackRequest())
	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "step_unfinished")
	require.ErrorIs(t, r.TryCommit(authority.KindSQLite), authority.ErrFailed, "the target is not fenced")

	r.Run(request.Request{Command: request.CommandAbort})

	r.AssertUndoneCommands("rollback given_up frozen")
	r.RequireAuthority(authority.KindSQLite)

	// A later rollback carries the commits from before and after the abort.
	r.AppendCommits(authority.KindSQLite, "again", 2)
	result := r.Run(rig.RollbackRequest())
	rig.AssertExportedCount(t, 4, result)
	r.RequireAuthority(authority.KindFile)
}

func TestResumeFinishesARollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AppendCommits(authority.KindSQLite, "later", 1)
	r.KillBehindFence(rig.RollbackRequest())

	r.Run(request.Request{Command: request.CommandResume})

	r.RequireAuthority(authority.KindFile)
}

func TestResumedRollbackRebuildsATruncatedExport_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	r.AppendCommits(authority.KindSQLite, "after", 2)
	r.KillBehindFence(rig.RollbackRequest())
	staging := r.Flow.Folder.Staging(r.ReadManifest().MigrationID)
	path := filepath.Join(staging, "export", filepath.Base(r.Flow.Place.Journal()))
	text := r.ReadText(path)
	rig.WriteFile(t, path, []byte(text[:len(text)/2]))

	result := r.Run(request.Request{Command: request.CommandResume})

	rig.AssertExportedCount(t, 2, result)
	r.RequireAuthority(authority.KindFile)
	r.RequireFixtureReceipts(authority.KindFile, "goal-file-v1")
	r.RequireManifestVerifies()
}

func TestRollbackThatGetsNoLocksLeavesNothingToFinish_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AppendCommits(authority.KindSQLite, "after", 2)

	release := r.HoldLoopXLocks()
	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnreachable, "lock_timeout")
	release()

	assert.Nil(t, r.ReadManifest().Intent, "the rollback left its intent")
	assert.Nil(t, r.ReadManifest().Rollback, "the manifest still records a rollback")
	r.RequireSelectorState(fence.SelectorSelection)
	requireRetriedRollbackKeepsEveryCommit(r, 2)
	var setAside []string
	for _, entry := range r.ReadManifest().Quarantine {
		setAside = append(setAside, filepath.Base(entry.Where))
	}
	isExport := func(name string) bool { return strings.HasPrefix(name, "export-") }
	assert.True(t, slices.ContainsFunc(setAside, isExport), "the abandoned export is not among %v", setAside)
}

func TestResumedRollbackThatGetsNoLocksReopensTheTarget_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	r.AppendCommits(authority.KindSQLite, "after", 2)
	r.KillBehindFence(rig.RollbackRequest())
	require.ErrorIs(t, r.TryCommit(authority.KindSQLite), authority.ErrFailed, "the target is not fenced")

	release := r.HoldLoopXLocks()
	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnreachable, "lock_timeout")
	release()

	r.RequireAuthority(authority.KindSQLite)

	result := r.Run(rig.RollbackRequest())
	rig.AssertExportedCount(t, 2, result)
	r.RequireAuthority(authority.KindFile)
}

func TestRollbackRefusesATargetThatWasRestoredToBeforeItsPromotion(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.Run(rig.RequestToSQLite(request.CommandImport))
	backup := r.ReadText(r.StagedRef().Path)
	r.AppendCommits(authority.KindFile, "more", 2)
	r.MigrateToSQLite()

	rig.WriteFile(t, r.Flow.Place.Database(), []byte(backup))

	r.RequireRefusal(rig.RollbackRequest(), failure.KindRefused, "target_rewound")
}

func TestRollbackRefusesAnArchiveOfAnotherHistory(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.MigrateToSQLite()
	// The archive has one commit, but the name that the rollback will choose for two.
	archive := r.Flow.Folder.Retained(r.ReadManifest().MigrationID, 2)
	require.NoError(t, os.MkdirAll(filepath.Dir(archive), 0o700))
	database := r.OpenSQLite(driver.AccessWrite)
	_, err := export.WriteArchive(t.Context(), archive, database)
	require.NoError(t, err)
	r.CommitTodoChanges(database, "later", 1)
	require.NoError(t, database.Close())

	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindUnproved, "archive_differs")

	r.RequireAuthority(authority.KindSQLite)
}

func TestRollbackRefusesADamagedCopyOfTheOriginalMarkdown(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.MigrateToSQLite()
	damagetest.Edit(t, filepath.Join(r.Flow.Place.Root(), r.ReadManifest().Kept.Where), flipMiddleBit)

	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindUnproved, "kept_files_damaged")

	r.RequireSelectorState(fence.SelectorSelection)
}

func flipMiddleBit(text []byte) []byte {
	text[len(text)/2] ^= 1
	return text
}
