package cutover_test

import (
	"errors"
	"os"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests change a store or the selector while a command runs.

// selectAnotherStore publishes a selector as LoopX's own migration would, and returns its text.
func (r *rig) selectAnotherStore() string {
	r.Helper()
	err := fence.Select(r.flow.Place, fence.Selection{
		Provider:      authority.KindSQLite,
		GoalID:        r.flow.Place.GoalID(),
		StoreIdentity: "sqlite:0123456789abcdef0123456789abcdef",
	})
	require.NoError(r.T, err)
	return r.readText(r.flow.Place.Selector())
}

// rewriteAfterPublication changes a commit of the new store before its final verification. The store stays
// consistent and keeps its length, so only the digest shows that it has another history.
func (r *rig) rewriteAfterPublication(kind authority.Kind) {
	r.afterPublication(kind, func() { r.damageRow(damagetest.Rewrite, r.storeRef(kind), 2) })
}

// isExportedWithSelector reports whether a rollback has finished its export, and the selector is in that state.
func (r *rig) isExportedWithSelector(state fence.SelectorState) bool {
	return r.isInPhase(manifest.PhaseExported)() && fence.ReadSelector(r.flow.Place).State == state
}

func TestFreezeStopsWhenTheAuthorityChangesWhileItPlans(t *testing.T) {
	r := newTinyRig(t)
	freeze := r.previewRequest(freezeToSQLite(), "freeze")
	var selector string
	isJournal := func(ref side.Ref) bool { return ref.Kind == authority.KindFile }
	r.beforeFirstOpen(isJournal, func() { selector = r.selectAnotherStore() })

	r.requireOutcome(freeze, hold.KindConflict, "authority_changed")

	r.requireFileText(r.flow.Place.Selector(), selector)
	assert.Nil(t, r.readManifest(), "the refused freeze left a manifest")
}

func TestUndoLeavesAnotherProgramsSelectorAlone(t *testing.T) {
	r := newTinyRig(t)
	journal := r.readText(r.flow.Place.Journal())
	var selector string
	r.duringStall(func() error {
		selector = r.selectAnotherStore()
		return errors.New("no process")
	})

	_, err := r.tryRun(cutoverTo(authority.KindSQLite))

	assertErrorKind(t, err, hold.KindUnproved)
	r.requireFileText(r.flow.Place.Selector(), selector)
	r.requireFileText(r.flow.Place.Journal(), journal)
}

func TestCutoverIsUndoneWhenAHoldArisesDuringThePrecopy(t *testing.T) {
	r := newTinyRig(t)
	causeHold := sync.OnceFunc(r.commitForeignBinding)
	r.flow.Watch = func(p side.Progress) {
		if p.Act == "copy" {
			causeHold()
		}
	}

	r.requireRefusal(requestToSQLite(cutover.CommandCutover), hold.KindRefused, "store_binding")

	r.requireAuthority(authority.KindFile)
	assert.NoError(t, r.tryCommit(authority.KindFile), "the source is not writable")
}

func TestJournalThatReappearsIsNotOverwritten(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	const written = "what a program without locks wrote"
	journal := r.flow.Place.Journal()
	r.flow.Watch = func(side.Progress) {
		if exists, _ := side.Exists(journal); !exists {
			assert.NoError(t, os.WriteFile(journal, []byte(written), 0o600))
		}
	}

	r.requireRefusal(cutoverTo(authority.KindSQLite), hold.KindUnproved, "both_places_taken")

	r.requireSelectorState(fence.SelectorFrozen)
	r.requireFileText(journal, written)
}

func TestPublishedTargetWithAnotherHistoryIsFrozenAgain(t *testing.T) {
	r := newTinyRig(t)
	r.rewriteAfterPublication(authority.KindSQLite)

	r.requireRefusal(cutoverTo(authority.KindSQLite), hold.KindUnproved, "incident")

	assert.Equal(t, "reread_differs", r.requireSoleIncident().Code, "wrong incident")
	r.requireSelectorState(fence.SelectorFrozen)

	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
}

func TestPromoteDoesNotPublishAStoreAgainThatWasFoundToDiffer(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.runThroughCompare(authority.KindSQLite)
	r.rewriteAfterPublication(authority.KindSQLite)
	promote := r.previewRequest(cutover.Request{Command: cutover.CommandPromote}, "promote")
	r.requireOutcome(promote, hold.KindUnproved, "incident")

	r.flow.Watch = func(side.Progress) { assert.True(t, r.isFrozen(), "the retry unfroze the Goal") }
	r.requireOutcome(promote, hold.KindUnproved, "incident")
	r.flow.Watch = nil
	assert.Len(t, r.readManifest().Incidents, 1, "the incident must be recorded once")

	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireWritableWith(authority.KindFile, commits)
}

// A journal has no fence of its own, so a writer with an open handle can still commit to it.
func TestAbortKeepsAStoreThatTakesACommitAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.rewriteAfterPublication(authority.KindFile)
	r.requireRefusal(cutoverTo(authority.KindFile), hold.KindUnproved, "incident")
	r.killAsSoonAs(r.hasBegun(cutover.CommandAbort), cutover.Request{Command: cutover.CommandAbort})
	r.commitIgnoringFence(r.flow.Place.Journal())
	written := r.readText(r.flow.Place.Journal())

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, hold.CommitsLost)

	r.requireFileText(r.flow.Place.Journal(), written)
	r.requireSelectorState(fence.SelectorFrozen)
}

