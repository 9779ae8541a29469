package soak

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/workload"
)

// Errand is what a worker reads from its standard input, which stays open for as long as it is to work.
type Errand struct {
	Ref     side.Ref
	Plan    Plan
	Pending string // a command that an earlier worker got no answer for, as JSON; empty for none
	Turn    int    // which agent begins
	// Full lets no file of the worker grow, after its first answer and until the store has
	// refused an operation for it.
	Full bool
}

// What the agents do: three Todos stay leased, and now and then a lease is forgotten.
const (
	leaseTime    = 10 * time.Minute
	leasedTodos  = 3
	lapsePercent = 10 // percent
)

var agents = []string{"agent-a", "agent-b", "agent-c", "agent-d", "agent-e", "agent-f", "agent-g", "agent-h"}

// workerState is one worker at work.
type workerState struct {
	Errand
	crew          *workload.Crew
	out           *json.Encoder
	inputClosed   <-chan struct{} // nobody listens any more
	lastRequested string          // the operation that was asked last
	liftFileLimit func() error    // lets files grow again; nil while they may
}

// Work reads an Errand, works until in ends, and writes an Entry to out for each thing that happens.
func Work(ctx context.Context, stores side.Stores, now func() time.Time, in io.Reader, out io.Writer) (err error) {
	var e Errand
	if err := json.NewDecoder(in).Decode(&e); err != nil {
		return hold.Refuse(hold.KindUsage, "errand_unreadable", "the worker's errand is not on standard input: %s", err)
	}
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, in) // however it ends, the work is over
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

// sleepUnlessStopped returns false when the work is over.
func (s *workerState) sleepUnlessStopped(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-s.inputClosed:
	case <-time.After(d):
		return true
	}
	return false
}

// retryPending asks for what an earlier worker got no answer for.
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

// runNextOperation lets an agent ask for its next operation, and reports whether there was an answer.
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

// limitFileGrowth stops the growth of all files, once.
func (s *workerState) limitFileGrowth() (err error) {
	if s.Full && s.liftFileLimit == nil {
		s.liftFileLimit, err = system.LimitFiles(0)
	}
	return err
}

// reportUnanswered says that the store could not answer, and lets files grow again.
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

// resultEntry is what the ledger keeps of a command's result.
func resultEntry(e coordination.Envelope, r coordination.Result) Entry {
	if r.Refusal != nil {
		return Entry{Kind: Refused, Operation: e.OperationID, Reason: string(r.Refusal.Reason)}
	}
	return Entry{Kind: Acknowledged, Operation: e.OperationID, Receipt: authority.DigestOf(r.ReceiptText).String()}
}

// unansweredEntry names the reason of a store by its code, since the ledger holds no paths.
func unansweredEntry(err error) Entry {
	reason := "unknown"
	if class, code := authority.ReasonOf(err); class != "" {
		reason = string(class) + "/" + string(code)
	} else if refusal, is := errors.AsType[*coordination.Refusal](err); is {
		reason = string(refusal.Reason)
	}
	return Entry{Kind: Unanswered, Reason: reason}
}

// sleep is lockfile.Pause for a time of the soak.
func (p Plan) sleep(ctx context.Context, d time.Duration) error {
	return lockfile.Pause(ctx, p.realDuration(d))
}
