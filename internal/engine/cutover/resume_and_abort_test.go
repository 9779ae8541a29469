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
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestResumedFreezeRefusesASourceThatLostThePinnedCommit(t *testing.T) {
	r := rig.NewTiny(t)
	restoreOlder := r.BackUpFile(r.Flow.Place.Journal())
	r.AppendCommits(authority.KindFile, "later", 2)
	r.KillBehindFence(rig.FreezeToSQLite())

	restoreOlder()

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "history_rewritten")
}

func TestAbortKeepsTheGoalFrozenUntilTheSourceHasThePinnedHistory(t *testing.T) {
	r := rig.NewTiny(t)
	restoreOlder := r.BackUpFile(r.Flow.Place.Journal())
	r.AppendCommits(authority.KindFile, "later", 2)
	restoreComplete := r.BackUpFile(r.Flow.Place.Journal())
	r.Run(rig.FreezeToSQLite())

	restoreOlder()
	r.RequireRefusal(request.Request{Command: request.CommandAbort}, failure.KindUnproved, "store_not_as_bound")
	r.RequireSelectorState(fence.SelectorFrozen)

	restoreComplete()
	r.Run(request.Request{Command: request.CommandResume})
	r.RequireAuthority(authority.KindFile)
}

func TestAbortRecoversAGoalWhoseFrozenSelectorWasRemoved(t *testing.T) {
	r := rig.NewTiny(t)
	r.Run(rig.FreezeToSQLite())
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))

	status, err := r.Flow.Status(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, "fence_lost", status.State, "status does not report the missing selector")
	r.RequireRefusal(request.Request{Command: request.CommandImport}, failure.KindUnproved, "fence_lost")

	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindFile)
}

// Without the writer fence, LoopX uses the Markdown files regardless of the selector.
func TestAbortFailsIfTheSourceDoesNotBecomeTheAuthority(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.Run(rig.FreezeToSQLite())

	require.NoError(t, os.Remove(r.Flow.Place.WriterFence()))

	r.RequireRefusal(request.Request{Command: request.CommandAbort}, failure.KindUnproved, "authority_not_restored")
}

func TestAbortOfARollbackLeavesAnotherProgramsSelectorAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.KillBehindFence(rig.RollbackRequest())
	selector, err := fence.SelectionText(fence.Selection{
		Provider:      authority.KindFile,
		GoalID:        rig.Goal,
		StoreIdentity: "file:0123456789abcdef0123456789abcdef",
	})
	require.NoError(t, err)
	rig.WriteFile(t, r.Flow.Place.Selector(), selector)

	r.Run(request.Request{Command: request.CommandAbort})

	r.RequireFileText(r.Flow.Place.Selector(), string(selector))
}

func TestEarlierMigrationCanBeRolledBackAfterAnAbortedPrecopy_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	r.AddServer()
	r.AppendCommits(authority.KindSQLite, "later", 2)
	r.Run(rig.RequestToServer(r, request.CommandImport))
	r.Run(request.Request{Command: request.CommandAbort})

	result := r.Run(rig.RollbackRequest())

	rig.AssertExportedCount(t, 2, result)
	r.RequireAuthority(authority.KindFile)
}

// The source may have taken commits between its publication and its loss.
func TestAbortGivesUpARepublishedSourceOnlyIfItsLossIsAccepted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	stopInterrupting := r.InterruptAtOpen(r.Flow.Place.Journal(), driver.AccessReadOnly)
	r.RequireRefusal(rig.RollbackRequest(), failure.KindInterrupted, "interrupted")
	stopInterrupting()
	r.RequireAuthority(authority.KindFile)

	abort := request.Request{Command: request.CommandAbort}
	r.RequireRefusal(abort, failure.KindRefused, "already_restored")

	require.NoError(t, os.Remove(r.Flow.Place.Journal()))
	r.RequireRefusal(abort, failure.KindRefused, "commits_lost")

	abort.Accept = []manifest.Accepted{{Hold: "commits_lost", Record: "0", Owner: "ops", Reason: "the disk is gone"}}
	r.Run(abort)
	r.RequireAuthority(authority.KindSQLite)
	r.AppendCommits(authority.KindSQLite, "later", 1)
}

// interruptedGlanceStores interrupts a command that asks for the identity of the store at path.
type interruptedGlanceStores struct {
	driver.Drivers
	path string
}

func (s interruptedGlanceStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	if ref.Path == s.path {
		return authority.Glance{}, context.Canceled
	}
	return s.Drivers.Glance(ctx, ref)
}

func TestAbortDoesNotGiveUpAPublishedTargetThatIsMissing(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	database := r.Flow.Place.Database()
	stores := r.Flow.Stores
	r.Flow.Stores = interruptedGlanceStores{Drivers: stores, path: database}
	r.RequireRefusal(request.Request{Command: request.CommandPromote}, failure.KindInterrupted, "interrupted")
	r.Flow.Stores = stores

	require.NoError(t, os.Rename(database, database+".lost"))
	r.RequireRefusal(request.Request{Command: request.CommandAbort}, failure.KindRefused, "already_published")

	require.NoError(t, os.Rename(database+".lost", database))
	r.Run(request.Request{Command: request.CommandResume})
	r.RequireAuthority(authority.KindSQLite)
}

func TestResumeRestoresASelectorOnlyUnderLoopXsLocks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))

	release := r.HoldLoopXLocks()
	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnreachable, "lock_timeout")
	r.RequireSelectorState(fence.SelectorAbsent)

	release()
	r.Run(request.Request{Command: request.CommandResume})
	r.RequireAuthority(authority.KindSQLite)
}

