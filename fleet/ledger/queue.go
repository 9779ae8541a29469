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

	"github.com/loopx-project/loopx-migrate/fleet"
)

// Job asks an agent to look at a request. What is asked for is in the
// request, which agents cannot write.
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

// Client makes one. A config without queues can only insert. It listens to no notifications: every role of the
// database can send them, and one of them pauses the queues of all hosts.
func (l *Ledger) Client(config river.Config) (*Client, error) {
	config.Schema, config.PollOnly = riverSchema, true
	config.Hooks = append(slices.Clone(config.Hooks), river.HookWorkEndFunc(l.correctSnooze))
	return river.NewClient(riverpgxv5.New(l.Pool), &config)
}

// correctSnooze corrects a snooze for a wrong clock: River computes its end on the host and compares it in the database.
func (l *Ledger) correctSnooze(_ context.Context, _ *rivertype.JobRow, err error) error {
	if snooze, is := errors.AsType[*rivertype.JobSnoozeError](err); is {
		return &rivertype.JobSnoozeError{Duration: snooze.Duration - time.Duration(l.clockSkew.Load())}
	}
	return err
}

// pausedQueues are the names of the paused queues.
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
	Cancelled bool   `json:"cancelled"` // its last job was
}

// enqueue makes a job for each request that has none under way.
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
		// Not the fast way: it uses COPY, which row-level security does not allow.
		if _, err := client.InsertManyTx(ctx, tx, batch); err != nil {
			return err
		}
	}
	return nil
}

// jobPriority is that of a request's job, 1 for the most urgent. The previews of a large plan take a host hours, and a
// way back must not wait for them.
func jobPriority(r fleet.Request) int {
	switch {
	case r.Verb == fleet.Rollback:
		return 1
	case r.Released != nil:
		return 2
	}
	return 3
}

// unfinishedJobStates are the states of a job that will still run, or runs.
var unfinishedJobStates = []rivertype.JobState{
	rivertype.JobStateAvailable, rivertype.JobStatePending, rivertype.JobStateRetryable, rivertype.JobStateRunning, rivertype.JobStateScheduled,
}
