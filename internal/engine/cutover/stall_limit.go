package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

const (
	// noProgressLimit is how long a rollback without a stall limit may make no progress.
	noProgressLimit = 30 * time.Second
	// silentMargin allows for a server that is slower than the estimate assumes.
	silentMargin = 10
	// serverGrace is how long after the stall limit a run waits for a server, to undo its steps or
	// to finish them.
	serverGrace = 1700 * time.Millisecond
	// graceRoundTrips is the minimum length of that wait, in round trips, which matters for a distant server.
	// It is enough for a new connection and the longest undo.
	graceRoundTrips = 20
)

var errStall = errors.New("the stall limit was reached")

// stallTimer enforces the stall limit of a run that freezes a live Goal. A run that finds the Goal
// already frozen has no timer, because finishing is then the quickest way to end the downtime.
// A method may be called on a nil *stallTimer only if its comment says so.
type stallTimer struct {
	limit               time.Duration   // zero: stop only after patience without progress
	patience            time.Duration   // noProgressLimit, plus the time for a long statement
	grace               time.Duration   // extra time for a server after the limit
	limitCtx            context.Context // done at the limit, or when the command is interrupted
	noProgressTimer     *time.Timer     // fires after patience; nil if there is a limit
	stopCancellingSteps func() bool
	cancelFuncs         []context.CancelFunc
}

// startStallTimer starts the timer. The returned context is for the steps that the limit may
// cancel. silent is the expected duration of work that cannot report progress.
func startStallTimer(ctx context.Context, limit, roundTrip, silent time.Duration) (*stallTimer, context.Context) {
	t := &stallTimer{limit: limit, grace: max(serverGrace, graceRoundTrips*roundTrip)}
	t.patience = noProgressLimit + (silentMargin * silent).Truncate(10*time.Second)
	if limit != 0 {
		ends, release := context.WithTimeoutCause(ctx, limit, errStall)
		t.limitCtx = ends
		t.cancelFuncs = append(t.cancelFuncs, release)
	} else {
		ends, end := context.WithCancelCause(ctx)
		t.limitCtx = ends
		t.noProgressTimer = time.AfterFunc(t.patience, func() { end(errStall) })
		t.cancelFuncs = append(t.cancelFuncs, func() { t.noProgressTimer.Stop() }, func() { end(nil) })
	}
	watched, cancel := context.WithCancelCause(ctx)
	t.stopCancellingSteps = context.AfterFunc(t.limitCtx, func() { cancel(context.Cause(t.limitCtx)) })
	t.cancelFuncs = append(t.cancelFuncs, func() { cancel(nil) })
	return t, deadline.With(watched, t.limitCtx)
}

func (t *stallTimer) stop() {
	for _, release := range t.cancelFuncs {
		release()
	}
}

// noteProgress restarts the wait for progress in a run without a stall limit. It accepts a nil
// timer.
func (t *stallTimer) noteProgress() {
	if t != nil && t.noProgressTimer != nil {
		t.noProgressTimer.Reset(t.patience)
	}
}

// watchProgress returns a callback that notes each event as progress, and passes it on.
func (t *stallTimer) watchProgress(next func(progress.Report)) func(progress.Report) {
	return func(p progress.Report) {
		t.noteProgress()
		next(p)
	}
}

// allowStepsPastLimit stops the stall limit from cancelling the remaining local steps. A run calls it once an
// undo would take longer than finishing. It accepts a nil timer.
func (t *stallTimer) allowStepsPastLimit() {
	if t != nil {
		t.stopCancellingSteps()
	}
}

// expired reports whether the stall limit was reached. It accepts a nil timer.
func (t *stallTimer) expired() bool {
	return t != nil && errors.Is(context.Cause(t.limitCtx), errStall)
}

// expiryTime returns when the stall limit will be reached, or the current time if it has been. Without
// a limit, it returns its patience from now.
func (t *stallTimer) expiryTime() time.Time {
	if t.expired() {
		return time.Now()
	}
	if at, has := t.limitCtx.Deadline(); has && t.limit != 0 && time.Now().Before(at) {
		return at
	}
	return time.Now().Add(cmp.Or(t.limit, t.patience))
}

func (t *stallTimer) contextUntil(at time.Time) context.Context {
	ends, release := context.WithDeadline(context.Background(), at)
	t.cancelFuncs = append(t.cancelFuncs, release)
	return ends
}

// contextForUndo returns a context that limits how long an undo waits for a server. The undo's
// local work is never cut short. It accepts a nil timer.
func (t *stallTimer) contextForUndo(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	return deadline.Final(ctx, t.contextUntil(t.expiryTime().Add(t.grace)))
}

// unfenceNewStoreWithRetry calls liftFence for a store that the selector already names. It is too late for an
// undo, so the function ignores an interrupt. If the server does not answer in time, it tries once more on a
// new connection. It accepts a nil timer.
func (t *stallTimer) unfenceNewStoreWithRetry(ctx context.Context, liftFence func(context.Context) error) error {
	if t == nil {
		return liftFence(ctx)
	}
	ctx = context.WithoutCancel(ctx)
	due := t.expiryTime()
	// The second attempt gets more of the time, since it has to connect.
	err := liftFence(deadline.With(ctx, t.contextUntil(due.Add(t.grace/4-time.Until(due)/2))))
	if asServerTimeout(err) != nil {
		err = liftFence(deadline.Final(ctx, t.contextUntil(due.Add(t.grace))))
	}
	if wait := asServerTimeout(err); wait != nil {
		return writersBlockedError("PostgreSQL is the Goal's store now, but could not be opened for writes", wait)
	}
	return err
}

// asServerTimeout returns the details if err comes from giving up a wait for a server, and nil
// otherwise.
func asServerTimeout(err error) *deadline.Error {
	wait, _ := errors.AsType[*deadline.Error](err)
	return wait
}

func writersBlockedError(state string, wait *deadline.Error) error {
	blocked := failure.Refuse(failure.KindUnproved, "writers_blocked",
		"%s: %v; agents may be unable to write until resume is run", state, wait)
	return adviseOnStandby(blocked, wait)
}

// adviseOnStandby replaces the remedy of a refusal if its wait, which may be nil, was for a synchronous standby.
func adviseOnStandby(refusal *failure.Refusal, wait *deadline.Error) *failure.Refusal {
	if wait == nil || !wait.MayAwaitStandby {
		return refusal
	}
	return refusal.WithRemedy(diagnosis.AdviseOnStandby(wait))
}

// explainFailure returns a clearer refusal if err was caused by the stall limit or by a PostgreSQL session
// that holds a lock. It returns any other err unchanged. It accepts a nil timer.
func (t *stallTimer) explainFailure(err error) error {
	wait := asServerTimeout(err)
	switch {
	case t.expired():
		what := fmt.Sprintf("the downtime exceeded its limit of %s", t.limit)
		if t.limit == 0 {
			what = fmt.Sprintf("the rollback made no progress for %s", t.patience)
		}
		if wait != nil {
			what += " (" + wait.Error() + ")"
		}
		return adviseOnStandby(failure.Refuse(failure.KindRefused, "stall_exceeded", "%s", what), wait)
	case wait != nil && wait.Blockers != "":
		blocked := failure.Refuse(failure.KindUnreachable, "lock_timeout", "%v", wait).
			WithRemedy("wait for that session, or end it with pg_terminate_backend")
		return adviseOnStandby(blocked, wait)
	}
	return err
}
