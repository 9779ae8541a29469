package cutover_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/records/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

func TestResumeClosesTheManifestAfterLoopXHasMovedTheGoalBack(t *testing.T) {
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.appendCommits(authority.KindSQLite, "later", 1)
	r.moveToJournalAsLoopXDoes()
	refusal := r.requireRefusal(rollbackRequest(), hold.KindUnproved, "target_not_authority")
	assert.Contains(t, refusal.Sentence, "the Goal is in the journal now", "wrong cause")

	r.run(resumeRequest())

	assert.Equal(t, manifest.PhaseRolledBack, r.readManifest().Phase, "the manifest is not closed")
	r.requireReceipt(authority.KindFile, "later-0")
}

func TestResumeKeepsTheManifestIfTheSourceLacksMigratedCommits(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	restoreJournal := r.backUpFile(r.flow.Place.Journal())
	r.appendCommits(authority.KindFile, "migrated", 1)
	r.cutoverAndRequireSQLite()
	restoreJournal()
	require.NoError(t, os.Remove(r.flow.Place.Database()))
	require.NoError(t, os.Remove(r.flow.Place.Selector()))

	r.requireRefusal(resumeRequest(), hold.KindUnproved, "store_not_as_bound")

	assert.Equal(t, manifest.PhasePromoted, r.readManifest().Phase, "the manifest was closed")
}

func TestResumeComparesTheStoresAgainUnderTheLocks(t *testing.T) {
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.moveToJournalAsLoopXDoes()
	execute := r.previewRequest(resumeRequest(), "repair")
	r.asSoonAs(func() bool { return pathname.Exists(r.flow.Place.MaintenanceLock() + ".ts-effect.lock") },
		func() { r.appendCommits(authority.KindSQLite, "meanwhile", 1) })

	_, err := r.tryDispatch(execute)

	assertErrorReason(t, err, hold.Outdated)
}

func TestFrozenRollbackIsUndoneWithAManifestFromBeforeThePromotion(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	restoreManifest := r.migrateWithManifestBackup()
	r.appendCommits(authority.KindSQLite, "later", 1)
	commits := r.listCommits(authority.KindSQLite)
	r.killAsSoonAs(r.isFrozen, rollbackRequest())
	restoreManifest()

	r.run(resumeRequest())

	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestUnrecordedFreezeOfMarkdownFilesIsUndone(t *testing.T) {
	t.Parallel()
	r := newMarkdownRig(t)
	r.failTwoCutovers(cutoverMarkdown())
	restoreManifest := r.backUpFile(r.migrationFile("manifest.json"))
	r.run(freezeMarkdown())
	restoreManifest()

	r.run(resumeRequest())

	r.requireMarkdownAuthority()
}

func TestFrozenMarkdownFilesAreOpenedWithoutAManifest(t *testing.T) {
	t.Parallel()
	r := newMarkdownRig(t)
	r.run(freezeMarkdown())
	require.NoError(t, os.RemoveAll(r.flow.Folder.Dir()))

	r.run(cutover.Request{Command: cutover.CommandAbort, WithoutRecord: true})

	r.requireMarkdownAuthority()
}

func TestEmptiedServerGetsItsRowsBackBeforeItsFenceIsLifted_Slow(t *testing.T) {
	t.Parallel()
	r := newTinyRigOnServer(t)
	commits := r.listCommits(authority.KindPostgreSQL)
	fenceID := fenceid.OfRollback(r.readManifest().MigrationID)
	r.fenceMigratedTarget(fenceID)
	require.NoError(t, r.flow.Goal().Store(r.readManifest(), side.Target).Leave(t.Context(), side.Quarantine))

	r.run(abortRequest())

	r.requireWritableWith(authority.KindPostgreSQL, commits)
}
