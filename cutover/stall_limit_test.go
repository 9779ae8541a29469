package cutover

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/deadline"
)

func TestRollbackWithoutALimitEndsAfter30SecondsWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timer, watched := startStallTimer(t.Context(), 0, 0)
		defer timer.stop()
		for range 10 {
			time.Sleep(29 * time.Second)
			timer.noteProgress()
		}
		last := time.Now()
		<-watched.Done()
		why := hold.AsRefusal(timer.explainFailure(watched.Err()))
		if took := time.Since(last); took != 30*time.Second || why.Reason != "stall_exceeded" || !strings.Contains(why.Sentence, "no progress") {
			t.Errorf("ended %s after the last progress: %v", took, why)
		}
	})
}

// silence waits as a COMMIT does: beyond its caller's cancellation.
func silence(ctx context.Context) error {
	ctx, cancel := deadline.Apply(context.WithoutCancel(ctx))
	defer cancel()
	<-ctx.Done()
	return &deadline.Error{}
}

func TestSilentServerIsGivenUpWithinTwoSecondsOfTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 5 * time.Second
		begun := time.Now()
		timer, watched := startStallTimer(t.Context(), limit, 80*time.Millisecond)
		defer timer.stop()
		if err := silence(watched); time.Since(begun) != limit {
			t.Errorf("a step ended after %s: %v", time.Since(begun), err)
		}
		undo := timer.contextForUndo(t.Context())
		if err := silence(undo); time.Since(begun) >= limit+2*time.Second || undo.Err() != nil {
			t.Errorf("the undo's wait ended after %s (%v), its local work with %v", time.Since(begun), err, undo.Err())
		}

		begun = time.Now()
		timer, _ = startStallTimer(t.Context(), limit, 80*time.Millisecond)
		defer timer.stop()
		why := hold.AsRefusal(timer.unfenceNewStoreWithRetry(t.Context(), silence))
		if time.Since(begun) >= limit+2*time.Second || why.Kind != hold.KindUnproved {
			t.Errorf("opening ended after %s: %v", time.Since(begun), why)
		}
	})
}
