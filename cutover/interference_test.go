package cutover_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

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

// beforeUse calls a function before each store is opened or asked for its end.
type beforeUse struct {
	side.Stores
	do func()
}

func (s beforeUse) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	s.do()
	return s.Stores.Open(ctx, ref)
}

func (s beforeUse) Glance(ctx context.Context, ref side.Ref) (authority.Glance, error) {
	s.do()
	return s.Stores.Glance(ctx, ref)
}

// asSoonAs calls do once, when the command reads the clock or a store and ready is true. The test
// fails if that never happens.
func (r *rig) asSoonAs(ready func() bool, do func()) {
	var called atomic.Bool
	check := func() {
		if !called.Load() && ready() && called.CompareAndSwap(false, true) {
			do()
		}
	}
	clock := r.flow.Clock
	r.flow.Clock = func() time.Time { check(); return clock() }
	r.flow.Stores = beforeUse{r.flow.Stores, check}
	r.Cleanup(func() {
		if !called.Load() {
			r.Error("the command never reached the moment of the interference")
		}
	})
}

// underWay reports whether the manifest records command as begun.
func (r *rig) underWay(command string) func() bool {
	return func() bool {
		m := r.manifest()
		return m != nil && m.Intent != nil && m.Intent.Command == command
	}
}

func (r *rig) frozenNow() bool { return fence.ReadSelector(r.flow.Place).State == fence.SelectorFrozen }

func (r *rig) inPhase(phase manifest.Phase) func() bool {
	return func() bool { return r.manifest() != nil && r.manifest().Phase == phase }
}

// diesAsSoonAs runs a command until ready is true, and ends it there as a kill would.
func (r *rig) diesAsSoonAs(ready func() bool, request cutover.Request) {
	r.Helper()
	r.asSoonAs(ready, func() { panic(dying{}) })
	r.dead(func() {
		_, err := r.try(request)
		r.Logf("%s ended with %v", request.Command, err)
	})
	// The marker locks name this process, which keeps running, so no other process would take them
	// over.
	for _, target := range append(fence.LockTargets(r.flow.Place, r.flow.Registration.StateFile), r.flow.Registration.Path) {
		must(r.T, os.RemoveAll(target+".ts-effect.lock"))
	}
}

// writableWith fails unless the store is the authority, holds exactly these commits and takes another.
func (r *rig) writableWith(kind authority.Kind, commits []string) {
	r.Helper()
	r.authority(kind)
	if got := r.commitsOf(kind); !slices.Equal(got, commits) {
		r.Fatalf("the %s store holds %d commits that are not the expected %d", kind, len(got), len(commits))
	}
	must(r.T, r.write(kind))
}

func (r *rig) lacksFile(path string) {
	r.Helper()
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		r.Fatalf("%s exists (%v)", filepath.Base(path), err)
	}
}

// selectAnotherStore publishes a selector as LoopX's own migration would, and returns its text.
func (r *rig) selectAnotherStore() string {
	must(r.T, fence.Select(r.flow.Place, fence.Selection{Provider: authority.KindSQLite, GoalID: r.flow.Place.GoalID(),
		StoreIdentity: "sqlite:0123456789abcdef0123456789abcdef"}))
	return r.text(r.flow.Place.Selector())
}

func TestFreezeStopsWhenTheAuthorityChangesWhileItPlans(t *testing.T) {
	r := tinyRig(t)
	execute, selector := r.printed(freezeToSQLite(), "freeze"), ""
	r.atFirstOpen(func(ref side.Ref) bool { return ref.Kind == authority.KindFile }, func() { selector = r.selectAnotherStore() })
	r.answers(execute, hold.KindConflict, "authority_changed")
	r.stands(r.flow.Place.Selector(), selector)
	if r.manifest() != nil {
		t.Error("the refused freeze left a manifest")
	}
}

