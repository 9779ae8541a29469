package cutover_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// breakStepAndItsUndo fails the first matching open behind the fence. Once the undo has restored the selector, it
// also fails every open for writing, so that the undo cannot lift the store's own fence.
func breakStepAndItsUndo(r *rig.Rig, matches func(driver.Ref) bool) {
	stepFailed := false
	shouldFail := func(ref driver.Ref) bool {
		if !r.IsFrozen() {
			return stepFailed && ref.Access == driver.AccessWrite
		}
		if stepFailed || !matches(ref) {
			return false
		}
		stepFailed = true
		return true
	}
	r.BeforeEachOpen(func(ref driver.Ref) error {
		if shouldFail(ref) {
			return errors.New("planted")
		}
		return nil
	})
}

func TestResumeFinishesAnUndoThatBeganInTheTail(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	restoreStores := r.CommitBeforeExport("tail", 1)
	breakStepAndItsUndo(r, func(ref driver.Ref) bool {
		return ref.Kind == authority.KindFile && ref.Access == driver.AccessWrite
	})
	_, err := r.TryRun(rig.RollbackRequest())
	require.Error(t, err, "the rollback succeeded")
	restoreStores()

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindRefused, "rollback_undone")

	assert.NoError(t, r.TryCommit(authority.KindSQLite), "the target is still fenced")
}

func TestSecondUndoOfTheSameRollbackUnfreezesTheGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	stores := r.Flow.Stores

	for _, command := range []string{request.CommandRollback, request.CommandResume} {
		breakStepAndItsUndo(r, func(ref driver.Ref) bool { return ref.Access == driver.AccessWrite })
		_, err := r.TryRun(request.Request{Command: command})
		r.Flow.Stores = stores

		require.Error(t, err, "%s succeeded", command)
		r.RequireAuthority(authority.KindSQLite)
	}
}

func TestCutoverIsUndoneUnlessItMeetsTheStallLimit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v0")
	request := rig.RequestToSQLite(request.CommandCutover)

	// The estimate exceeds the limit, so the Goal is not frozen.
	request.MaxStall = time.Microsecond
	requireExecutionTooLong(r, request)
	r.RequireAuthority(authority.KindFile)

	// The limit is reached behind the fence.
	probes := r.Flow.Probes
	r.Flow.Probes = func(authority.Kind) fence.Prober { return rig.HangingProber{} }
	request.MaxStall = 5 * time.Second
	r.RequireRefusal(request, failure.KindRefused, "stall_exceeded")
	r.RequireAuthority(authority.KindFile)
	require.NoError(t, r.TryCommit(authority.KindFile), "the source is not writable after the undo")

	// The limit is met.
	r.Flow.Probes = probes
	request.MaxStall = time.Minute
	r.Run(request)
	r.RequireAuthority(authority.KindSQLite)
	r.RequireFixtureReceipts(authority.KindSQLite, "goal-file-v0")

	r.AssertUndoneCommands("cutover stall_too_long", "cutover stall_exceeded frozen")
	m := r.ReadManifest()
	require.NotNil(t, m.Promotion, "the promotion is not recorded")
	assert.Positive(t, m.Promotion.StallMillis, "the downtime is not recorded")
	assert.True(t, m.Promotion.FullReread, "the final verification is not recorded")
	assert.Equal(t, time.Minute.Milliseconds(), m.Steps[0].MaxStall, "the wrong limit is recorded")
	assert.Zero(t, m.Steps[0].ResumedAt, "the last cutover is recorded as resumed")
}

// The reason stall_exceeded would say that the move was undone.
func TestFailedUndoAfterTheStallLimitReportsItsOwnCause_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	request := rig.CutoverTo(authority.KindSQLite)
	request.MaxStall = 5 * time.Second
	r.Flow.Probes = func(authority.Kind) fence.Prober { return rig.HangingProber{} }
	r.AsSoonAs(r.IsFrozen, func() { selectAnotherStore(r) })

	r.RequireRefusal(request, failure.KindUnproved, "selector_changed")
}
