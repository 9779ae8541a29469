package cutover_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func abortRequest() request.Request  { return request.Request{Command: request.CommandAbort} }
func resumeRequest() request.Request { return request.Request{Command: request.CommandResume} }

func requireState(r *rig.Rig, id string) {
	r.Helper()
	state := r.PeekAtStatus().Position
	require.Equal(r.T, id, state.Row().ID, "wrong state: %s", state.Describe())
}

func adoptWithHolds(r *rig.Rig, want string) {
	r.Helper()
	execute, holds := r.PreviewAdoption()
	require.Equal(r.T, want, holds, "adopt has the wrong holds")
	_, err := r.TryDispatch(execute)
	require.NoError(r.T, err)
}

// moveToSQLiteAsLoopXDoes leaves the journal behind, and no migration folder.
func moveToSQLiteAsLoopXDoes(r *rig.Rig) {
	r.Helper()
	restoreJournal := r.BackUpFile(r.Flow.Place.Journal())
	r.CutoverAndRequireSQLite()
	restoreJournal()
	require.NoError(r.T, os.RemoveAll(r.Flow.Folder.Dir()))
}

func newRigWithLeftoverJournal(t *testing.T) *rig.Rig {
	t.Helper()
	r := rig.NewTiny(t)
	moveToSQLiteAsLoopXDoes(r)
	return r
}

func TestLeftoverPrefixRaisesNoAlarmAndIsNotReadInFull(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		r := rig.New(t, name)
		moveToSQLiteAsLoopXDoes(r)
		r.AppendCommits(authority.KindSQLite, "later", 2)
		r.BeforeEachOpen(func(ref driver.Ref) error {
			assert.NotEqual(t, authority.KindFile, ref.Kind, "%s was opened", name)
			return nil
		})

		require.NoError(t, r.ReadHealth().Err())
	}
}

func TestRetryOfTheLastOperationDoesNotHideEarlierOnes(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	moveToJournalAsLoopXDoes(r)
	r.AppendCommits(authority.KindSQLite, "earlier", 1)
	r.AppendCommits(authority.KindSQLite, "retried", 1)
	r.AppendCommits(authority.KindFile, "retried", 1)

	requireState(r, "store_outdated")
}

func TestUnrelatedStoreRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	r := newRigWithLeftoverJournal(t)
	require.NoError(t, os.Remove(r.Flow.Place.Journal()))
	fixture.FileV0(t, r.Flow.Place.FileDir(), rig.Goal, fixture.History(8, 9, 3, 20))

	require.NoError(t, r.ReadHealth().Err())

	r.RequireRefusal(rig.FreezeToFile(), failure.KindRefused, "target_in_the_way")
}

func TestCommitThatLeavesTheHeadUnchangedIsLaterWork(t *testing.T) {
	t.Parallel()
	r := newRigWithLeftoverJournal(t)
	require.NoError(t, r.TryCommit(authority.KindSQLite))
	r.CommitIgnoringFence(r.Flow.Place.Journal())

	requireState(r, "store_outdated")
}

func TestStoreThatWasGivenUpRaisesNoAlarmUntilItIsWritten(t *testing.T) {
	t.Parallel()
	r := newRigWithLeftoverJournal(t)
	journal := r.Flow.Place.Journal()
	r.AppendCommits(authority.KindSQLite, "kept", 1)
	r.AppendCommits(authority.KindFile, "dropped", 2)
	restoreJournal := r.BackUpFile(journal)

	adoptWithHolds(r, hold.OtherCommits)
	r.RequireNoFile(journal)

	restoreJournal() // where release 0.10.0 left it
	require.NoError(t, os.Chtimes(journal, time.Time{}, time.Now().Add(-time.Hour)))
	require.NoError(t, r.ReadHealth().Err())

	require.NoError(t, os.Chtimes(journal, time.Time{}, time.Now().Add(time.Hour)))
	requireState(r, "store_outdated")
}

