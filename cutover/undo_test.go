package cutover_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// breakStepAndItsUndo fails the first matching open behind the fence. Once the undo has restored the selector, it
// also fails every open for writing, so that the undo cannot lift the store's own fence.
func (r *rig) breakStepAndItsUndo(matches func(side.Ref) bool) {
	stepFailed := false
	shouldFail := func(ref side.Ref) bool {
		if !r.isFrozen() {
			return stepFailed && ref.Access == side.AccessWrite
		}
		if stepFailed || !matches(ref) {
			return false
		}
		stepFailed = true
		return true
	}
	r.beforeEachOpen(func(ref side.Ref) error {
		if shouldFail(ref) {
			return errors.New("planted")
		}
		return nil
	})
}

func TestResumeFinishesAnUndoThatBeganInTheTail(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	restoreStores := r.commitBeforeExport("tail", 1)
	r.breakStepAndItsUndo(func(ref side.Ref) bool {
		return ref.Kind == authority.KindFile && ref.Access == side.AccessWrite
	})
	_, err := r.tryRun(rollbackRequest())
	require.Error(t, err, "the rollback succeeded")
	restoreStores()

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindRefused, "rollback_undone")

	assert.NoError(t, r.tryCommit(authority.KindSQLite), "the target is still fenced")
}

func TestSecondUndoOfTheSameRollbackUnfreezesTheGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	stores := r.flow.Stores

	for _, command := range []string{cutover.CommandRollback, cutover.CommandResume} {
		r.breakStepAndItsUndo(func(ref side.Ref) bool { return ref.Access == side.AccessWrite })
		_, err := r.tryRun(cutover.Request{Command: command})
		r.flow.Stores = stores

		require.Error(t, err, "%s succeeded", command)
		r.requireAuthority(authority.KindSQLite)
	}
}

func TestCutoverIsUndoneUnlessItMeetsTheStallLimit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v0")
	request := requestToSQLite(cutover.CommandCutover)

	// The estimate exceeds the limit, so the Goal is not frozen.
	request.MaxStall = time.Microsecond
	r.requireExecutionTooLong(request)
	r.requireAuthority(authority.KindFile)

	// The limit is reached behind the fence.
	probes := r.flow.Probes
	r.flow.Probes = func(authority.Kind) fence.Prober { return hangingProber{} }
	request.MaxStall = 5 * time.Second
	r.requireRefusal(request, hold.KindRefused, "stall_exceeded")
	r.requireAuthority(authority.KindFile)
	require.NoError(t, r.tryCommit(authority.KindFile), "the source is not writable after the undo")

	// The limit is met.
	r.flow.Probes = probes
	request.MaxStall = time.Minute
	r.run(request)
	r.requireAuthority(authority.KindSQLite)
	r.requireFixtureReceipts(authority.KindSQLite, "goal-file-v0")

	r.assertUndoneCommands("cutover stall_too_long", "cutover stall_exceeded frozen")
	m := r.readManifest()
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
	r := newTinyRig(t)
	request := cutoverTo(authority.KindSQLite)
	request.MaxStall = 5 * time.Second
	r.flow.Probes = func(authority.Kind) fence.Prober { return hangingProber{} }
	r.asSoonAs(r.isFrozen, func() { r.selectAnotherStore() })

	r.requireRefusal(request, hold.KindUnproved, "selector_changed")
}
