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
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// tryRollbackWithSwappedJournal runs a rollback in which the installed journal is swapped before it is read back.
// The replacement is the journal from before the migration, which lacks one commit, as changed by edit.
func tryRollbackWithSwappedJournal(r *rig.Rig, edit func(path string)) error {
	r.Helper()
	journal := r.Flow.Place.Journal()
	older := filepath.Join(r.TempDir(), filepath.Base(journal))
	rig.WriteFile(r.T, older, []byte(r.ReadText(journal)))
	r.CutoverAndRequireSQLite()
	r.AppendCommits(authority.KindSQLite, "after", 1)
	edit(older)
	replacement := []byte(r.ReadText(older))
	wasReadBack := r.BeforeJournalReread(fence.SelectorFrozen, func() {
		assert.NoError(r.T, os.WriteFile(journal, replacement, 0o600))
	})

	_, err := r.TryRun(rig.RollbackRequest())

	require.True(r.T, wasReadBack(), "the rollback did not read the source back: %v", err)
	return err
}

func TestRollbackIsUndoneWhenTheInstalledSourceHasAnotherLastCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")

	err := tryRollbackWithSwappedJournal(r, r.CommitIgnoringFence)

	rig.AssertErrorReason(t, err, "read_back_differs")
	r.RequireAuthority(authority.KindSQLite)
	r.RequireManifestVerifies()
}

func TestRollbackIsUndoneWhenTheInstalledSourceIsTooShort_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")

	err := tryRollbackWithSwappedJournal(r, func(string) {})

	rig.AssertErrorReason(t, err, "read_back_differs")
	r.RequireAuthority(authority.KindSQLite)
	r.RequireManifestVerifies()
}

func TestRollbackIsUndoneWhenTheInstalledSourceIsNotAJournal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")

	err := tryRollbackWithSwappedJournal(r, func(path string) { rig.WriteFile(t, path, []byte("{}")) })

	require.Error(t, err, "the rollback succeeded")
	r.RequireAuthority(authority.KindSQLite)
	r.RequireManifestVerifies()
}

func TestSourceTakesCommitsBeforeTheRollbackHasReadItBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AppendCommits(authority.KindSQLite, "after", 2)
	wasReadBack := r.BeforeJournalReread(fence.SelectorAbsent, func() {
		assert.NoError(t, r.TryCommit(authority.KindFile), "the published source is not writable")
	})

	r.Run(rig.RollbackRequest())

	require.True(t, wasReadBack(), "the rollback did not read the published source")
	assert.EqualValues(t, r.Rows+3, r.ReadHead(authority.KindFile).Cursor, "the source ends at the wrong commit")
}

// By the time it publishes the source, a rollback has set aside the target and the retired source.
func TestResumedRollbackRecordsTheStoresThatTheKilledRunSetAside_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, target := range []authority.Kind{authority.KindSQLite, authority.KindPostgreSQL} {
		t.Run(string(target), func(t *testing.T) {
			r := rig.New(t, "goal-file-v1")
			r.MigrateStepwiseTo(target)
			r.BeforeJournalReread(fence.SelectorAbsent, func() { panic(rig.KillSignal{}) })
			r.RunUntilKilled(func() { _, _ = r.TryRun(rig.RollbackRequest()) })

			r.Run(request.Request{Command: request.CommandResume})

			assert.Len(t, r.ReadManifest().Quarantine, 2, "the manifest does not list both stores")
			r.RequireManifestVerifies()
		})
	}
}

func tryReplaceFileWithFolder(path string) error {
	return errors.Join(os.Remove(path), os.Mkdir(path, 0o700))
}

// A store that was set aside is read only after writers can continue.
func TestUnreadableSetAsideStoresDoNotLeaveARollbackUnfinished_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	r.AppendCommits(authority.KindSQLite, "after", 1)

	// The first rollback is undone, and sets its unreadable export aside.
	stopCommitting := r.CommitBeforeExport("late", 1)
	stopDamaging := r.BeforeExportOpen(rig.ExportUse{Fenced: true}, 0, tryReplaceFileWithFolder)
	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnreachable, string(authority.ReasonReadUnavailable))
	stopDamaging()
	stopCommitting()
	r.RequireAuthority(authority.KindSQLite)
	r.AppendCommits(authority.KindSQLite, "free", 1)

	// The second one publishes the source, and then can read neither the target nor the retired journal.
	quarantine := r.Flow.Folder.Quarantine(r.ReadManifest().MigrationID)
	target := filepath.Join(quarantine, filepath.Base(r.Flow.Place.Database()))
	retired := r.RetiredJournalPath()
	wasReadBack := r.BeforeJournalReread(fence.SelectorAbsent, func() {
		assert.NoError(t, tryReplaceFileWithFolder(target))
		assert.NoError(t, tryReplaceFileWithFolder(retired))
	})
	result := r.Run(rig.RollbackRequest())

	require.True(t, wasReadBack(), "the rollback did not read the published source")
	rig.AssertExportedCount(t, 3, result)
	r.RequireAuthority(authority.KindFile)
	m := r.ReadManifest()
	assert.Equal(t, manifest.PhaseRolledBack, m.Phase, "the rollback did not finish")
	assert.Nil(t, m.Intent, "the rollback left its intent")
	require.Len(t, m.Incidents, 3, "each unreadable store must have an incident")
	for i, kind := range []string{"file", "sqlite", "file"} {
		assert.Equal(t, "set_aside_unreadable", m.Incidents[i].Code, "incident %d has the wrong code", i)
		assert.Regexp(t, "^"+kind+": ", m.Incidents[i].Detail, "incident %d names the wrong store", i)
	}
}

func TestRollbackFinishesWhenTheServerFailsAfterTheSourceIsPublished_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.MigrateStepwiseTo(authority.KindPostgreSQL)
	serverIsDown := false
	r.BeforeEachOpen(func(ref driver.Ref) error {
		if serverIsDown && ref.Kind == authority.KindPostgreSQL {
			return failure.Unreachable("server_unreachable", "the server does not answer", nil)
		}
		return nil
	})
	r.BeforeJournalReread(fence.SelectorAbsent, func() { serverIsDown = true })

	r.Run(rig.RollbackRequest())

	require.True(t, serverIsDown, "the outage never began")
	r.RequireAuthority(authority.KindFile)
	assert.Equal(t, "postgresql: server_unreachable", r.RequireSoleIncident().Detail, "wrong incident")

	serverIsDown = false
	r.RequireManifestVerifies()
}
