package cutover_test

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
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

func TestResumedFreezeRefusesASourceThatLostThePinnedCommit(t *testing.T) {
	r := newTinyRig(t)
	restoreOlder := r.backUpFile(r.flow.Place.Journal())
	r.appendCommits(authority.KindFile, "later", 2)
	r.killBehindFence(freezeToSQLite())

	restoreOlder()

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "history_rewritten")
}

func TestAbortKeepsTheGoalFrozenUntilTheSourceHasThePinnedHistory(t *testing.T) {
	r := newTinyRig(t)
	restoreOlder := r.backUpFile(r.flow.Place.Journal())
	r.appendCommits(authority.KindFile, "later", 2)
	restoreComplete := r.backUpFile(r.flow.Place.Journal())
	r.run(freezeToSQLite())

	restoreOlder()
	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindUnproved, "store_not_as_bound")
	r.requireSelectorState(fence.SelectorFrozen)

	restoreComplete()
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindFile)
}

func TestAbortRecoversAGoalWhoseFrozenSelectorWasRemoved(t *testing.T) {
	r := newTinyRig(t)
	r.run(freezeToSQLite())
	require.NoError(t, os.Remove(r.flow.Place.Selector()))

	status, err := r.flow.Status(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, "fence_lost", status.State, "status does not report the missing selector")
	r.requireRefusal(cutover.Request{Command: cutover.CommandImport}, hold.KindUnproved, "fence_lost")

	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
}

// Without the writer fence, LoopX uses the Markdown files regardless of the selector.
func TestAbortFailsIfTheSourceDoesNotBecomeTheAuthority(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.run(freezeToSQLite())

	require.NoError(t, os.Remove(r.flow.Place.WriterFence()))

	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindUnproved, "authority_not_restored")
}

func TestAbortOfARollbackLeavesAnotherProgramsSelectorAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.killBehindFence(rollbackRequest())
	selector, err := fence.SelectionText(fence.Selection{
		Provider:      authority.KindFile,
		GoalID:        goal,
		StoreIdentity: "file:0123456789abcdef0123456789abcdef",
	})
	require.NoError(t, err)
	writeFile(t, r.flow.Place.Selector(), selector)

	r.run(cutover.Request{Command: cutover.CommandAbort})

	r.requireFileText(r.flow.Place.Selector(), string(selector))
}

func TestEarlierMigrationCanBeRolledBackAfterAnAbortedPrecopy_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigAfterCutover(t, "goal-file-v1")
	r.addServer()
	r.appendCommits(authority.KindSQLite, "later", 2)
	r.run(requestToServer(r, cutover.CommandImport))
	r.run(cutover.Request{Command: cutover.CommandAbort})

	result := r.run(rollbackRequest())

	assertExportedCount(t, 2, result)
	r.requireAuthority(authority.KindFile)
}

// The source may have taken commits between its publication and its loss.
func TestAbortGivesUpARepublishedSourceOnlyIfItsLossIsAccepted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	stopInterrupting := r.interruptAtOpen(r.flow.Place.Journal(), side.AccessUntouched)
	r.requireRefusal(rollbackRequest(), hold.KindInterrupted, "interrupted")
	stopInterrupting()
	r.requireAuthority(authority.KindFile)

	abort := cutover.Request{Command: cutover.CommandAbort}
	r.requireRefusal(abort, hold.KindRefused, "already_restored")

	require.NoError(t, os.Remove(r.flow.Place.Journal()))
	r.requireRefusal(abort, hold.KindRefused, "commits_lost")

	abort.Accept = []manifest.Accepted{{Hold: "commits_lost", Record: "0", Owner: "ops", Reason: "the disk is gone"}}
	r.run(abort)
	r.requireAuthority(authority.KindSQLite)
	r.appendCommits(authority.KindSQLite, "later", 1)
}

// interruptedGlanceStores interrupts a command that asks for the identity of the store at path.
type interruptedGlanceStores struct {
	side.Stores
	path string
}

func (s interruptedGlanceStores) Glance(ctx context.Context, ref side.Ref) (authority.Glance, error) {
	if ref.Path == s.path {
		return authority.Glance{}, context.Canceled
	}
	return s.Stores.Glance(ctx, ref)
}

func TestAbortDoesNotGiveUpAPublishedTargetThatIsMissing(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	database := r.flow.Place.Database()
	stores := r.flow.Stores
	r.flow.Stores = interruptedGlanceStores{Stores: stores, path: database}
	r.requireRefusal(cutover.Request{Command: cutover.CommandPromote}, hold.KindInterrupted, "interrupted")
	r.flow.Stores = stores

	require.NoError(t, os.Rename(database, database+".lost"))
	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "already_published")

	require.NoError(t, os.Rename(database+".lost", database))
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindSQLite)
}

func TestResumeRestoresASelectorOnlyUnderLoopXsLocks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	require.NoError(t, os.Remove(r.flow.Place.Selector()))

	release := r.holdLoopXLocks()
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnreachable, "lock_timeout")
	r.requireSelectorState(fence.SelectorAbsent)

	release()
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindSQLite)
}