func TestRollbackRefusesARetiredStoreThatIsWrittenAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.appendCommits(authority.KindSQLite, "later", 2)
	commits := r.listCommits(authority.KindSQLite)
	var written string
	r.asSoonAs(r.hasBegun(cutover.CommandRollback), func() {
		r.commitIgnoringFence(r.retiredJournalPath())
		written = r.readText(r.retiredJournalPath())
	})

	r.requireRefusal(rollbackRequest(), hold.KindUnproved, hold.RetiredWritten)

	r.requireFileText(r.retiredJournalPath(), written)
	r.requireNoFile(r.flow.Place.Journal())
	assert.Equal(t, commits, r.listCommits(authority.KindSQLite), "the target's history changed")
	assert.NoError(t, r.tryCommit(authority.KindSQLite), "the target is not writable")
}

func TestRollbackLeavesAChangedSelectorAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	var selector string
	r.afterPrecopy(func() { selector = r.selectAnotherStore() })

	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "selector_changed")

	r.requireFileText(r.flow.Place.Selector(), selector)
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "target_not_authority")
}

func TestRollbackStopsWhenTheTargetLosesACommitBeforeTheExport(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.appendCommits(authority.KindSQLite, "kept", 1)
	restoreOlder := r.backUpFile(r.flow.Place.Database())
	r.appendCommits(authority.KindSQLite, "gone", 1)
	stop := r.beforeExportOpen(exportUse{writing: true}, 0, func(string) error {
		restoreOlder()
		return nil
	})

	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "export_short")
	stop()

	r.requireSelectorState(fence.SelectorSelection)
}

// The changed commit arrived after the comparison, so only the digest behind the fence covers it.
func TestRollbackCopyWithOtherContentIsNotPublished(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.afterPrecopy(func() { r.appendCommits(authority.KindSQLite, "late", 1) })
	stop := r.beforeExportOpen(exportUse{fenced: true}, 0, func(path string) error {
		export := r.storeRef(authority.KindFile)
		export.Path = path
		r.damageRow(damagetest.Rewrite, export, r.rows+1)
		return nil
	})

	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "export_differs")
	stop()

	r.requireReceipt(authority.KindSQLite, "late-0")
}

// A resumed rollback has no comparison from before the fence to rely on.
func TestResumedRollbackPublishesNoCopyWithOtherContent(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.appendCommits(authority.KindSQLite, "later", 2)
	commits := r.listCommits(authority.KindSQLite)
	r.killBehindFence(rollbackRequest())
	export, err := r.flow.Goal().Store(r.readManifest(), side.Source).Ref(side.Staged, side.AccessUntouched)
	require.NoError(t, err)
	r.damageRow(damagetest.Rewrite, export, r.rows+1)

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "export_differs")

	r.requireNoFile(r.flow.Place.Journal())
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestRollbackStaysOpenWhenAnotherStoreIsSelectedAfterIt(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	var selector string
	isSourcePublished := func() bool { return r.isExportedWithSelector(fence.SelectorAbsent) }
	r.asSoonAs(isSourcePublished, func() { selector = r.selectAnotherStore() })

	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "authority_not_restored")

	r.requireFileText(r.flow.Place.Selector(), selector)
	assert.Equal(t, manifest.PhaseExported, r.readManifest().Phase, "the rollback did not stay open")
}

// Only the digests of the last commits are compared while writers wait for a rollback into PostgreSQL.
func TestRollbackIntoPostgreSQLIsFrozenWhenTheFullComparisonDiffers(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.cutoverToServer()
	r.run(cutoverTo(authority.KindSQLite))
	r.appendCommits(authority.KindSQLite, "later", 2)
	var opened side.Ref
	isFullComparison := func(ref side.Ref) bool {
		opened = ref
		isSetAside := ref.Kind == authority.KindSQLite && ref.Path != r.flow.Place.Database()
		return isSetAside && r.isExportedWithSelector(fence.SelectorSelection)
	}
	r.beforeFirstOpen(isFullComparison, func() { r.damageRow(damagetest.Rewrite, opened, r.rows+1) })

	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "incident")

	r.requireSelectorState(fence.SelectorFrozen)
	assert.Equal(t, "export_differs", r.requireSoleIncident().Code, "wrong incident")
}

func TestCutoverDoesNotFreezeWhenTheJournalsFolderGetsAnotherIdentity(t *testing.T) {
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	commits := r.listCommits(authority.KindSQLite)
	identityFile := r.flow.Place.StoreIdentity()
	r.asSoonAs(r.hasBegun(cutover.CommandCutover), func() { writeFile(t, identityFile, []byte(anotherFileIdentity)) })

	_, err := r.tryRun(cutoverTo(authority.KindFile))

	require.Error(t, err, "the cutover succeeded")
	r.assertUndoneCommands("cutover " + string(authority.ReasonForeignStore))
	r.requireFileText(identityFile, anotherFileIdentity)
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestImportRefusesAFrozenSourceThatIsWrittenAfterThePlan(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.run(freezeToSQLite())
	r.asSoonAs(r.hasBegun(cutover.CommandImport), func() { r.commitIgnoringFence(r.flow.Place.Journal()) })

	r.requireRefusal(cutover.Request{Command: cutover.CommandImport}, hold.KindUnproved, "source_moved_while_frozen")

	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireReceipt(authority.KindFile, "rogue-1")
}
