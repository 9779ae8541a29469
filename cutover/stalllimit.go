package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/deadline"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/side"
)

const (
	// noProgressLimit is how long a rollback without a stall limit may stand still.
	noProgressLimit = 30 * time.Second
	// serverGrace is how long after the limit a server is waited for, to undo the walk or to finish it.
	serverGrace = 1700 * time.Millisecond
	// graceTrips extends that for a distant server: it covers a new connection and the longest undo.
	graceTrips = 20
	// stallTrips is the round trips in the stall of a cutover into a server while agents write.
	stallTrips = 7
	// markdownStallTrips is the same from legacy files, which are loaded and compared in the stall.
	markdownStallTrips = 10
	// flushesPerStall is about how many flushes a move has between taking LoopX's locks and giving them back.
	flushesPerStall = 18
	// maxDefaultStall keeps a limit that follows from the disk below the 8 s for which readers are made to wait.
	maxDefaultStall = 7 * time.Second
)

// flushCost measures how long the flushes of a stall take on the Goal's disk.
func (f *Flow) flushCost() time.Duration {
	return flushesPerStall * faultio.FlushTime(side.Nearest(f.Folder.Dir()))
}

// defaultStall is the limit of a cutover that was given none. It is in whole seconds, so that previews agree.
func defaultStall(flushes time.Duration) time.Duration {
	return min(time.Second+(3*flushes).Truncate(time.Second), maxDefaultStall)
}

var errStall = errors.New("the stall limit was reached")

// stallTimer is the deadline of a run that freezes a live Goal. A run that finds the Goal frozen has none,
// because finishing is then the shortest way out. Methods that accept nil say so.
type stallTimer struct {
	limit    time.Duration   // zero: noProgress since the last sign of it
	grace    time.Duration   // for this server
	ends     context.Context // at the limit, or when the command is interrupted
	idle     *time.Timer     // nil with a limit
	unwatch  func() bool
	releases []context.CancelFunc
}

// startStall returns the timer, and the context of the steps that it may cut short.
func startStall(ctx context.Context, limit, roundTrip time.Duration) (*stallTimer, context.Context) {
	t := &stallTimer{limit: limit, grace: max(serverGrace, graceTrips*roundTrip)}
	if limit != 0 {
		ends, release := context.WithTimeoutCause(ctx, limit, errStall)
		t.ends, t.releases = ends, append(t.releases, release)
	} else {
		ends, end := context.WithCancelCause(ctx)
		t.ends, t.idle = ends, time.AfterFunc(noProgressLimit, func() { end(errStall) })
		t.releases = append(t.releases, func() { t.idle.Stop() }, func() { end(nil) })
	}
	watched, cancel := context.WithCancelCause(ctx)
	t.unwatch = context.AfterFunc(t.ends, func() { cancel(context.Cause(t.ends)) })
	t.releases = append(t.releases, func() { cancel(nil) })
	return t, deadline.With(watched, t.ends)
}

func (t *stallTimer) stop() {
	for _, release := range t.releases {
		release()
	}
}

// noteProgress notes that the walk moves. It accepts nil.
func (t *stallTimer) noteProgress() {
	if t != nil && t.idle != nil {
		t.idle.Reset(noProgressLimit)
	}
}

// finishAnyway lets local steps run past the limit, once undoing would take longer than they do. It accepts nil.
func (t *stallTimer) finishAnyway() {
	if t != nil {
		t.unwatch()
	}
}

// expired accepts nil.
func (t *stallTimer) expired() bool { return t != nil && errors.Is(context.Cause(t.ends), errStall) }

// dueTime is the deadline, or now if that has passed.
func (t *stallTimer) dueTime() time.Time {
	if t.expired() {
		return time.Now()
	}
	if at, has := t.ends.Deadline(); has && t.limit != 0 && time.Now().Before(at) {
		return at
	}
	return time.Now().Add(cmp.Or(t.limit, noProgressLimit))
}

func (t *stallTimer) contextUntil(at time.Time) context.Context {
	ends, release := context.WithDeadline(context.Background(), at)
	t.releases = append(t.releases, release)
	return ends
}

// undoContext limits how long an undo waits for a server; its local work is never cut short. It accepts nil.
func (t *stallTimer) undoContext(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	return deadline.Final(ctx, t.contextUntil(t.dueTime().Add(t.grace)))
}

// unfenceWithRetry lets writers into a store that the selector names already. Nothing is undone any more, and an
// interrupt does not stop it. A connection that goes silent is replaced once. It accepts nil.
func (t *stallTimer) unfenceWithRetry(ctx context.Context, open func(context.Context) error) error {
	if t == nil {
		return open(ctx)
	}
	ctx = context.WithoutCancel(ctx)
	due := t.dueTime()
	// The second attempt gets more of the time, since it has to connect.
	err := open(deadline.With(ctx, t.contextUntil(due.Add(t.grace/4-time.Until(due)/2))))
	if abandonedWait(err) != nil {
		err = open(deadline.Final(ctx, t.contextUntil(due.Add(t.grace))))
	}
	if wait := abandonedWait(err); wait != nil {
		return writersBlockedError("PostgreSQL is the Goal's store now, but could not be opened for writes", wait)
	}
	return err
}

// abandonedWait is the wait for a server that an error gave up, nil for none.
func abandonedWait(err error) *deadline.Error {
	wait, _ := errors.AsType[*deadline.Error](err)
	return wait
}

func writersBlockedError(state string, wait *deadline.Error) error {
	return hold.Refuse(hold.KindUnproved, "writers_blocked", "%s: %v; agents may be unable to write until resume is run", state, wait)
}

// explainFailure names the limit or the session that ended a walk. It accepts nil.
func (t *stallTimer) explainFailure(err error) error {
	wait := abandonedWait(err)
	switch {
	case t.expired():
		what := fmt.Sprintf("the write stall exceeded %d ms", t.limit.Milliseconds())
		if t.limit == 0 {
			what = fmt.Sprintf("the rollback made no progress for %s", noProgressLimit)
		}
		if wait != nil {
			what += " (" + wait.Error() + ")"
		}
		return hold.Refuse(hold.KindRefused, "stall_exceeded", "%s; everything was undone", what)
	case wait != nil && wait.Blockers != "":
		return hold.Refuse(hold.KindUnreachable, "lock_timeout", "%v; wait for it, or end it with pg_terminate_backend", wait)
	}
	return err
}
