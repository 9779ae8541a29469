package soak

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/selftest/workload"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Errand holds the instructions that a worker reads from its standard input. The worker runs until that input is
// closed.
type Errand struct {
	Ref     driver.Ref
	Plan    Plan
	Pending string // a command that an earlier worker got no answer for, as JSON; empty for none
	Turn    int    // the number of the first turn, which selects the first agent
	// Full simulates a full disk: after the worker's first result its files cannot grow, until that has made an
	// operation fail.
	Full bool
}

// The agents' workload: three Todos are leased at any time, and some leases are left to expire.
const (
	leaseTime    = 10 * time.Minute
	leasedTodos  = 3
	lapsePercent = 10 // percent
)

var agents = []string{"agent-a", "agent-b", "agent-c", "agent-d", "agent-e", "agent-f", "agent-g", "agent-h"}

// workerState is the state of the worker process.
type workerState struct {
	Errand
	crew          *workload.Crew
	out           *json.Encoder
	inputClosed   <-chan struct{} // closed when the runner closes the worker's standard input
	lastRequested string          // the id of the operation that was requested and has no result yet
	liftFileLimit func() error    // removes the file size limit; nil until the limit has been set
}

// Work is the body of the worker process. It reads an Errand from in, runs the agents until in is closed, and
// writes an Entry to out for each request and each result.
func Work(ctx context.Context, stores driver.Drivers, now func() time.Time, in io.Reader, out io.Writer) (err error) {
	var e Errand
	if err := json.NewDecoder(in).Decode(&e); err != nil {
		return failure.Refuse(failure.KindUsage, "errand_unreadable", "the worker's errand is not on standard input: %s", err)
	}
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, in) // a read error stops the worker just as EOF does
		close(ended)
	}()
	store, err := stores.Open(ctx, e.Ref)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	s := workerState{Errand: e, out: json.NewEncoder(out), inputClosed: ended, crew: &workload.Crew{Authority: e.Plan.newAuthority(store, now),
		Goal: e.Plan.Goal(), Run: e.Plan.Run, Seed: 1, Agents: agents, Size: e.Plan.workloadSize(), Leased: leasedTodos, TTL: leaseTime, Renew: leaseTime / 2, Lapse: lapsePercent}}
	return s.runAgents(ctx)
}

func (p Plan) newAuthority(store authority.Store, now func() time.Time) *coordination.Authority {
	return &coordination.Authority{Store: store, Clock: p.soakClock(now), Delegates: agents}
}

func (s *workerState) runAgents(ctx context.Context) error {
	if err := s.retryPending(ctx); err != nil {
		return err
	}
	for turn := s.Turn; ; turn++ {
		answered, err := s.runNextOperation(ctx, agents[turn%len(agents)])
		if err != nil {
			return err
		}
		pace := time.Duration(s.Plan.Pace) * time.Second
		if !answered {
			turn--
			pace /= 4
		}
		if !s.sleepUnlessStopped(ctx, s.Plan.realDuration(pace)) {
			return ctx.Err()
		}
	}
}

// sleepUnlessStopped waits for d, and returns false at once if the worker must stop.
func (s *workerState) sleepUnlessStopped(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-s.inputClosed:
	case <-time.After(d):
		return true
	}
	return false
}

// retryPending repeats the operation that an earlier worker got no result for, until the store answers.
func (s *workerState) retryPending(ctx context.Context) error {
	for s.Pending != "" {
		e, err := coordination.ParseEnvelope([]byte(s.Pending))
		if err != nil {
			return err
		}
		result := s.crew.Authority.Apply(ctx, e)
		if result.Outcome != coordination.Failed {
			return s.writeEntry(resultEntry(e, result))
		}
		if err := s.writeEntry(unansweredEntry(errors.Join(result.Refusal, result.Err))); err != nil {
			return err
		}
		if !s.sleepUnlessStopped(ctx, s.Plan.realDuration(time.Duration(s.Plan.Pace)*time.Second/4)) {
			return ctx.Err()
		}
	}
	return nil
}

// runNextOperation runs an agent's next operation, and reports whether the store answered.
func (s *workerState) runNextOperation(ctx context.Context, agent string) (bool, error) {
	e, err := s.crew.Next(ctx, agent)
	if err != nil {
		return false, s.reportUnanswered(ctx, err)
	}
	if s.lastRequested != e.OperationID {
		if err := s.writeEntry(Entry{Kind: Asked, Operation: e.OperationID, Request: string(e.Canonical())}); err != nil {
			return false, err
		}
	}
	s.lastRequested = e.OperationID
	result, err := s.crew.Do(ctx, e)
	if err != nil {
		return false, s.reportUnanswered(ctx, err)
	}
	s.lastRequested = ""
	if err := s.writeEntry(resultEntry(e, result)); err != nil {
		return true, err
	}
	return true, s.limitFileGrowth()
}

// limitFileGrowth simulates a full disk if the Errand asks for it. It does so only once.
func (s *workerState) limitFileGrowth() (err error) {
	if s.Full && s.liftFileLimit == nil {
		s.liftFileLimit, err = system.LimitFiles(0)
	}
	return err
}

// reportUnanswered tells the runner that the store failed to answer, and ends any simulation of a full disk.
func (s *workerState) reportUnanswered(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if s.liftFileLimit != nil && s.Full {
		s.Full = false
		err = errors.Join(err, s.liftFileLimit())
	}
	return s.writeEntry(unansweredEntry(err))
}

func (s *workerState) writeEntry(e Entry) error { return s.out.Encode(e) }

// resultEntry returns the ledger entry for a command's result.
func resultEntry(e coordination.Envelope, r coordination.Result) Entry {
	if r.Refusal != nil {
		return Entry{Kind: Refused, Operation: e.OperationID, Reason: string(r.Refusal.Reason)}
	}
	return Entry{Kind: Acknowledged, Operation: e.OperationID, Receipt: authority.DigestOf(r.ReceiptText).String()}
}

// unansweredEntry returns the ledger entry for a store's error. It has only the reason code, because the message
// may contain paths.
func unansweredEntry(err error) Entry {
	reason := "unknown"
	if class, code := authority.ReasonOf(err); class != "" {
		reason = string(class) + "/" + string(code)
	} else if refusal, is := errors.AsType[*coordination.Refusal](err); is {
		reason = string(refusal.Reason)
	}
	return Entry{Kind: Unanswered, Reason: reason}
}

// sleep waits for a duration on the soak's clock, or until ctx is cancelled.
func (p Plan) sleep(ctx context.Context, d time.Duration) error {
	return lockfile.Pause(ctx, p.realDuration(d))
}
