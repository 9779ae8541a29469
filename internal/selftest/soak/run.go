package soak

import (
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary/arms"
	"github.com/loopx-project/loopx-migrate/internal/selftest/workload"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

const (
	// heartbeatInterval is the longest time between two ledger entries.
	heartbeatInterval = time.Minute
	// answerTimeout is how long the runner waits for a worker's result, in addition to the workload's pace. An
	// event fails if the store is unreachable for longer.
	answerTimeout = 10 * time.Minute
	// maxWorkerRestarts is how many unexpected worker exits in a row, without a result in between, stop the soak.
	maxWorkerRestarts = 5
)

// Runner runs a soak. It is not safe for concurrent use.
type Runner struct {
	Dir    string
	Stores driver.Drivers
	// Worker is the command of the worker process, which reads an Errand from its standard input.
	Worker arms.Program
	// Other is the path of another version of the program, empty for none.
	Other     string
	Version   string // the version of this program
	Now       func() time.Time
	Suspended func() time.Duration // total time that the machine was suspended since it booted
	// Tell is called with the soak's progress after each ledger entry.
	Tell func(Plan, *Account)

	Plan            Plan
	account         *Account
	ledger          *ledger
	worker          *workerProcess
	nextDiskFull    bool // the next worker simulates a full disk
	unexpectedExits int  // unexpected worker exits since the last result

	began, lastEntryAt time.Time
	suspendedAtStart   time.Duration // the value of Suspended when this process started
	processNumber      int
}

// Run starts or resumes the soak in Dir, and returns when its last day is over. If ctx is cancelled, it stops at a
// safe point, from which a later Run continues.
func (r *Runner) Run(ctx context.Context) (err error) {
	if r.Plan, err = ReadPlan(r.Dir); err != nil {
		return err
	}
	r.account = newAccount(r.Plan)
	if r.ledger, err = openLedger(ctx, r.Dir, r.account.addEntry); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.stopWorker(), r.ledger.close()) }()
	if r.account.Finished {
		return nil
	}
	r.began, r.suspendedAtStart, r.processNumber = r.Now(), r.Suspended(), r.account.Last.Process+1
	if err := r.appendEntry(Entry{Kind: Began, Program: r.Version}); err != nil {
		return err
	}
	if err := r.createGoal(ctx); err != nil {
		return err
	}
	return r.runSchedule(ctx)
}

// runSchedule performs the remaining events at their times, and runs the worker between them.
func (r *Runner) runSchedule(ctx context.Context) error {
	for _, o := range Schedule(r.Plan.Days) {
		if r.account.outcomeByEvent[eventKey{o.Name, o.Day}] != "" {
			continue
		}
		if err := r.runWorkerUntil(ctx, o.Due); err != nil {
			return err
		}
		if err := r.performEvent(ctx, o); err != nil {
			return err
		}
	}
	if err := r.runWorkerUntil(ctx, time.Duration(r.Plan.Days)*day); err != nil {
		return err
	}
	return r.appendEntry(Entry{Kind: Finished})
}

// createGoal creates the Goal and its store. It does nothing once an operation was acknowledged, because a lost
// store must not be silently replaced by a new one.
func (r *Runner) createGoal(ctx context.Context) error {
	if len(r.account.receipts) > 0 {
		return nil
	}
	store, err := r.Stores.Begin(ctx, r.storeRef())
	if err != nil {
		return err
	}
	return errors.Join(workload.Begin(ctx, store, r.Plan.Goal(), r.Plan.workloadSize()), store.Close())
}

func (r *Runner) storeRef() driver.Ref { return r.Plan.storeRef(r.Dir, r.account.storeSuffix) }

// appendEntry timestamps an entry, writes it to the ledger and adds it to the Account.
func (r *Runner) appendEntry(e Entry) error {
	now := r.Now()
	e.Process, e.At = r.processNumber, now.UTC().Truncate(time.Millisecond)
	e.Ran, e.Suspended = now.Sub(r.began).Milliseconds(), (r.Suspended() - r.suspendedAtStart).Milliseconds()
	if err := r.ledger.append(e); err != nil {
		return err
	}
	r.lastEntryAt = now
	r.account.addEntry(e)
	r.Tell(r.Plan, r.account)
	return nil
}

