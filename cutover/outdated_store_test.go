package cutover_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

func abortRequest() cutover.Request  { return cutover.Request{Command: cutover.CommandAbort} }
func resumeRequest() cutover.Request { return cutover.Request{Command: cutover.CommandResume} }

func (r *rig) requireState(id string) {
	r.Helper()
	state := r.peekAtStatus().Position
	require.Equal(r.T, id, state.Row().ID, "wrong state: %s", state.Means())
}

func (r *rig) adoptWithHolds(want string) {
	r.Helper()
	execute, holds := r.previewAdoption()
	require.Equal(r.T, want, holds, "adopt has the wrong holds")
	_, err := r.tryDispatch(execute)
	require.NoError(r.T, err)
}

// moveToSQLiteAsLoopXDoes leaves the journal behind, and no migration folder.
func (r *rig) moveToSQLiteAsLoopXDoes() {
	r.Helper()
	restoreJournal := r.backUpFile(r.flow.Place.Journal())
	r.cutoverAndRequireSQLite()
	restoreJournal()
	require.NoError(r.T, os.RemoveAll(r.flow.Folder.Dir()))
}

func newRigWithLeftoverJournal(t *testing.T) *rig {
	t.Helper()
	r := newTinyRig(t)
	r.moveToSQLiteAsLoopXDoes()
	return r
}

func TestLeftoverPrefixRaisesNoAlarmAndIsNotReadInFull(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		r := newRig(t, name)
		r.moveToSQLiteAsLoopXDoes()
		r.appendCommits(authority.KindSQLite, "later", 2)
		r.beforeEachOpen(func(ref side.Ref) error {
			assert.NotEqual(t, authority.KindFile, ref.Kind, "%s was opened", name)
			return nil
		})

		require.NoError(t, r.readHealth().Err())
	}
}

func TestRetryOfTheLastOperationDoesNotHideEarlierOnes(t *testing.T) {
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.moveToJournalAsLoopXDoes()
	r.appendCommits(authority.KindSQLite, "earlier", 1)
	r.appendCommits(authority.KindSQLite, "retried", 1)
	r.appendCommits(authority.KindFile, "retried", 1)

	r.requireState("store_outdated")
}

func TestUnrelatedStoreRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	r := newRigWithLeftoverJournal(t)
	require.NoError(t, os.Remove(r.flow.Place.Journal()))
	fixture.FileV0(t, r.flow.Place.FileDir(), goal, fixture.History(8, 9, 3, 20))

	require.NoError(t, r.readHealth().Err())

	r.requireRefusal(freezeToFile(), hold.KindRefused, "target_in_the_way")
}

func TestCommitThatLeavesTheHeadUnchangedIsLaterWork(t *testing.T) {
	t.Parallel()
	r := newRigWithLeftoverJournal(t)
	require.NoError(t, r.tryCommit(authority.KindSQLite))
	r.commitIgnoringFence(r.flow.Place.Journal())

	r.requireState("store_outdated")
}

func TestStoreThatWasGivenUpRaisesNoAlarmUntilItIsWritten(t *testing.T) {
	t.Parallel()
	r := newRigWithLeftoverJournal(t)
	journal := r.flow.Place.Journal()
	r.appendCommits(authority.KindSQLite, "kept", 1)
	r.appendCommits(authority.KindFile, "dropped", 2)
	restoreJournal := r.backUpFile(journal)

	r.adoptWithHolds(hold.OtherCommits)
	r.requireNoFile(journal)

	restoreJournal() // where release 0.10.0 left it
	require.NoError(t, os.Chtimes(journal, time.Time{}, time.Now().Add(-time.Hour)))
	require.NoError(t, r.readHealth().Err())

	require.NoError(t, os.Chtimes(journal, time.Time{}, time.Now().Add(time.Hour)))
	r.requireState("store_outdated")
}