func TestAbortDoesNotInterruptARollbackFromALostTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.cutoverAndRequireSQLite()
	require.NoError(t, os.Remove(r.flow.Place.Database()))
	rollback := rollbackRequest()
	rollback.Accept = []manifest.Accepted{
		{Hold: hold.TargetRewound, Record: "0", Owner: "ops", Reason: "the disk was lost"},
	}
	r.killAsSoonAs(r.hasBegun(cutover.CommandRollback), rollback)

	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "already_given_up")

	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireWritableWith(authority.KindFile, commits)
}

func TestAbortLeavesRowsInPostgreSQLThatAnotherMigrationHasFenced(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.addServer()
	r.runThroughCompareOnServer()
	m := r.readManifest()
	target, err := r.flow.Goal().Store(m, side.Target).Ref(side.OwnPlace, side.AccessWrite)
	require.NoError(t, err)
	err = r.flow.Goal().With(t.Context(), target, func(s side.History) error {
		fencer := s.(side.Fencer)
		require.NoError(t, fencer.LiftFence(t.Context(), target.CandidateID))
		head := authority.Applied{Cursor: m.Target.Cursor, Revision: m.Target.Revision}
		return fencer.EngageFence(t.Context(), "loopx-migrate:another", head)
	})
	require.NoError(t, err)

	r.run(cutover.Request{Command: cutover.CommandAbort})

	assert.Equal(t, "postgresql: fence_held", r.requireSoleIncident().Detail, "wrong incident")
	assert.Len(t, r.listCommits(authority.KindPostgreSQL), len(commits), "the server lost commits")
	r.requireWritableWith(authority.KindFile, commits)
}

func abortWithoutRecordRequest() cutover.Request {
	return cutover.Request{Command: cutover.CommandAbort, WithoutRecord: true}
}

func TestAbortWithoutRecordNeedsAFrozenGoal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)

	r.requireRefusalWithoutChange(abortWithoutRecordRequest(), hold.KindRefused, "record_missing")
}

func TestAbortWithoutRecordNeedsTheSourceJournal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	journal := r.flow.Place.Journal()
	r.run(freezeToSQLite())
	require.NoError(t, os.RemoveAll(r.flow.Folder.Dir()))

	require.NoError(t, os.Rename(journal, journal+".away"))
	r.requireRefusalWithoutChange(abortWithoutRecordRequest(), hold.KindRefused, "record_missing")

	require.NoError(t, os.Rename(journal+".away", journal))
	r.run(abortWithoutRecordRequest())
	r.requireWritableWith(authority.KindFile, commits)
}

func TestAbortWithoutRecordNeedsTheSourceDatabase_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	commits := r.listCommits(authority.KindSQLite)
	database := r.flow.Place.Database()
	r.run(freezeToFile())
	require.NoError(t, os.RemoveAll(r.flow.Folder.Dir()))

	require.NoError(t, os.Rename(database, database+".away"))
	r.requireRefusalWithoutChange(abortWithoutRecordRequest(), hold.KindRefused, "record_missing")

	// Another database at the same location is no substitute.
	other := newTinyRig(t)
	other.ops = 100 // the store identity follows from the operation id
	other.cutoverAndRequireSQLite()
	require.NoError(t, os.Rename(other.flow.Place.Database(), database))
	r.requireRefusalWithoutChange(abortWithoutRecordRequest(), hold.KindRefused, "record_missing")

	require.NoError(t, os.Rename(database+".away", database))
	r.run(abortWithoutRecordRequest())
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestAbortDoesNotTakeAStoreForGoneThatItCannotLookFor(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.rewriteAfterPublication(authority.KindSQLite)
	r.requireRefusal(cutoverTo(authority.KindSQLite), hold.KindUnproved, "incident")
	quarantine := r.flow.Folder.Quarantine(r.readManifest().MigrationID)
	require.NoError(t, os.MkdirAll(filepath.Dir(quarantine), 0o700))
	require.NoError(t, os.Symlink(quarantine, quarantine)) // unlike permissions, a loop also stops root

	_, err := r.tryDispatch(cutover.Request{Command: cutover.CommandAbort, OperationID: "abort"})

	assert.ErrorIs(t, err, syscall.ELOOP, "the preview did not report the failed search")
}

func TestResumeGivesAnOlderManifestItsRecordOfOwnership(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.killBehindFence(requestToServer(r, cutover.CommandFreeze))
	snapshot, err := r.flow.Folder.Load()
	require.NoError(t, err)
	snapshot.Manifest.Lead = nil
	_, err = r.flow.Folder.Save(snapshot, snapshot.Manifest)
	require.NoError(t, err)

	r.killBehindFence(cutover.Request{Command: cutover.CommandResume})

	assert.NotNil(t, r.readManifest().Lead, "the record was not saved before the steps ran")
}
