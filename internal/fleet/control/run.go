package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/fleet/wave"
)

// advanceJob is the periodic job that takes the next step of every plan.
type advanceJob struct{}

// Kind is its name in River's tables.
func (advanceJob) Kind() string { return "loopx_fleet_advance" }

// InsertOpts keeps such jobs from piling up. They are unique only within a period, so that a job whose server was
// killed does not block the others until it is rescued.
func (advanceJob) InsertOpts() river.InsertOpts {
	return river.InsertOpts{Queue: ledger.ControlQueue, MaxAttempts: 1, UniqueOpts: river.UniqueOpts{ByPeriod: 15 * time.Second, ByState: []rivertype.JobState{
		rivertype.JobStateAvailable, rivertype.JobStatePending, rivertype.JobStateRunning, rivertype.JobStateScheduled,
	}}}
}

type advancer struct {
	river.WorkerDefaults[advanceJob]
	ledger *ledger.Ledger
	log    *slog.Logger
	next   time.Time // earliest next run; needs no lock, because the queue has one worker
}

// Timeout limits a job, so that a dead connection does not block the queue.
func (*advancer) Timeout(*river.Job[advanceJob]) time.Duration { return 5 * time.Minute }

// Work advances all plans. In a large fleet it skips runs, so that it takes at most a fifth of the database's time.
func (a *advancer) Work(ctx context.Context, _ *river.Job[advanceJob]) error {
	began := time.Now()
	if began.Before(a.next) {
		return nil
	}
	err := advanceAllPlans(ctx, a.ledger, a.ledger.Now())
	a.next = began.Add(min(5*time.Since(began), time.Minute/2))
	if err != nil && ctx.Err() == nil {
		a.log.Warn("plans cannot be advanced", "error", err)
	}
	return err
}

// hostJobPlaceholder registers the agents' kind of job with the server's client. Without it, River's leader would
// discard those jobs as unhandled.
type hostJobPlaceholder struct {
	river.WorkerDefaults[ledger.Job]
}

// Work is never called, since no server takes jobs from the queue of a host.
func (hostJobPlaceholder) Work(context.Context, *river.Job[ledger.Job]) error {
	return errors.New("jobs of hosts are for their agents")
}

// Run releases the waves of all running plans, until its context ends. Several servers may run at once, because
// each plan is locked while its next step is taken. One of them is River's leader.
func Run(ctx context.Context, l *ledger.Ledger, log *slog.Logger) error {
	workers := river.NewWorkers()
	river.AddWorker(workers, hostJobPlaceholder{})
	river.AddWorker(workers, &advancer{ledger: l, log: log})
	client, err := l.Client(river.Config{
		Queues: map[string]river.QueueConfig{ledger.ControlQueue: {MaxWorkers: 1}}, Workers: workers, FetchPollInterval: time.Second / 4,
		PeriodicJobs: []*river.PeriodicJob{river.NewPeriodicJob(river.PeriodicInterval(time.Second),
			func() (river.JobArgs, *river.InsertOpts) { return advanceJob{}, nil }, &river.PeriodicJobOpts{RunOnStart: true})},
		JobTimeout: ledger.JobTimeout, RescueStuckJobsAfter: ledger.JobTimeout + 15*time.Minute, RetryPolicy: &ledger.JobBackoff{},
		CompletedJobRetentionPeriod: time.Hour,
		ReindexerSchedule:           river.NeverSchedule(), // only the owner of the tables may
		Logger:                      log,
	})
	if err != nil {
		return err
	}
	if err := client.Start(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // asked to stop before it had started
		}
		return err
	}
	<-client.Stopped()
	return nil
}

// advanceAllPlans runs the ledger's maintenance and then takes the next step of each running plan.
func advanceAllPlans(ctx context.Context, l *ledger.Ledger, now time.Time) error {
	err := l.Sweep(ctx)
	running, other := l.Running(ctx)
	err = errors.Join(err, other)
	for _, name := range running {
		err = errors.Join(err, advancePlan(ctx, l, name, now))
	}
	return err
}

// advancePlan takes the next step of a plan. It first checks without the plan's lock, which would block agents
// that report a failure.
func advancePlan(ctx context.Context, l *ledger.Ledger, name string, now time.Time) error {
	var next wave.Step
	var gate fleet.Gate
	look := func(v *ledger.View) error {
		begun, waiting, err := v.Begun(ctx)
		next = wave.Next(v.Plan, begun, waiting, now)
		if err != nil || next.Act != wave.Release && next.Act != wave.Finish {
			return err
		}
		switch gate, err = v.Gate(ctx); {
		case gate.Failed > 0:
			next = wave.Step{Act: wave.Stop, Why: gate.Blocker + " failed its health check"}
		case gate.Pending > 0:
			next.Act = wave.Wait
		}
		return err
	}
	if err := l.View(ctx, name, look); err != nil || next.Act == wave.Wait {
		return err
	}
	return l.Change(ctx, name, func(c *ledger.Change) error {
		if err := look(&c.View); err != nil {
			return err
		}
		if (next.Act == wave.Release || next.Act == wave.Finish) && gate.Goals > 0 {
			if idle, err := c.IdleWave(ctx); err != nil {
				return err
			} else if idle > 0 {
				return setPhaseAndLog(ctx, c, fleet.Paused, fmt.Sprintf("No agent wrote to PostgreSQL during the soak of wave %d. "+
					"Check that agents run, and have the hook, loopx-migrate exec or the gateway", idle))
			}
			if gate.Passed < gate.Goals || gate.Stale {
				return c.CheckAll(ctx)
			}
			if err := c.Note(ctx, "gate passed: %s checked", fleet.Goals(gate.Goals)); err != nil {
				return err
			}
		}
		switch next.Act {
		case wave.Release:
			goals, err := c.Release(ctx, next.Wave)
			if err != nil {
				return err
			}
			return c.Note(ctx, "released wave %d: %s", next.Wave, fleet.Goals(goals))
		case wave.Finish:
			return setPhaseAndLog(ctx, c, fleet.Done, "every Goal is complete or skipped")
		case wave.Stop:
			return setPhaseAndLog(ctx, c, fleet.Stopped, next.Why)
		}
		return nil // another server was faster
	})
}