func TestUnreadableStrayFileDoesNotBlockAbort(t *testing.T) {
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	commits := r.listCommits(authority.KindSQLite)
	r.runThroughCompare(authority.KindFile)
	writeFile(t, r.flow.Place.Journal(), []byte("no journal"))

	r.run(abortRequest())

	assert.Equal(t, commits, r.listCommits(authority.KindSQLite), "the source has changed")
	assert.NoError(t, r.tryCommit(authority.KindSQLite), "the source is still fenced")
}

func TestAbortWithoutManifestDoesNotOpenAnOutdatedStore(t *testing.T) {
	t.Parallel()
	for _, source := range []authority.Kind{authority.KindFile, authority.KindLegacy} {
		r := newPutBackRig(t, putBackCase{
			source: source, target: authority.KindSQLite, move: cutover.CommandCutover, moment: "frozen", thing: "root",
		})
		require.NoError(t, os.RemoveAll(r.flow.Folder.Dir()))
		abort := abortRequest()
		abort.WithoutRecord = true

		r.requireRefusal(abort, hold.KindRefused, hold.Outdated)

		r.requireRecovery(r.askStatus())
	}
}

func TestCommitsInTheQuarantineOutliveABackupFromTheFreeze(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	backup := r.backUpRoot()
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.appendCommits(authority.KindSQLite, "later", 1)
	r.run(rollbackRequest())
	r.copyBack(backup, r.flow.Place.Root())

	r.requireRefusalWithoutChange(abortRequest(), hold.KindRefused, hold.Outdated)

	r.adoptWithHolds(hold.Outdated)
	r.requireReceipt(authority.KindSQLite, "later-0")
}

func TestResumeReplacesTheOldSelectorAndKeepsTheRollback_Slow(t *testing.T) {
	t.Parallel()
	r := newTinyRigOnServer(t)
	restoreSelector := r.backUpFile(r.flow.Place.Selector())
	r.cutoverAndRequireSQLite()
	r.appendCommits(authority.KindSQLite, "later", 1)
	restoreSelector()
	r.requireState("selector_lost")

	r.run(resumeRequest())

	r.assertOnlyWritableStoreHas([]string{"later-0"})
	assertExportedCount(t, 2, r.run(rollbackRequest()))
}

func TestOldSelectorWithoutTheTargetEndsAtAHold_Slow(t *testing.T) {
	t.Parallel()
	r := newPutBackRig(t, putBackCase{
		source: authority.KindPostgreSQL, target: authority.KindSQLite,
		move: cutover.CommandCutover, moment: "before", thing: "selector",
	})
	require.NoError(t, os.Remove(r.flow.Place.Database()))

	r.requireRefusal(resumeRequest(), hold.KindUnproved, "store_not_as_bound")

	assert.Equal(t, cutover.CommandAdopt, r.requireUnattendedStep(r.peekAtStatus()).Command, "wrong advice")
	r.adoptWithHolds(hold.CommitsMissing)
	r.requireAuthority(authority.KindPostgreSQL)
}

func TestSelectorFromAnEarlierMigrationDoesNotOpenItsEmptiedServer_Slow(t *testing.T) {
	t.Parallel()
	r := newTinyRigOnServer(t)
	restoreSelector := r.backUpFile(r.flow.Place.Selector())
	r.run(rollbackRequest())
	r.cutoverAndRequireSQLite()
	r.appendCommits(authority.KindSQLite, "later", 1)
	restoreSelector()

	r.requireRefusal(abortRequest(), hold.KindRefused, hold.Outdated)

	r.recoverFromRestore()
	r.assertOnlyWritableStoreHas([]string{"later-0"})
}

func TestLiftingALeftoverFenceLeavesTheRetiredServerFenced_Slow(t *testing.T) {
	t.Parallel()
	r := newTinyRigThatLeftServer(t)
	r.fenceMigratedTarget("loopx-migrate:lost")

	r.run(resumeRequest())

	r.assertOnlyWritableStoreHas([]string{"later-1"})
}