func TestAbortDoesNotInterruptARollbackFromALostTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	commits := r.ListCommits(authority.KindFile)
	r.CutoverAndRequireSQLite()
	require.NoError(t, os.Remove(r.Flow.Place.Database()))
	rollback := rig.RollbackRequest()
	rollback.Accept = []manifest.Accepted{
		{Hold: hold.TargetRewound, Record: "0", Owner: "ops", Reason: "the disk was lost"},
	}
	r.KillAsSoonAs(r.HasBegun(request.CommandRollback), rollback)

	r.RequireRefusal(request.Request{Command: request.CommandAbort}, failure.KindRefused, "already_given_up")

	r.Run(request.Request{Command: request.CommandResume})
	r.RequireWritableWith(authority.KindFile, commits)
}

func TestAbortLeavesRowsInPostgreSQLThatAnotherMigrationHasFenced(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	commits := r.ListCommits(authority.KindFile)
	r.AddServer()
	r.RunThroughCompareOnServer()
	m := r.ReadManifest()
	target, err := r.Flow.Goal().Endpoint(m, storeops.Target).Ref(storeops.DefaultLocation, driver.AccessWrite)
	require.NoError(t, err)
	err = r.Flow.Goal().With(t.Context(), target, func(s authority.History) error {
		fencer := s.(driver.Fencer)
		require.NoError(t, fencer.LiftFence(t.Context(), target.CandidateID))
		head := authority.Applied{Cursor: m.Target.Cursor, Revision: m.Target.Revision}
		return fencer.EngageFence(t.Context(), "loopx-migrate:another", head)
	})
	require.NoError(t, err)

	r.Run(request.Request{Command: request.CommandAbort})

	assert.Equal(t, "postgresql: fence_held", r.RequireSoleIncident().Detail, "wrong incident")
	assert.Len(t, r.ListCommits(authority.KindPostgreSQL), len(commits), "the server lost commits")
	r.RequireWritableWith(authority.KindFile, commits)
}

func abortWithoutRecordRequest() request.Request {
	return request.Request{Command: request.CommandAbort, WithoutRecord: true}
}

func TestAbortWithoutRecordNeedsAFrozenGoal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)

	r.RequireRefusalWithoutChange(abortWithoutRecordRequest(), failure.KindRefused, "record_missing")
}

func TestAbortWithoutRecordNeedsTheSourceJournal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	commits := r.ListCommits(authority.KindFile)
	journal := r.Flow.Place.Journal()
	r.Run(rig.FreezeToSQLite())
	require.NoError(t, os.RemoveAll(r.Flow.Folder.Dir()))

	require.NoError(t, os.Rename(journal, journal+".away"))
	r.RequireRefusalWithoutChange(abortWithoutRecordRequest(), failure.KindRefused, "record_missing")

	require.NoError(t, os.Rename(journal+".away", journal))
	r.Run(abortWithoutRecordRequest())
	r.RequireWritableWith(authority.KindFile, commits)
}

func TestAbortWithoutRecordNeedsTheSourceDatabase_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	commits := r.ListCommits(authority.KindSQLite)
	database := r.Flow.Place.Database()
	r.Run(rig.FreezeToFile())
	require.NoError(t, os.RemoveAll(r.Flow.Folder.Dir()))

	require.NoError(t, os.Rename(database, database+".away"))
	r.RequireRefusalWithoutChange(abortWithoutRecordRequest(), failure.KindRefused, "record_missing")

	// Another database at the same location is no substitute.
	other := rig.NewTiny(t)
	other.Ops = 100 // the store identity follows from the operation id
	other.CutoverAndRequireSQLite()
	require.NoError(t, os.Rename(other.Flow.Place.Database(), database))
	r.RequireRefusalWithoutChange(abortWithoutRecordRequest(), failure.KindRefused, "record_missing")

	require.NoError(t, os.Rename(database+".away", database))
	r.Run(abortWithoutRecordRequest())
	r.RequireWritableWith(authority.KindSQLite, commits)
}

func TestAbortDoesNotTakeAStoreForGoneThatItCannotLookFor(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	rewriteAfterPublication(r, authority.KindSQLite)
	r.RequireRefusal(rig.CutoverTo(authority.KindSQLite), failure.KindUnproved, "incident")
	quarantine := r.Flow.Folder.Quarantine(r.ReadManifest().MigrationID)
	require.NoError(t, os.MkdirAll(filepath.Dir(quarantine), 0o700))
	require.NoError(t, os.Symlink(quarantine, quarantine)) // unlike permissions, a loop also stops root

	_, err := r.TryDispatch(request.Request{Command: request.CommandAbort, OperationID: "abort"})

	assert.ErrorIs(t, err, syscall.ELOOP, "the preview did not report the failed search")
}

func TestResumeGivesAnOlderManifestItsRecordOfOwnership(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.KillBehindFence(rig.RequestToServer(r, request.CommandFreeze))
	snapshot, err := r.Flow.Folder.Load()
	require.NoError(t, err)
	snapshot.Manifest.Lead = nil
	_, err = r.Flow.Folder.Save(snapshot, snapshot.Manifest)
	require.NoError(t, err)

	r.KillBehindFence(request.Request{Command: request.CommandResume})

	assert.NotNil(t, r.ReadManifest().Lead, "the record was not saved before the steps ran")
}