func TestUndoLeavesAnotherProgramsSelectorAlone(t *testing.T) {
	r := tinyRig(t)
	journal, selector := r.text(r.flow.Place.Journal()), ""
	r.inTheStall(func() error {
		selector = r.selectAnotherStore()
		return errors.New("no process")
	})
	if _, err := r.try(cutoverTo(authority.KindSQLite)); hold.AsRefusal(err).Kind != hold.KindUnproved {
		t.Fatalf("got %v, want an unproved outcome", err)
	}
	r.stands(r.flow.Place.Selector(), selector)
	r.stands(r.flow.Place.Journal(), journal)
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
	r := tinyRig(t)
	r.forward()
	r.flow.Stores = &onceFenced{r.flow.Stores, func(store side.History, id string) side.History {
		must(t, store.(side.Fencer).LiftFence(t.Context(), id))
		return store
	}}
	r.refused(cutoverTo(authority.KindFile), hold.KindUnproved, "fence_does_not_hold")
	r.lacksFile(r.flow.Place.Journal())
	if found := r.manifest().Incidents; len(found) != 1 || found[0].Code != "fence_does_not_hold" || int(found[0].Cursor) != r.rows+1 {
		t.Errorf("incidents %+v", found)
	}
	r.authority(authority.KindSQLite)
	must(t, r.write(authority.KindSQLite))
}

func TestCommitThatFailsForAnotherReasonProvesNoFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	commits, other := r.commitsOf(authority.KindSQLite), errors.New("the driver failed")
	r.flow.Stores = &onceFenced{r.flow.Stores, func(store side.History, _ string) side.History { return answersCommits{store, other} }}
	if _, err := r.try(cutoverTo(authority.KindFile)); !errors.Is(err, other) {
		t.Fatalf("got %v, want the commit's error", err)
	}
	r.lacksFile(r.flow.Place.Journal())
	r.writableWith(authority.KindSQLite, commits)
}

func TestRollbackRefusesARetiredStoreThatIsWrittenAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	r.commits(authority.KindSQLite, "later", 2)
	commits, written := r.commitsOf(authority.KindSQLite), ""
	r.asSoonAs(r.underWay(cutover.CommandRollback), func() {
		r.stranger(r.retired())
		written = r.text(r.retired())
	})
	r.refused(onlyRollback(), hold.KindUnproved, hold.RetiredWritten)
	r.stands(r.retired(), written)
	r.lacksFile(r.flow.Place.Journal())
	if !slices.Equal(r.commitsOf(authority.KindSQLite), commits) {
		t.Error("the target's history changed")
	}
	must(t, r.write(authority.KindSQLite))
}

// A resumed rollback has no comparison from before the fence to rely on.
func TestResumedRollbackPublishesNoCopyWithOtherContent(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	r.commits(authority.KindSQLite, "later", 2)
	commits := r.commitsOf(authority.KindSQLite)
	r.dies(onlyRollback())
	export, err := r.flow.Goal().Store(r.manifest(), side.Source).Ref(side.Staged, side.AccessUntouched)
	must(t, err)
	r.spoil(damagetest.Rewrite, export, r.rows+1)
	r.refused(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "export_differs")
	r.lacksFile(r.flow.Place.Journal())
	r.writableWith(authority.KindSQLite, commits)
}

func TestRollbackStaysOpenWhenAnotherStoreIsSelectedAfterIt(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	selector := ""
	r.asSoonAs(func() bool {
		return r.inPhase(manifest.PhaseExported)() && fence.ReadSelector(r.flow.Place).State == fence.SelectorAbsent
	}, func() { selector = r.selectAnotherStore() })
	r.refused(onlyRollback(), hold.KindUnproved, "authority_not_restored")
	r.stands(r.flow.Place.Selector(), selector)
	if phase := r.manifest().Phase; phase != manifest.PhaseExported {
		t.Errorf("the migration is %s", phase)
	}
}