// elapsed returns the current position in the schedule, including the time since the last entry.
func (r *Runner) elapsed() time.Duration {
	return r.account.Elapsed() + r.Now().Sub(r.lastEntryAt)*time.Duration(r.Plan.Accelerate)
}

// runWorkerUntil records the worker's entries until the soak's clock reaches due.
func (r *Runner) runWorkerUntil(ctx context.Context, due time.Duration) error {
	for {
		left := r.Plan.realDuration(due - r.elapsed())
		if left <= 0 {
			return ctx.Err()
		}
		if _, err := r.recordNextEntry(ctx, left); err != nil {
			return err
		}
	}
}

// recordNextEntry starts a worker if none is running, and records and returns its next entry. It returns an empty
// entry if the worker exited, or sent nothing within d or the heartbeat interval.
func (r *Runner) recordNextEntry(ctx context.Context, d time.Duration) (Entry, error) {
	if r.worker == nil {
		if err := r.startWorker(); err != nil {
			return Entry{}, err
		}
	}
	timer := time.NewTimer(min(d, heartbeatInterval))
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return Entry{}, ctx.Err()
	case e, alive := <-r.worker.entries:
		if !alive {
			return Entry{}, r.handleWorkerExit(ctx)
		}
		if e.Kind == Acknowledged || e.Kind == Refused {
			r.unexpectedExits = 0
		}
		return e, r.appendEntry(e)
	case <-timer.C:
		if r.Now().Sub(r.lastEntryAt) >= heartbeatInterval {
			return Entry{}, r.appendEntry(Entry{Kind: Beat})
		}
	}
	return Entry{}, nil
}

func (r *Runner) startWorker() (err error) {
	r.worker, err = startWorkerProcess(r.Worker, Errand{Ref: r.storeRef(), Plan: r.Plan, Pending: r.account.pending.command, Turn: r.account.Answers[Asked], Full: r.nextDiskFull})
	r.nextDiskFull = false
	return err
}

// handleWorkerExit records an unexpected exit of the worker. After maxWorkerRestarts in a row it returns an error,
// which stops the soak.
func (r *Runner) handleWorkerExit(ctx context.Context) error {
	complaint := r.worker.unexpectedExitError()
	r.worker = nil
	if ctx.Err() != nil {
		return ctx.Err() // a Ctrl-C reaches the worker too
	}
	r.unexpectedExits++
	err := r.appendEntry(Entry{Kind: WorkerEnded, Reason: "ended_by_itself"})
	if r.unexpectedExits >= maxWorkerRestarts {
		return &failure.Refusal{Kind: failure.KindUnproved, Reason: "soak_worker_ended", Err: errors.Join(err, complaint),
			Sentence: "the worker ends again and again without an answer; soak resume goes on"}
	}
	return err
}

// awaitEntry records the worker's entries until one has one of the given kinds, and returns that one.
func (r *Runner) awaitEntry(ctx context.Context, kinds ...Kind) (Entry, error) {
	end := r.Now().Add(answerTimeout + 2*r.Plan.realDuration(time.Duration(r.Plan.Pace)*time.Second))
	for {
		left := end.Sub(r.Now())
		if left <= 0 {
			return Entry{}, errNoAnswer
		}
		e, err := r.recordNextEntry(ctx, left)
		if err != nil {
			return e, err
		}
		for _, kind := range kinds {
			if e.Kind == kind {
				return e, nil
			}
		}
	}
}

var errNoAnswer = errors.New("the worker got no answer from the store in time")

// stopWorker lets the worker finish its current operation and exit. It kills a worker that takes longer than
// answerTimeout.
func (r *Runner) stopWorker() error {
	if r.worker == nil {
		return nil
	}
	w := r.worker
	r.worker = nil
	err := w.stdin.Close()
	defer time.AfterFunc(answerTimeout, func() { _ = w.kill() }).Stop() // the worker may have exited already
	return errors.Join(err, r.recordRemainingEntries(w))
}

// recordRemainingEntries records a worker's entries until it has exited.
func (r *Runner) recordRemainingEntries(w *workerProcess) error {
	for e := range w.entries {
		if err := r.appendEntry(e); err != nil {
			return errors.Join(err, w.kill())
		}
	}
	return nil
}
