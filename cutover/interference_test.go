package cutover_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests change a store or the selector while a command runs.

// selectAnotherStore publishes a selector as LoopX's own migration would, and returns its text.
func (r *rig) selectAnotherStore() string {
	require.NoError(r.T, fence.Select(r.flow.Place, fence.Selection{Provider: authority.KindSQLite, GoalID: r.flow.Place.GoalID(),
		StoreIdentity: "sqlite:0123456789abcdef0123456789abcdef"}))
	return r.readText(r.flow.Place.Selector())
}

func TestFreezeStopsWhenTheAuthorityChangesWhileItPlans(t *testing.T) {
	r := newTinyRig(t)
	execute, selector := r.previewRequest(freezeToSQLite(), "freeze"), ""
	r.beforeFirstOpen(func(ref side.Ref) bool { return ref.Kind == authority.KindFile }, func() { selector = r.selectAnotherStore() })
	r.requireOutcome(execute, hold.KindConflict, "authority_changed")
	r.requireFileText(r.flow.Place.Selector(), selector)
	if r.readManifest() != nil {
		t.Error("the refused freeze left a manifest")
	}
}

func TestUndoLeavesAnotherProgramsSelectorAlone(t *testing.T) {
	r := newTinyRig(t)
	journal, selector := r.readText(r.flow.Place.Journal()), ""
	r.duringStall(func() error {
		selector = r.selectAnotherStore()
		return errors.New("no process")
	})
	if _, err := r.tryRun(cutoverTo(authority.KindSQLite)); hold.AsRefusal(err).Kind != hold.KindUnproved {
		t.Fatalf("got %v, want an unproved outcome", err)
	}
	r.requireFileText(r.flow.Place.Selector(), selector)
	r.requireFileText(r.flow.Place.Journal(), journal)
}

// answersCommits is a store whose commits end with a fixed error.
type answersCommits struct {
	side.History
	err error
}

func (s answersCommits) Commit(context.Context, authority.CommitRequest) (authority.Applied, error) {
	return authority.Applied{}, s.err
}

// onceFenced replaces the first store that is opened with its own fence engaged.
type onceFenced struct {
	side.Stores
	replace func(store side.History, fenceID string) side.History
}

func (s *onceFenced) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	store, err := s.Stores.Open(ctx, ref)
	fencer, able := store.(side.Fencer)
	if err != nil || !able || ref.Access != side.AccessWrite || s.replace == nil {
		return store, err
	}
	if id, engaged, _ := fencer.Fence(ctx); engaged {
		store, s.replace = s.replace(store, id), nil
	}
	return store, nil
}

func TestCutoverIsUndoneWhenTheFenceInsideTheSourceLetsACommitThrough(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	r.flow.Stores = &onceFenced{r.flow.Stores, func(store side.History, id string) side.History {
		require.NoError(t, store.(side.Fencer).LiftFence(t.Context(), id))
		return store
	}}
	r.requireRefusal(cutoverTo(authority.KindFile), hold.KindUnproved, "fence_does_not_hold")
	r.requireNoFile(r.flow.Place.Journal())
	if found := r.readManifest().Incidents; len(found) != 1 || found[0].Code != "fence_does_not_hold" || int(found[0].Cursor) != r.rows+1 {
		t.Errorf("incidents %+v", found)
	}
	r.requireAuthority(authority.KindSQLite)
	require.NoError(t, r.tryCommit(authority.KindSQLite))
}

func TestCommitThatFailsForAnotherReasonProvesNoFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	commits, other := r.listCommits(authority.KindSQLite), errors.New("the driver failed")
	r.flow.Stores = &onceFenced{r.flow.Stores, func(store side.History, _ string) side.History { return answersCommits{store, other} }}
	if _, err := r.tryRun(cutoverTo(authority.KindFile)); !errors.Is(err, other) {
		t.Fatalf("got %v, want the commit's error", err)
	}
	r.requireNoFile(r.flow.Place.Journal())
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestRollbackRefusesARetiredStoreThatIsWrittenAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "later", 2)
	commits, written := r.listCommits(authority.KindSQLite), ""
	r.asSoonAs(r.hasBegun(cutover.CommandRollback), func() {
		r.commitIgnoringFence(r.retiredJournalPath())
		written = r.readText(r.retiredJournalPath())
	})
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, hold.RetiredWritten)
	r.requireFileText(r.retiredJournalPath(), written)
	r.requireNoFile(r.flow.Place.Journal())
	if !slices.Equal(r.listCommits(authority.KindSQLite), commits) {
		t.Error("the target's history changed")
	}
	require.NoError(t, r.tryCommit(authority.KindSQLite))
}

