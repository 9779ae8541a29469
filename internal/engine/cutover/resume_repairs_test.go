package cutover_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestResumeClosesTheManifestAfterLoopXHasMovedTheGoalBack(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AppendCommits(authority.KindSQLite, "later", 1)
	moveToJournalAsLoopXDoes(r)
	refusal := r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "target_not_authority")
	assert.Contains(t, refusal.Sentence, "the Goal is in the journal now", "wrong cause")

	r.Run(resumeRequest())

	assert.Equal(t, manifest.PhaseRolledBack, r.ReadManifest().Phase, "the manifest is not closed")
	r.RequireReceipt(authority.KindFile, "later-0")
}

func TestResumeKeepsTheManifestIfTheSourceLacksMigratedCommits(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	restoreJournal := r.BackUpFile(r.Flow.Place.Journal())
	r.AppendCommits(authority.KindFile, "migrated", 1)
	r.CutoverAndRequireSQLite()
	restoreJournal()
	require.NoError(t, os.Remove(r.Flow.Place.Database()))
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))

	r.RequireRefusal(resumeRequest(), failure.KindUnproved, "store_not_as_bound")

	assert.Equal(t, manifest.PhasePromoted, r.ReadManifest().Phase, "the manifest was closed")
}

func TestResumeComparesTheStoresAgainUnderTheLocks(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	moveToJournalAsLoopXDoes(r)
	execute := r.PreviewRequest(resumeRequest(), "repair")
	r.AsSoonAs(func() bool { return pathname.Exists(r.Flow.Place.MaintenanceLock() + ".ts-effect.lock") },
		func() { r.AppendCommits(authority.KindSQLite, "meanwhile", 1) })

	_, err := r.TryDispatch(execute)

	rig.AssertErrorReason(t, err, hold.Outdated)
}

func TestFrozenRollbackIsUndoneWithAManifestFromBeforeThePromotion(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	restoreManifest := migrateWithManifestBackup(r)
	r.AppendCommits(authority.KindSQLite, "later", 1)
	commits := r.ListCommits(authority.KindSQLite)
	r.KillAsSoonAs(r.IsFrozen, rig.RollbackRequest())
	restoreManifest()

	r.Run(resumeRequest())

	r.RequireWritableWith(authority.KindSQLite, commits)
}

func TestUnrecordedFreezeOfMarkdownFilesIsUndone(t *testing.T) {
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.FailTwoCutovers(rig.CutoverMarkdown())
	restoreManifest := r.BackUpFile(r.MigrationFile("manifest.json"))
	r.Run(rig.FreezeMarkdown())
	restoreManifest()

	r.Run(resumeRequest())

	r.RequireMarkdownAuthority()
}

func TestFrozenMarkdownFilesAreOpenedWithoutAManifest(t *testing.T) {
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.Run(rig.FreezeMarkdown())
	require.NoError(t, os.RemoveAll(r.Flow.Folder.Dir()))

	r.Run(request.Request{Command: request.CommandAbort, WithoutRecord: true})

	r.RequireMarkdownAuthority()
}

func TestEmptiedServerGetsItsRowsBackBeforeItsFenceIsLifted_Slow(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	commits := r.ListCommits(authority.KindPostgreSQL)
	fenceID := fenceid.OfRollback(r.ReadManifest().MigrationID)
	fenceMigratedTarget(r, fenceID)
	require.NoError(t, r.Flow.Goal().Endpoint(r.ReadManifest(), storeops.Target).Retire(t.Context(), storeops.Quarantine))

	r.Run(abortRequest())

	r.RequireWritableWith(authority.KindPostgreSQL, commits)
}