func TestResumeLiftsAWriterFenceThatWasPutBackAfterTheRollback(t *testing.T) {
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	restoreFence := r.backUpFile(r.flow.Place.WriterFence())
	r.run(rollbackToMarkdown())
	restoreFence()

	r.run(resumeRequest())

	r.requireMarkdownAuthority()
}

func TestResumeDoesNotReturnToMarkdownFilesWhoseFenceWasDeleted(t *testing.T) {
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	r.removeFiles(r.flow.Place.WriterFence(), r.flow.Place.Selector())

	r.requireRefusalWithoutChange(resumeRequest(), hold.KindRefused, hold.Outdated)

	_, holds := r.previewAdoption()
	assert.Contains(t, holds, hold.OtherCommits, "adopt names no loss")
}

// newRigKilledInStepTen has a commit in PostgreSQL, and neither a selector nor a manifest that leads there.
func newRigKilledInStepTen(t *testing.T) *rig {
	t.Helper()
	r := newTinyRig(t)
	r.addServer()
	r.killBeforePromotionIsRecorded(requestToServer(r, cutover.CommandCutover))
	r.appendCommits(authority.KindPostgreSQL, "later", 1)
	require.NoError(t, os.Remove(r.flow.Place.Selector()))
	return r
}

func (r *rig) cutOffServer() (reconnect func()) {
	server := r.flow.Server
	r.flow.Server = "postgres:///loopx?host=" + r.TempDir()
	return func() { r.flow.Server = server }
}

func TestUnreachableServerThatMayHaveBeenSelectedNeedsAHold_Slow(t *testing.T) {
	t.Parallel()
	r := newRigKilledInStepTen(t)
	reconnect := r.cutOffServer()
	r.requireState("publication_unknown")

	_, err := r.tryRun(resumeRequest())
	require.ErrorIs(t, err, authority.ErrUnavailable)
	r.requireRefusalWithoutChange(abortRequest(), hold.KindRefused, hold.CommitsLost)

	_, err = r.tryRunAcceptingHolds(abortRequest())
	require.NoError(t, err)
	r.requireAuthority(authority.KindFile)
	reconnect()
	r.requireState("restore_detected")
}

func TestUnreachableServerThatWasNeverSelectedNeedsNoHold_Slow(t *testing.T) {
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.addServer()
	r.runThroughCompareOnServer()
	r.killAsSoonAs(r.hasBegun(cutover.CommandPromote), promoteWithoutRehearsal())
	require.NoError(t, os.Remove(r.flow.Place.Selector()))
	r.cutOffServer()

	r.run(abortRequest())

	r.requireAuthority(authority.KindSQLite)
}

func TestAbortThatAcceptsTheLossClosesTheServer_Slow(t *testing.T) {
	t.Parallel()
	r := newRigKilledInStepTen(t)

	codes, err := r.tryRunAcceptingHolds(abortRequest())

	require.NoError(t, err)
	assert.Equal(t, []string{hold.CommitsLost}, codes, "wrong holds")
	require.NoError(t, r.readHealth().Err())
	r.assertOnlyWritableStoreHas(nil)
}

func TestJournalThatLoopXReturnedToIsNoStrayFile(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	r.killBeforePromotionIsRecorded(move)
	r.moveToJournalAsLoopXDoes()
	r.appendCommits(authority.KindFile, "later", 1)

	refusal := r.requireRefusalWithoutChange(resumeRequest(), hold.KindRefused, hold.Outdated)

	assert.Contains(t, refusal.Sentence, "LoopX moved it", "wrong cause")
	r.recoverFromRestore()
	r.requireReceipt(authority.KindFile, "later-0")
}

func TestAbortDoesNotCallAnUnverifiedPromotionComplete(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	r.interruptFinalVerification(move)

	refusal := r.requireRefusal(abortRequest(), hold.KindRefused, "wrong_phase")

	assert.Contains(t, refusal.Sentence, "final verification is unfinished", "wrong cause")
}
