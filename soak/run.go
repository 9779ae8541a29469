package soak

import (
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/canary/arms"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/workload"
)

const (
	// heartbeatInterval is how often the ledger gets a line at least.
	heartbeatInterval = time.Minute
	// answerTimeout is how long a worker has for an answer, beside the pace of the work. A store that is
	// away for longer fails the event.
	answerTimeout = 10 * time.Minute
	// maxWorkerRestarts is how often in a row a worker may end by itself without an answer.
	maxWorkerRestarts = 5
)

// Runner runs a soak. Its methods are for one goroutine.
type Runner struct {
	Dir    string
	Stores side.Stores
	// Worker is started with an Errand on its standard input.
	Worker arms.Program
	// Other is the path of another version of the program, empty for none.
	Other     string
	Version   string // of this program
	Now       func() time.Time
	Suspended func() time.Duration // since the machine started
	// Tell is told how it stands after each line of the ledger.
	Tell func(Plan, *Account)

	Plan            Plan
	account         *Account
	ledger          *ledger
	worker          *workerProcess
	nextDiskFull    bool // the next worker's files cannot grow
	unexpectedExits int  // workers that ended by themselves since the last answer

	began, lastEntryAt time.Time
	suspendedAtStart   time.Duration // before this process began
	processNumber      int
}

// Run goes on with the soak in the folder until its last day is over. When ctx ends it stops at a
// safe point; Run goes on from there.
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

// runSchedule goes through the schedule.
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

// createGoal makes the Goal in its store. Once an operation was acknowledged a store that is lost must
// not be made anew.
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

func (r *Runner) storeRef() side.Ref { return r.Plan.storeRef(r.Dir, r.account.storeSuffix) }

// appendEntry makes an entry durable, and takes it into the account.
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

// elapsed is the schedule's time, up to now.
func (r *Runner) elapsed() time.Duration {
	return r.account.Elapsed() + r.Now().Sub(r.lastEntryAt)*time.Duration(r.Plan.Accelerate)
}

// runWorkerUntil lets the worker work until the soak's time has come to due.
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

// recordNextEntry notes the next thing that the worker says, and returns it. It returns an empty entry when
// d is over, or a beat was due.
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

// handleWorkerExit notes that a worker ended by itself. After a few in a row the soak stops.
func (r *Runner) handleWorkerExit(ctx context.Context) error {
	complaint := r.worker.unexpectedExitError()
	r.worker = nil
	if ctx.Err() != nil {
		return ctx.Err() // a Ctrl-C reaches the worker too
	}
	r.unexpectedExits++
	err := r.appendEntry(Entry{Kind: WorkerEnded, Reason: "ended_by_itself"})
	if r.unexpectedExits >= maxWorkerRestarts {
		return &hold.Refusal{Kind: hold.KindUnproved, Reason: "soak_worker_ended", Err: errors.Join(err, complaint),
			Sentence: "the worker ends again and again without an answer; soak resume goes on"}
	}
	return err
}

// awaitEntry hears until the worker says one of these kinds.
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

// stopWorker lets the worker finish its operation and end.
func (r *Runner) stopWorker() error {
	if r.worker == nil {
		return nil
	}
	w := r.worker
	r.worker = nil
	err := w.stdin.Close()
	defer time.AfterFunc(answerTimeout, func() { _ = w.kill() }).Stop() // it may have ended just now
	return errors.Join(err, r.recordRemainingEntries(w))
}

// recordRemainingEntries notes what a worker said before its end.
func (r *Runner) recordRemainingEntries(w *workerProcess) error {
	for e := range w.entries {
		if err := r.appendEntry(e); err != nil {
			return errors.Join(err, w.kill())
		}
	}
	return nil
}
