package ledger

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivertype"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// Job asks an agent to process a request. It holds only the request's id; the work is described by the request,
// which agents cannot modify.
type Job struct {
	Request string `json:"request" river:"unique"`
	// Run tells apart jobs of one request that must not wait for each other: a health check, or the successor of
	// a job whose agent died.
	Run  string `json:"run,omitempty" river:"unique"`
	Goal string `json:"goal,omitempty"` // for people who read River's page
}

// Kind is the name of such jobs in River's tables.
func (Job) Kind() string { return "loopx_fleet_request" }

// Client is River's client for this database.
type Client = river.Client[pgx.Tx]

// Client creates a River client. With a config without queues it can only insert jobs. It polls instead of
// listening, because any database role can send a notification, and one kind pauses the queues of all hosts.
func (l *Ledger) Client(config river.Config) (*Client, error) {
	config.Schema, config.PollOnly = riverSchema, true
	config.Hooks = append(slices.Clone(config.Hooks), river.HookWorkEndFunc(l.adjustSnoozeForClockSkew))
	return river.NewClient(riverpgxv5.New(l.Pool), &config)
}

// adjustSnoozeForClockSkew adjusts a snooze for clock skew, because River computes its end on the host and compares
// it in the database.
func (l *Ledger) adjustSnoozeForClockSkew(_ context.Context, _ *rivertype.JobRow, err error) error {
	if snooze, is := errors.AsType[*rivertype.JobSnoozeError](err); is {
		return &rivertype.JobSnoozeError{Duration: snooze.Duration - time.Duration(l.clockSkew.Load())}
	}
	return err
}

// pausedQueues returns the names of the paused queues.
func (l *Ledger) pausedQueues(ctx context.Context, tx pgx.Tx) (names []string, err error) {
	client, err := l.Client(river.Config{})
	if err != nil {
		return nil, err
	}
	list, err := client.QueueListTx(ctx, tx, river.NewQueueListParams().First(10_000))
	if err != nil {
		return nil, err
	}
	for _, queue := range list.Queues {
		if queue.PausedAt != nil {
			names = append(names, queue.Name)
		}
	}
	return names, nil
}

// task is a request that needs a job.
type task struct {
	fleet.Request
	Run       string `json:"run"`
	Cancelled bool   `json:"cancelled"` // its last job was cancelled
}

// enqueue creates a job for each request that has no unfinished one.
func (l *Ledger) enqueue(ctx context.Context, tx pgx.Tx, requests []task) error {
	if len(requests) == 0 {
		return nil
	}
	client, err := l.Client(river.Config{})
	if err != nil {
		return err
	}
	jobs := make([]river.InsertManyParams, len(requests))
	for i, r := range requests {
		jobs[i] = river.InsertManyParams{Args: Job{r.ID, r.Run, r.String()}, InsertOpts: &river.InsertOpts{
			Queue: fleet.Queue(r.Host), Priority: jobPriority(r.Request), UniqueOpts: river.UniqueOpts{ByArgs: true, ByState: unfinishedJobStates},
		}}
	}
	for batch := range slices.Chunk(jobs, 5000) {
		// InsertManyFastTx would use COPY, which row-level security does not allow.
		if _, err := client.InsertManyTx(ctx, tx, batch); err != nil {
			return err
		}
	}
	return nil
}

// jobPriority returns the priority of a request's job, 1 being the most urgent. The previews of a large plan take
// a host hours, and a rollback must not wait for them.
func jobPriority(r fleet.Request) int {
	switch {
	case r.Verb == fleet.Rollback:
		return 1
	case r.Released != nil:
		return 2
	}
	return 3
}

// unfinishedJobStates are the states of a job that is running or will run.
var unfinishedJobStates = []rivertype.JobState{
	rivertype.JobStateAvailable, rivertype.JobStatePending, rivertype.JobStateRetryable, rivertype.JobStateRunning, rivertype.JobStateScheduled,
}
