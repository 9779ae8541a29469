package cutover_test

import (
	"errors"
	"os"
	"sync"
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
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// These tests change a store or the selector while a command runs.

// selectAnotherStore publishes a selector as LoopX's own migration would, and returns its text.
func selectAnotherStore(r *rig.Rig) string {
	r.Helper()
	err := fence.Select(r.Flow.Place, fence.Selection{
		Provider:      authority.KindSQLite,
		GoalID:        r.Flow.Place.GoalID(),
		StoreIdentity: "sqlite:0123456789abcdef0123456789abcdef",
	})
	require.NoError(r.T, err)
	return r.ReadText(r.Flow.Place.Selector())
}

// rewriteAfterPublication changes a commit of the new store before its final verification. The store stays
// consistent and keeps its length, so only the digest shows that it has another history.
func rewriteAfterPublication(r *rig.Rig, kind authority.Kind) {
	r.AfterPublication(kind, func() { r.DamageRow(damagetest.Rewrite, r.StoreRef(kind), 2) })
}

// isExportedWithSelector reports whether a rollback has finished its export, and the selector is in that state.
func isExportedWithSelector(r *rig.Rig, state fence.SelectorState) bool {
	return r.IsInPhase(manifest.PhaseExported)() && fence.ReadSelector(r.Flow.Place).State == state
}

func TestFreezeStopsWhenTheAuthorityChangesWhileItPlans(t *testing.T) {
	r := rig.NewTiny(t)
	freeze := r.PreviewRequest(rig.FreezeToSQLite(), "freeze")
	var selector string
	isJournal := func(ref driver.Ref) bool { return ref.Kind == authority.KindFile }
	r.BeforeFirstOpen(isJournal, func() { selector = selectAnotherStore(r) })

	r.RequireOutcome(freeze, failure.KindConflict, "authority_changed")

	r.RequireFileText(r.Flow.Place.Selector(), selector)
	assert.Nil(t, r.ReadManifest(), "the refused freeze left a manifest")
}

func TestUndoLeavesAnotherProgramsSelectorAlone(t *testing.T) {
	r := rig.NewTiny(t)
	journal := r.ReadText(r.Flow.Place.Journal())
	var selector string
	r.DuringStall(func() error {
		selector = selectAnotherStore(r)
		return errors.New("no process")
	})

	_, err := r.TryRun(rig.CutoverTo(authority.KindSQLite))

	rig.AssertErrorKind(t, err, failure.KindUnproved)
	r.RequireFileText(r.Flow.Place.Selector(), selector)
	r.RequireFileText(r.Flow.Place.Journal(), journal)
}

func TestCutoverIsUndoneWhenAHoldArisesDuringThePrecopy(t *testing.T) {
	r := rig.NewTiny(t)
	causeHold := sync.OnceFunc(r.CommitForeignBinding)
	r.Flow.Watch = func(p progress.Report) {
		if p.Act == "copy" {
			causeHold()
		}
	}

	r.RequireRefusal(rig.RequestToSQLite(request.CommandCutover), failure.KindRefused, "store_binding")

	r.RequireAuthority(authority.KindFile)
	assert.NoError(t, r.TryCommit(authority.KindFile), "the source is not writable")
}

func TestJournalThatReappearsIsNotOverwritten(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	const written = "what a program without locks wrote"
	journal := r.Flow.Place.Journal()
	r.Flow.Watch = func(progress.Report) {
		if exists, _ := storeops.Exists(journal); !exists {
			assert.NoError(t, os.WriteFile(journal, []byte(written), 0o600))
		}
	}

	r.RequireRefusal(rig.CutoverTo(authority.KindSQLite), failure.KindUnproved, "both_places_taken")

	r.RequireSelectorState(fence.SelectorFrozen)
	r.RequireFileText(journal, written)
}

func TestPublishedTargetWithAnotherHistoryIsFrozenAgain(t *testing.T) {
	r := rig.NewTiny(t)
	rewriteAfterPublication(r, authority.KindSQLite)

	r.RequireRefusal(rig.CutoverTo(authority.KindSQLite), failure.KindUnproved, "incident")

	assert.Equal(t, "reread_differs", r.RequireSoleIncident().Code, "wrong incident")
	r.RequireSelectorState(fence.SelectorFrozen)

	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindFile)
}

func TestPromoteDoesNotPublishAStoreAgainThatWasFoundToDiffer(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	commits := r.ListCommits(authority.KindFile)
	r.RunThroughCompare(authority.KindSQLite)
	rewriteAfterPublication(r, authority.KindSQLite)
	promote := r.PreviewRequest(request.Request{Command: request.CommandPromote}, "promote")
	r.RequireOutcome(promote, failure.KindUnproved, "incident")

	r.Flow.Watch = func(progress.Report) { assert.True(t, r.IsFrozen(), "the retry unfroze the Goal") }
	r.RequireOutcome(promote, failure.KindUnproved, "incident")
	r.Flow.Watch = nil
	assert.Len(t, r.ReadManifest().Incidents, 1, "the incident must be recorded once")

	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireWritableWith(authority.KindFile, commits)
}

// A journal has no fence of its own, so a writer with an open handle can still commit to it.
func TestAbortKeepsAStoreThatTakesACommitAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	rewriteAfterPublication(r, authority.KindFile)
	r.RequireRefusal(rig.CutoverTo(authority.KindFile), failure.KindUnproved, "incident")
	r.KillAsSoonAs(r.HasBegun(request.CommandAbort), request.Request{Command: request.CommandAbort})
	r.CommitIgnoringFence(r.Flow.Place.Journal())
	written := r.ReadText(r.Flow.Place.Journal())

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, hold.CommitsLost)

	r.RequireFileText(r.Flow.Place.Journal(), written)
	r.RequireSelectorState(fence.SelectorFrozen)
}

