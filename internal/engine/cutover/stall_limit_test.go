package cutover

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/store/downtime"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

func TestRollbackWithoutALimitEndsAfter30SecondsWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timer, ctx := startStallTimer(t.Context(), 0, 0, 0)
		defer timer.stop()
		for range 10 {
			time.Sleep(29 * time.Second)
			timer.watchProgress(func(progress.Report) {})(progress.Report{})
		}
		lastProgress := time.Now()

		<-ctx.Done()

		refusal := failure.AsRefusal(timer.explainFailure(ctx.Err()))
		assert.Equal(t, 30*time.Second, time.Since(lastProgress), "wrong wait after the last progress")
		assert.Equal(t, "stall_exceeded", refusal.Reason, "wrong reason")
		assert.Contains(t, refusal.Sentence, "no progress", "the message does not give the cause")
	})
}

// waitForSilentServer waits as a COMMIT does: beyond its caller's cancellation.
func waitForSilentServer(ctx context.Context) error {
	ctx, cancel := deadline.Apply(context.WithoutCancel(ctx))
	defer cancel()
	<-ctx.Done()
	return &deadline.Error{}
}

func TestUndoGivesUpOnASilentServerWithinTwoSecondsOfTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 5 * time.Second
		start := time.Now()
		timer, stepCtx := startStallTimer(t.Context(), limit, 80*time.Millisecond, 0)
		defer timer.stop()

		_ = waitForSilentServer(stepCtx)
		assert.Equal(t, limit, time.Since(start), "the step did not end at the limit")

		undoCtx := timer.contextForUndo(t.Context())
		_ = waitForSilentServer(undoCtx)
		assert.Less(t, time.Since(start), limit+2*time.Second, "the undo waited too long")
		assert.NoError(t, undoCtx.Err(), "the undo cannot do its local work")
	})
}

func TestUnfencingGivesUpOnASilentServerWithinTwoSecondsOfTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 5 * time.Second
		start := time.Now()
		timer, _ := startStallTimer(t.Context(), limit, 80*time.Millisecond, 0)
		defer timer.stop()

		err := timer.unfenceNewStoreWithRetry(t.Context(), waitForSilentServer)

		assert.Less(t, time.Since(start), limit+2*time.Second, "unfencing waited too long")
		assert.Equal(t, failure.KindUnproved, failure.AsRefusal(err).Kind, "wrong kind of error: %v", err)
	})
}

func TestRollbackWaitsLongerForAServerThatMustMoveManyRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		timer, ctx := startStallTimer(t.Context(), 0, 0, 45*time.Second)
		defer timer.stop()

		<-ctx.Done()

		assert.Equal(t, 8*time.Minute, time.Since(begun), "wrong wait for a statement of 45 s")
	})
}

func TestPreviewWarnsUpToTwiceItsLimit(t *testing.T) {
	const estimate = 2 * time.Second
	p := Plan{Command: request.CommandCutover, Summary: Summary{Downtime: estimate}}
	d := direction{run: &run{request: request.Request{MaxStall: time.Second}}}

	assert.NoError(t, checkDowntimeMayFit(p, 0))
	assert.NoError(t, checkDowntimeMayFit(p, time.Second))
	assert.Contains(t, d.describeDowntimeRisk(downtime.Estimate{Busy: estimate}), "does not fit the limit")
	assert.ErrorContains(t, checkDowntimeMayFit(p, 999*time.Millisecond), "about 2000 ms")
}

func TestFreezeNamesCutoverOnlyIfThatIsMuchShorter(t *testing.T) {
	assert.Contains(t, describeStepwiseDowntime(time.Minute, time.Second), "cutover")
	assert.NotContains(t, describeStepwiseDowntime(2*time.Second, time.Second), "cutover")
}
