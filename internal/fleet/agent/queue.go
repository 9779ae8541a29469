package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/riverqueue/river"

	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// worker runs River's jobs. River limits how many run at once, times them out, cancels and retries them.
type worker struct {
	river.WorkerDefaults[ledger.Job]
	agent *agent
}

// Work advances a request as far as it can now. It returns an error for a temporary failure, and snoozes the job
// to wait.
func (w *worker) Work(ctx context.Context, job *river.Job[ledger.Job]) error {
	a, id := w.agent, job.Args.Request
	if _, taken := a.working.LoadOrStore(id, true); taken { // a request can have several jobs: see ledger.Job
		return river.JobSnooze(delayShort)
	}
	defer a.working.Delete(id)
	switch again := a.processRequest(ctx, id, job.Attempt); {
	case again == delayForever:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case again != delayBackoff:
		return river.JobSnooze(again)
	}
	item, _, err := a.ledger.Item(ctx, id)
	if err != nil {
		return err
	}
	return fmt.Errorf("%s: %s", cmp.Or(item.Health.Code, item.Progress.Code), cmp.Or(item.Health.Sentence, item.Progress.Sentence))
}

// jobCancelled reports whether an operator cancelled the job.
func jobCancelled(ctx context.Context) bool {
	return errors.Is(context.Cause(ctx), river.ErrJobCancelledRemotely)
}
