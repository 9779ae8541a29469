package cutover_test

import (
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
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// tryRollbackWithSwappedJournal runs a rollback in which the installed journal is swapped before it is read back.
// The replacement is the journal from before the migration, which lacks one commit, as changed by edit.
func (r *rig) tryRollbackWithSwappedJournal(edit func(path string)) error {
	r.Helper()
	journal := r.flow.Place.Journal()
	older := filepath.Join(r.TempDir(), filepath.Base(journal))
	writeFile(r.T, older, []byte(r.readText(journal)))
	r.cutoverAndRequireSQLite()
	r.appendCommits(authority.KindSQLite, "after", 1)
	edit(older)
	replacement := []byte(r.readText(older))
	wasReadBack := r.beforeJournalReread(fence.SelectorFrozen, func() {
		assert.NoError(r.T, os.WriteFile(journal, replacement, 0o600))
	})

	_, err := r.tryRun(rollbackRequest())

	require.True(r.T, wasReadBack(), "the rollback did not read the source back: %v", err)
	return err
}

func TestRollbackIsUndoneWhenTheInstalledSourceHasAnotherLastCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")

	err := r.tryRollbackWithSwappedJournal(r.commitIgnoringFence)

	assertErrorReason(t, err, "read_back_differs")
	r.requireAuthority(authority.KindSQLite)
	r.requireManifestVerifies()
}

func TestRollbackIsUndoneWhenTheInstalledSourceIsTooShort_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")

	err := r.tryRollbackWithSwappedJournal(func(string) {})

	assertErrorReason(t, err, "read_back_differs")
	r.requireAuthority(authority.KindSQLite)
	r.requireManifestVerifies()
}

func TestRollbackIsUndoneWhenTheInstalledSourceIsNotAJournal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")

	err := r.tryRollbackWithSwappedJournal(func(path string) { writeFile(t, path, []byte("{}")) })

	require.Error(t, err, "the rollback succeeded")
	r.requireAuthority(authority.KindSQLite)
	r.requireManifestVerifies()
}

func TestSourceTakesCommitsBeforeTheRollbackHasReadItBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.appendCommits(authority.KindSQLite, "after", 2)
	wasReadBack := r.beforeJournalReread(fence.SelectorAbsent, func() {
		assert.NoError(t, r.tryCommit(authority.KindFile), "the published source is not writable")
	})

	r.run(rollbackRequest())

	require.True(t, wasReadBack(), "the rollback did not read the published source")
	assert.EqualValues(t, r.rows+3, r.readHead(authority.KindFile).Cursor, "the source ends at the wrong commit")
}

// By the time it publishes the source, a rollback has set aside the target and the retired source.
func TestResumedRollbackRecordsTheStoresThatTheKilledRunSetAside_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, target := range []authority.Kind{authority.KindSQLite, authority.KindPostgreSQL} {
		t.Run(string(target), func(t *testing.T) {
			r := newRig(t, "goal-file-v1")
			r.migrateStepwiseTo(target)
			r.beforeJournalReread(fence.SelectorAbsent, func() { panic(killSignal{}) })
			r.runUntilKilled(func() { _, _ = r.tryRun(rollbackRequest()) })

			r.run(cutover.Request{Command: cutover.CommandResume})

			assert.Len(t, r.readManifest().Quarantine, 2, "the manifest does not list both stores")
			r.requireManifestVerifies()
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
	r := newRigAfterCutover(t, "goal-file-v1")
	r.appendCommits(authority.KindSQLite, "after", 1)

	// The first rollback is undone, and sets its unreadable export aside.
	stopCommitting := r.commitBeforeExport("late", 1)
	stopDamaging := r.beforeExportOpen(exportUse{fenced: true}, 0, tryReplaceFileWithFolder)
	r.requireRefusal(rollbackRequest(), hold.KindUnreachable, string(authority.ReasonReadUnavailable))
	stopDamaging()
	stopCommitting()
	r.requireAuthority(authority.KindSQLite)
	r.appendCommits(authority.KindSQLite, "free", 1)

	// The second one publishes the source, and then can read neither the target nor the retired journal.
	quarantine := r.flow.Folder.Quarantine(r.readManifest().MigrationID)
	target := filepath.Join(quarantine, filepath.Base(r.flow.Place.Database()))
	retired := r.retiredJournalPath()
	wasReadBack := r.beforeJournalReread(fence.SelectorAbsent, func() {
		assert.NoError(t, tryReplaceFileWithFolder(target))
		assert.NoError(t, tryReplaceFileWithFolder(retired))
	})
	result := r.run(rollbackRequest())

	require.True(t, wasReadBack(), "the rollback did not read the published source")
	assertExportedCount(t, 3, result)
	r.requireAuthority(authority.KindFile)
	m := r.readManifest()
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
	r := newRig(t, "goal-file-v1")
	r.migrateStepwiseTo(authority.KindPostgreSQL)
	serverIsDown := false
	r.beforeEachOpen(func(ref side.Ref) error {
		if serverIsDown && ref.Kind == authority.KindPostgreSQL {
			return hold.Unreachable("server_unreachable", "the server does not answer", nil)
		}
		return nil
	})
	r.beforeJournalReread(fence.SelectorAbsent, func() { serverIsDown = true })

	r.run(rollbackRequest())

	require.True(t, serverIsDown, "the outage never began")
	r.requireAuthority(authority.KindFile)
	assert.Equal(t, "postgresql: server_unreachable", r.requireSoleIncident().Detail, "wrong incident")

	serverIsDown = false
	r.requireManifestVerifies()
}