func TestUnreadableStrayFileDoesNotBlockAbort(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	commits := r.ListCommits(authority.KindSQLite)
	r.RunThroughCompare(authority.KindFile)
	rig.WriteFile(t, r.Flow.Place.Journal(), []byte("no journal"))

	r.Run(abortRequest())

	assert.Equal(t, commits, r.ListCommits(authority.KindSQLite), "the source has changed")
	assert.NoError(t, r.TryCommit(authority.KindSQLite), "the source is still fenced")
}

func TestAbortWithoutManifestDoesNotOpenAnOutdatedStore(t *testing.T) {
	t.Parallel()
	for _, source := range []authority.Kind{authority.KindFile, authority.KindLegacy} {
		r := newPutBackRig(t, putBackCase{
			source: source, target: authority.KindSQLite, move: request.CommandCutover, moment: "frozen", thing: "root",
		})
		require.NoError(t, os.RemoveAll(r.Flow.Folder.Dir()))
		abort := abortRequest()
		abort.WithoutRecord = true

		r.RequireRefusal(abort, failure.KindRefused, hold.Outdated)

		r.requireRecovery(r.askStatus())
	}
}

func TestCommitsInTheQuarantineOutliveABackupFromTheFreeze(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	backup := backUpRoot(r)
	r.Run(request.Request{Command: request.CommandPromote})
	r.AppendCommits(authority.KindSQLite, "later", 1)
	r.Run(rig.RollbackRequest())
	copyBack(r, backup, r.Flow.Place.Root())

	r.RequireRefusalWithoutChange(abortRequest(), failure.KindRefused, hold.Outdated)

	adoptWithHolds(r, hold.Outdated)
	r.RequireReceipt(authority.KindSQLite, "later-0")
}

func TestResumeReplacesTheOldSelectorAndKeepsTheRollback_Slow(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	restoreSelector := r.BackUpFile(r.Flow.Place.Selector())
	r.CutoverAndRequireSQLite()
	r.AppendCommits(authority.KindSQLite, "later", 1)
	restoreSelector()
	requireState(r, "selector_lost")

	r.Run(resumeRequest())

	r.AssertOnlyWritableStoreHas([]string{"later-0"})
	rig.AssertExportedCount(t, 2, r.Run(rig.RollbackRequest()))
}

func TestOldSelectorWithoutTheTargetEndsAtAHold_Slow(t *testing.T) {
	t.Parallel()
	r := newPutBackRig(t, putBackCase{
		source: authority.KindPostgreSQL, target: authority.KindSQLite,
		move: request.CommandCutover, moment: "before", thing: "selector",
	})
	require.NoError(t, os.Remove(r.Flow.Place.Database()))

	r.RequireRefusal(resumeRequest(), failure.KindUnproved, "store_not_as_bound")

	assert.Equal(t, request.CommandAdopt, r.RequireUnattendedStep(r.PeekAtStatus()).Command, "wrong advice")
	adoptWithHolds(r.Rig, hold.CommitsMissing)
	r.RequireAuthority(authority.KindPostgreSQL)
}

func TestSelectorFromAnEarlierMigrationDoesNotOpenItsEmptiedServer_Slow(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	restoreSelector := r.BackUpFile(r.Flow.Place.Selector())
	r.Run(rig.RollbackRequest())
	r.CutoverAndRequireSQLite()
	r.AppendCommits(authority.KindSQLite, "later", 1)
	restoreSelector()

	r.RequireRefusal(abortRequest(), failure.KindRefused, hold.Outdated)

	recoverFromRestore(r)
	r.AssertOnlyWritableStoreHas([]string{"later-0"})
}

func TestLiftingALeftoverFenceLeavesTheRetiredServerFenced_Slow(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyThatLeftServer(t)
	fenceMigratedTarget(r, "loopx-migrate:lost")

	r.Run(resumeRequest())

	r.AssertOnlyWritableStoreHas([]string{"later-1"})
}