func TestRollbackRefusesARetiredStoreThatIsWrittenAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AppendCommits(authority.KindSQLite, "later", 2)
	commits := r.ListCommits(authority.KindSQLite)
	var written string
	r.AsSoonAs(r.HasBegun(request.CommandRollback), func() {
		r.CommitIgnoringFence(r.RetiredJournalPath())
		written = r.ReadText(r.RetiredJournalPath())
	})

	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, hold.RetiredWritten)

	r.RequireFileText(r.RetiredJournalPath(), written)
	r.RequireNoFile(r.Flow.Place.Journal())
	assert.Equal(t, commits, r.ListCommits(authority.KindSQLite), "the target's history changed")
	assert.NoError(t, r.TryCommit(authority.KindSQLite), "the target is not writable")
}

func TestRollbackLeavesAChangedSelectorAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	var selector string
	r.AfterPrecopy(func() { selector = selectAnotherStore(r) })

	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "selector_changed")

	r.RequireFileText(r.Flow.Place.Selector(), selector)
	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "target_not_authority")
}

func TestRollbackStopsWhenTheTargetLosesACommitBeforeTheExport(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AppendCommits(authority.KindSQLite, "kept", 1)
	restoreOlder := r.BackUpFile(r.Flow.Place.Database())
	r.AppendCommits(authority.KindSQLite, "gone", 1)
	stop := r.BeforeExportOpen(rig.ExportUse{Writing: true}, 0, func(string) error {
		restoreOlder()
		return nil
	})

	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "export_short")
	stop()

	r.RequireSelectorState(fence.SelectorSelection)
}

// The changed commit arrived after the comparison, so only the digest behind the fence covers it.
func TestRollbackCopyWithOtherContentIsNotPublished(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AfterPrecopy(func() { r.AppendCommits(authority.KindSQLite, "late", 1) })
	stop := r.BeforeExportOpen(rig.ExportUse{Fenced: true}, 0, func(path string) error {
		export := r.StoreRef(authority.KindFile)
		export.Path = path
		r.DamageRow(damagetest.Rewrite, export, r.Rows+1)
		return nil
	})

	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "export_differs")
	stop()

	r.RequireReceipt(authority.KindSQLite, "late-0")
}

// A resumed rollback has no comparison from before the fence to rely on.
func TestResumedRollbackPublishesNoCopyWithOtherContent(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.AppendCommits(authority.KindSQLite, "later", 2)
	commits := r.ListCommits(authority.KindSQLite)
	r.KillBehindFence(rig.RollbackRequest())
	export, err := r.Flow.Goal().Endpoint(r.ReadManifest(), storeops.Source).Ref(storeops.Staged, driver.AccessReadOnly)
	require.NoError(t, err)
	r.DamageRow(damagetest.Rewrite, export, r.Rows+1)

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "export_differs")

	r.RequireNoFile(r.Flow.Place.Journal())
	r.RequireWritableWith(authority.KindSQLite, commits)
}

func TestRollbackStaysOpenWhenAnotherStoreIsSelectedAfterIt(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	var selector string
	isSourcePublished := func() bool { return isExportedWithSelector(r, fence.SelectorAbsent) }
	r.AsSoonAs(isSourcePublished, func() { selector = selectAnotherStore(r) })

	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "authority_not_restored")

	r.RequireFileText(r.Flow.Place.Selector(), selector)
	assert.Equal(t, manifest.PhaseExported, r.ReadManifest().Phase, "the rollback did not stay open")
}

// Only the digests of the last commits are compared while writers wait for a rollback into PostgreSQL.
func TestRollbackIntoPostgreSQLIsFrozenWhenTheFullComparisonDiffers(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.CutoverToServer()
	r.Run(rig.CutoverTo(authority.KindSQLite))
	r.AppendCommits(authority.KindSQLite, "later", 2)
	var opened driver.Ref
	isFullComparison := func(ref driver.Ref) bool {
		opened = ref
		isSetAside := ref.Kind == authority.KindSQLite && ref.Path != r.Flow.Place.Database()
		return isSetAside && isExportedWithSelector(r, fence.SelectorSelection)
	}
	r.BeforeFirstOpen(isFullComparison, func() { r.DamageRow(damagetest.Rewrite, opened, r.Rows+1) })

	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "incident")

	r.RequireSelectorState(fence.SelectorFrozen)
	assert.Equal(t, "export_differs", r.RequireSoleIncident().Code, "wrong incident")
}

func TestCutoverDoesNotFreezeWhenTheJournalsFolderGetsAnotherIdentity(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	commits := r.ListCommits(authority.KindSQLite)
	identityFile := r.Flow.Place.StoreIdentity()
	r.AsSoonAs(r.HasBegun(request.CommandCutover),
		func() { rig.WriteFile(t, identityFile, []byte(rig.AnotherFileIdentity)) })

	_, err := r.TryRun(rig.CutoverTo(authority.KindFile))

	require.Error(t, err, "the cutover succeeded")
	r.AssertUndoneCommands("cutover " + string(authority.ReasonForeignStore))
	r.RequireFileText(identityFile, rig.AnotherFileIdentity)
	r.RequireWritableWith(authority.KindSQLite, commits)
}

func TestImportRefusesAFrozenSourceThatIsWrittenAfterThePlan(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.Run(rig.FreezeToSQLite())
	r.AsSoonAs(r.HasBegun(request.CommandImport), func() { r.CommitIgnoringFence(r.Flow.Place.Journal()) })

	r.RequireRefusal(request.Request{Command: request.CommandImport}, failure.KindUnproved, "source_moved_while_frozen")

	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireReceipt(authority.KindFile, "rogue-1")
}