// Only the digests of the last commits are compared while writers wait for a rollback into PostgreSQL.
func TestRollbackIntoPostgreSQLIsFrozenWhenTheFullComparisonDiffers(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.onServer()
	r.cutoverToServer()
	r.do(cutoverTo(authority.KindSQLite))
	r.commits(authority.KindSQLite, "later", 2)
	var aside side.Ref
	r.atFirstOpen(func(ref side.Ref) bool {
		aside = ref
		return ref.Kind == authority.KindSQLite && ref.Path != r.flow.Place.Database() &&
			r.inPhase(manifest.PhaseExported)() && fence.ReadSelector(r.flow.Place).State == fence.SelectorSelection
	}, func() { r.spoil(damagetest.Rewrite, aside, r.rows+1) })
	r.refused(onlyRollback(), hold.KindUnproved, "incident")
	r.selectorIs(fence.SelectorFrozen)
	if found := r.manifest().Incidents; len(found) != 1 || found[0].Code != "export_differs" {
		t.Errorf("incidents %+v", found)
	}
}

func TestPromoteDoesNotPublishAStoreAgainThatWasFoundToDiffer(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	commits := r.commitsOf(authority.KindFile)
	r.compared(authority.KindSQLite)
	r.afterPublication(authority.KindSQLite, func() { r.spoil(damagetest.Rewrite, r.home(authority.KindSQLite), 2) })
	execute := r.printed(cutover.Request{Command: cutover.CommandPromote}, "promote")
	r.answers(execute, hold.KindUnproved, "incident")
	r.flow.Watch = func(side.Progress) { r.selectorIs(fence.SelectorFrozen) }
	r.answers(execute, hold.KindUnproved, "incident")
	r.flow.Watch = nil
	if found := r.manifest().Incidents; len(found) != 1 {
		t.Errorf("incidents %+v", found)
	}
	r.do(cutover.Request{Command: cutover.CommandAbort})
	r.writableWith(authority.KindFile, commits)
}

// A journal has no fence of its own, so a writer with an open handle can still commit to it.
func TestAbortKeepsAStoreThatTakesACommitAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	r.afterPublication(authority.KindFile, func() { r.spoil(damagetest.Rewrite, r.home(authority.KindFile), 2) })
	r.refused(cutoverTo(authority.KindFile), hold.KindUnproved, "incident")
	r.diesAsSoonAs(r.underWay(cutover.CommandAbort), cutover.Request{Command: cutover.CommandAbort})
	r.stranger(r.flow.Place.Journal())
	written := r.text(r.flow.Place.Journal())
	r.refused(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, hold.CommitsLost)
	r.stands(r.flow.Place.Journal(), written)
	r.selectorIs(fence.SelectorFrozen)
}

func TestAbortDoesNotInterruptARollbackFromALostTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	commits := r.commitsOf(authority.KindFile)
	r.forward()
	must(t, os.Remove(r.flow.Place.Database()))
	rollback := onlyRollback()
	rollback.Accept = []manifest.Accepted{{Hold: hold.TargetRewound, Record: "0", Owner: "ops", Reason: "the disk was lost"}}
	r.diesAsSoonAs(r.underWay(cutover.CommandRollback), rollback)
	r.refused(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "already_given_up")
	r.do(cutover.Request{Command: cutover.CommandResume})
	r.writableWith(authority.KindFile, commits)
}

// inTheStall makes the test write a simulated one that calls do behind the fence. An error of do undoes the move.
func (r *rig) inTheStall(do func() error) {
	r.flow.Probes = func(arm authority.Kind) fence.Prober {
		return fence.CommandProbe{By: "model", Arm: string(arm), Clock: time.Now, Run: func(context.Context, []string) ([]byte, error) {
			if err := do(); err != nil {
				return nil, err
			}
			return []byte(`{"reason_code": "migration_frozen"}`), errors.New("exit status 3")
		}}
	}
}
