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
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/side"
)

func TestAbortOfAKilledRollbackReopensTheTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.appendCommits(authority.KindSQLite, "before", 2)
	r.killBehindFence(rollbackRequest())
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "step_unfinished")
	require.ErrorIs(t, r.tryCommit(authority.KindSQLite), authority.ErrFailed, "the target is not fenced")

	r.run(cutover.Request{Command: cutover.CommandAbort})

	r.assertUndoneCommands("rollback given_up frozen")
	r.requireAuthority(authority.KindSQLite)

	// A later rollback carries the commits from before and after the abort.
	r.appendCommits(authority.KindSQLite, "again", 2)
	result := r.run(rollbackRequest())
	assertExportedCount(t, 4, result)
	r.requireAuthority(authority.KindFile)
}

func TestResumeFinishesARollback(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.appendCommits(authority.KindSQLite, "later", 1)
	r.killBehindFence(rollbackRequest())

	r.run(cutover.Request{Command: cutover.CommandResume})

	r.requireAuthority(authority.KindFile)
}

func TestResumedRollbackRebuildsATruncatedExport_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigAfterCutover(t, "goal-file-v1")
	r.appendCommits(authority.KindSQLite, "after", 2)
	r.killBehindFence(rollbackRequest())
	staging := r.flow.Folder.Staging(r.readManifest().MigrationID)
	path := filepath.Join(staging, "export", filepath.Base(r.flow.Place.Journal()))
	text := r.readText(path)
	writeFile(t, path, []byte(text[:len(text)/2]))

	result := r.run(cutover.Request{Command: cutover.CommandResume})

	assertExportedCount(t, 2, result)
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
	r.requireManifestVerifies()
}

func TestRollbackThatGetsNoLocksLeavesNothingToFinish_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.appendCommits(authority.KindSQLite, "after", 2)

	release := r.holdLoopXLocks()
	r.requireRefusal(rollbackRequest(), hold.KindUnreachable, "lock_timeout")
	release()

	assert.Nil(t, r.readManifest().Intent, "the rollback left its intent")
	assert.Nil(t, r.readManifest().Rollback, "the manifest still records a rollback")
	r.requireSelectorState(fence.SelectorSelection)
	r.requireRetriedRollbackKeepsEveryCommit(2)
	var setAside []string
	for _, entry := range r.readManifest().Quarantine {
		setAside = append(setAside, filepath.Base(entry.Where))
	}
	isExport := func(name string) bool { return strings.HasPrefix(name, "export-") }
	assert.True(t, slices.ContainsFunc(setAside, isExport), "the abandoned export is not among %v", setAside)
}

func TestResumedRollbackThatGetsNoLocksReopensTheTarget_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigAfterCutover(t, "goal-file-v1")
	r.appendCommits(authority.KindSQLite, "after", 2)
	r.killBehindFence(rollbackRequest())
	require.ErrorIs(t, r.tryCommit(authority.KindSQLite), authority.ErrFailed, "the target is not fenced")

	release := r.holdLoopXLocks()
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnreachable, "lock_timeout")
	release()

	r.requireAuthority(authority.KindSQLite)

	result := r.run(rollbackRequest())
	assertExportedCount(t, 2, result)
	r.requireAuthority(authority.KindFile)
}

func TestRollbackRefusesATargetThatWasRestoredToBeforeItsPromotion(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.run(requestToSQLite(cutover.CommandImport))
	backup := r.readText(r.stagedRef().Path)
	r.appendCommits(authority.KindFile, "more", 2)
	r.migrateToSQLite()

	writeFile(t, r.flow.Place.Database(), []byte(backup))

	r.requireRefusal(rollbackRequest(), hold.KindRefused, "target_rewound")
}

func TestRollbackRefusesAnArchiveOfAnotherHistory(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	// The archive has one commit, but the name that the rollback will choose for two.
	archive := r.flow.Folder.Retained(r.readManifest().MigrationID, 2)
	require.NoError(t, os.MkdirAll(filepath.Dir(archive), 0o700))
	database := r.openSQLite(side.AccessWrite)
	_, err := export.WriteArchive(t.Context(), archive, database)
	require.NoError(t, err)
	r.commitTodoChanges(database, "later", 1)
	require.NoError(t, database.Close())

	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "archive_differs")

	r.requireAuthority(authority.KindSQLite)
}

func TestRollbackRefusesADamagedCopyOfTheOriginalMarkdown(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	damagetest.Edit(t, filepath.Join(r.flow.Place.Root(), r.readManifest().Kept.Where), flipMiddleBit)

	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "kept_files_damaged")

	r.requireSelectorState(fence.SelectorSelection)
}

func flipMiddleBit(text []byte) []byte {
	text[len(text)/2] ^= 1
	return text
}