func TestResumeLiftsAWriterFenceThatWasPutBackAfterTheRollback(t *testing.T) {
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	restoreFence := r.BackUpFile(r.Flow.Place.WriterFence())
	r.Run(rig.RollbackToMarkdown())
	restoreFence()

	r.Run(resumeRequest())

	r.RequireMarkdownAuthority()
}

func TestResumeDoesNotReturnToMarkdownFilesWhoseFenceWasDeleted(t *testing.T) {
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	r.RemoveFiles(r.Flow.Place.WriterFence(), r.Flow.Place.Selector())

	r.RequireRefusalWithoutChange(resumeRequest(), failure.KindRefused, hold.Outdated)

	_, holds := r.PreviewAdoption()
	assert.Contains(t, holds, hold.OtherCommits, "adopt names no loss")
}

// newRigKilledInStepTen has a commit in PostgreSQL, and neither a selector nor a manifest that leads there.
func newRigKilledInStepTen(t *testing.T) *rig.Rig {
	t.Helper()
	r := rig.NewTiny(t)
	r.AddServer()
	killBeforePromotionIsRecorded(r, rig.RequestToServer(r, request.CommandCutover))
	r.AppendCommits(authority.KindPostgreSQL, "later", 1)
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))
	return r
}

func cutOffServer(r *rig.Rig) (reconnect func()) {
	server := r.Flow.Server
	r.Flow.Server = "postgres:///loopx?host=" + r.TempDir()
	return func() { r.Flow.Server = server }
}

func TestUnreachableServerThatMayHaveBeenSelectedNeedsAHold_Slow(t *testing.T) {
	t.Parallel()
	r := newRigKilledInStepTen(t)
	reconnect := cutOffServer(r)
	requireState(r, "publication_unknown")

	_, err := r.TryRun(resumeRequest())
	require.ErrorIs(t, err, authority.ErrUnavailable)
	r.RequireRefusalWithoutChange(abortRequest(), failure.KindRefused, hold.CommitsLost)

	_, err = r.TryRunAcceptingHolds(abortRequest())
	require.NoError(t, err)
	r.RequireAuthority(authority.KindFile)
	reconnect()
	requireState(r, "restore_detected")
}

func TestUnreachableServerThatWasNeverSelectedNeedsNoHold_Slow(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AddServer()
	r.RunThroughCompareOnServer()
	r.KillAsSoonAs(r.HasBegun(request.CommandPromote), rig.PromoteWithoutRehearsal())
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))
	cutOffServer(r)

	r.Run(abortRequest())

	r.RequireAuthority(authority.KindSQLite)
}

func TestAbortThatAcceptsTheLossClosesTheServer_Slow(t *testing.T) {
	t.Parallel()
	r := newRigKilledInStepTen(t)

	codes, err := r.TryRunAcceptingHolds(abortRequest())

	require.NoError(t, err)
	assert.Equal(t, []string{hold.CommitsLost}, codes, "wrong holds")
	require.NoError(t, r.ReadHealth().Err())
	r.AssertOnlyWritableStoreHas(nil)
}

func TestJournalThatLoopXReturnedToIsNoStrayFile(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	killBeforePromotionIsRecorded(r, move)
	moveToJournalAsLoopXDoes(r)
	r.AppendCommits(authority.KindFile, "later", 1)

	refusal := r.RequireRefusalWithoutChange(resumeRequest(), failure.KindRefused, hold.Outdated)

	assert.Contains(t, refusal.Sentence, "LoopX moved it", "wrong cause")
	recoverFromRestore(r)
	r.RequireReceipt(authority.KindFile, "later-0")
}

func TestAbortDoesNotCallAnUnverifiedPromotionComplete(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	interruptFinalVerification(r, move)

	refusal := r.RequireRefusal(abortRequest(), failure.KindRefused, "wrong_phase")

	assert.Contains(t, refusal.Sentence, "final verification is unfinished", "wrong cause")
}