// A resumed rollback has no comparison from before the fence to rely on.
func TestResumedRollbackPublishesNoCopyWithOtherContent(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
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
	r := newTinyRig(t)
	r.migrateToSQLite()
	selector := ""
	r.asSoonAs(func() bool {
		return r.isInPhase(manifest.PhaseExported)() && fence.ReadSelector(r.flow.Place).State == fence.SelectorAbsent
	}, func() { selector = r.selectAnotherStore() })
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "authority_not_restored")
	r.requireFileText(r.flow.Place.Selector(), selector)
	if phase := r.readManifest().Phase; phase != manifest.PhaseExported {
		t.Errorf("the migration is %s", phase)
	}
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
	var aside side.Ref
	r.beforeFirstOpen(func(ref side.Ref) bool {
		aside = ref
		return ref.Kind == authority.KindSQLite && ref.Path != r.flow.Place.Database() &&
			r.isInPhase(manifest.PhaseExported)() && fence.ReadSelector(r.flow.Place).State == fence.SelectorSelection
	}, func() { r.damageRow(damagetest.Rewrite, aside, r.rows+1) })
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "incident")
	r.requireSelectorState(fence.SelectorFrozen)
	if found := r.readManifest().Incidents; len(found) != 1 || found[0].Code != "export_differs" {
		t.Errorf("incidents %+v", found)
	}
}

func TestPromoteDoesNotPublishAStoreAgainThatWasFoundToDiffer(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.runThroughCompare(authority.KindSQLite)
	r.afterPublication(authority.KindSQLite, func() { r.damageRow(damagetest.Rewrite, r.storeRef(authority.KindSQLite), 2) })
	execute := r.previewRequest(cutover.Request{Command: cutover.CommandPromote}, "promote")
	r.requireOutcome(execute, hold.KindUnproved, "incident")
	r.flow.Watch = func(side.Progress) { r.requireSelectorState(fence.SelectorFrozen) }
	r.requireOutcome(execute, hold.KindUnproved, "incident")
	r.flow.Watch = nil
	if found := r.readManifest().Incidents; len(found) != 1 {
		t.Errorf("incidents %+v", found)
	}
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireWritableWith(authority.KindFile, commits)
}

// A journal has no fence of its own, so a writer with an open handle can still commit to it.
func TestAbortKeepsAStoreThatTakesACommitAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	r.afterPublication(authority.KindFile, func() { r.damageRow(damagetest.Rewrite, r.storeRef(authority.KindFile), 2) })
	r.requireRefusal(cutoverTo(authority.KindFile), hold.KindUnproved, "incident")
	r.killAsSoonAs(r.hasBegun(cutover.CommandAbort), cutover.Request{Command: cutover.CommandAbort})
	r.commitIgnoringFence(r.flow.Place.Journal())
	written := r.readText(r.flow.Place.Journal())
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, hold.CommitsLost)
	r.requireFileText(r.flow.Place.Journal(), written)
	r.requireSelectorState(fence.SelectorFrozen)
}

func TestAbortDoesNotInterruptARollbackFromALostTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.migrateToSQLite()
	require.NoError(t, os.Remove(r.flow.Place.Database()))
	rollback := rollbackRequest()
	rollback.Accept = []manifest.Accepted{{Hold: hold.TargetRewound, Record: "0", Owner: "ops", Reason: "the disk was lost"}}
	r.killAsSoonAs(r.hasBegun(cutover.CommandRollback), rollback)
	r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "already_given_up")
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireWritableWith(authority.KindFile, commits)
}
