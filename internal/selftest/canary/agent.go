package canary

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

// Habit says whether an agent renews its first lease or lets it expire.
type Habit string

// The habits.
const (
	// Steady renews its leases in time.
	Steady Habit = "steady"
	// Sleepy pauses after its first effect until another agent has taken over the Todo.
	Sleepy Habit = "sleepy"
)

// Plan is the work that both agents share.
type Plan struct {
	Run        string // part of every operation id, so that a Goal can be used for several runs
	Goal       string
	Todos      []string
	Steps      int           // the number of effects for each Todo
	Pace       time.Duration // how long one effect takes
	TTLSeconds int64
}

// Agent works on the Todos of a plan until all are done.
type Agent struct {
	Plan
	Name      string
	Habit     Habit
	Authority *coordination.Authority
	Ledger    Ledger
	// Wait sleeps for d, or returns the context's error if that ends first.
	Wait func(ctx context.Context, d time.Duration) error

	sent []sentOperation
}

// sentOperation is an operation that the store has answered. receipt is nil if it was refused.
type sentOperation struct {
	envelope coordination.Envelope
	receipt  authority.Canonical
}

// Work works until every Todo is done, and then replays each of the agent's acknowledged operations.
func (a *Agent) Work(ctx context.Context) error {
	for {
		left, todo, err := a.pickTodo(ctx)
		if err != nil {
			return err
		}
		if left == 0 {
			return a.replayOperations(ctx)
		}
		if todo.ID != "" {
			err = a.claimAndWork(ctx, todo)
		} else {
			err = a.Wait(ctx, a.Pace/4)
		}
		if err != nil {
			return err
		}
	}
}

// pickTodo returns the number of open Todos, and the first one that has no lease or an expired one.
func (a *Agent) pickTodo(ctx context.Context) (left int, free coordination.Todo, err error) {
	now := a.Authority.Clock()
	for _, id := range a.Todos {
		todo, err := a.readTodoWithRetry(ctx, id)
		if err != nil {
			return 0, free, err
		}
		if todo.Status != "open" {
			continue
		}
		left++
		end, _ := todo.Lease.ExpiresAt.Time()
		if free.ID == "" && (todo.Lease.ID == "" || !end.After(now)) {
			free = todo
		}
	}
	return left, free, nil
}

// readTodoWithRetry reads a Todo, retrying while the store is unreachable.
func (a *Agent) readTodoWithRetry(ctx context.Context, id string) (coordination.Todo, error) {
	for told := false; ; told = true {
		todo, err := a.Authority.Look(ctx, id)
		if class, _ := authority.ReasonOf(err); err == nil || class == "" || class == authority.ClassMissing || isLoginRefused(err) {
			return todo, err
		}
		if err := a.waitDuringOutage(ctx, told); err != nil {
			return todo, err
		}
	}
}

// isLoginRefused tells a wrong password or privilege from an outage. Waiting does not help, and repeated attempts can
// lock the role out.
func isLoginRefused(err error) bool { return diagnosis.Of(err).Condition == diagnosis.Login }

func (a *Agent) waitDuringOutage(ctx context.Context, told bool) error {
	if !told {
		if err := a.appendToLedger(Entry{Kind: Unreachable}); err != nil {
			return err
		}
	}
	return a.Wait(ctx, a.Pace/4)
}

func (a *Agent) appendToLedger(e Entry) error {
	e.Agent, e.At = a.Name, a.Authority.Clock().UTC()
	return a.Ledger.Append(e)
}

// send retries a command until the store answers. Every retry has the same operation id, because only its
// receipt shows whether an unanswered attempt was committed.
func (a *Agent) send(ctx context.Context, c coordination.Command) (coordination.Result, error) {
	e := coordination.Envelope{OperationID: fmt.Sprintf("%s-%s-%d", a.Run, a.Name, len(a.sent)+1), GoalID: a.Goal, Command: c,
		Actor: coordination.Actor{AgentID: a.Name, DeviceID: "canary"}}
	for told := false; ; told = true {
		result := a.Authority.Apply(ctx, e)
		switch result.Outcome {
		case coordination.Failed:
			if isLoginRefused(result.Err) {
				return result, result.Err
			}
			if err := a.waitDuringOutage(ctx, told); err != nil {
				return result, errors.Join(err, result.Err)
			}
			continue
		case coordination.Applied, coordination.AlreadyApplied:
			a.sent = append(a.sent, sentOperation{e, result.ReceiptText})
			return result, a.appendToLedger(acknowledgedEntry(Operation, e, result))
		}
		// A refusal has no receipt and leaves its id unused. Record it anyway, so that the next command
		// gets a new id.
		a.sent = append(a.sent, sentOperation{envelope: e})
		return result, nil
	}
}

func acknowledgedEntry(kind Kind, e coordination.Envelope, r coordination.Result) Entry {
	return Entry{Kind: kind, TodoID: e.Command.TodoID, Operation: e.OperationID, Command: string(e.Command.Type),
		LeaseID: r.Receipt.LeaseID, LeaseEpoch: r.Receipt.LeaseEpoch, Receipt: authority.DigestOf(r.ReceiptText).String()}
}

// claimAndWork claims or reclaims a Todo and works on it.
func (a *Agent) claimAndWork(ctx context.Context, todo coordination.Todo) error {
	c := coordination.Command{Type: coordination.ClaimWork, TodoID: todo.ID, ExpectedRevision: &todo.Revision,
		Preconditions: canonical.Map{}, TTLSeconds: a.TTLSeconds, Scopes: []string{"canary/" + todo.ID}}
	if todo.Lease.ID != "" {
		c.Type = coordination.ReclaimWork
	}
	result, err := a.send(ctx, c)
	if err != nil {
		return err
	}
	if result.Refusal != nil {
		return a.appendToLedger(Entry{Kind: TakenFirst, TodoID: todo.ID})
	}
	return a.performSteps(ctx, result.Receipt)
}

// performSteps performs a Todo's remaining effects in order, and completes it. Each effect starts only
// under a lease that lasts longer than the effect takes.
func (a *Agent) performSteps(ctx context.Context, lease coordination.Receipt) error {
	step, err := a.Ledger.countPerformedSteps(lease.TodoID)
	if err != nil {
		return err
	}
	for ; step < a.Steps; step++ {
		held, err := a.renewIfNeeded(ctx, &lease)
		if err != nil || !held {
			return err
		}
		if err := a.appendToLedger(Entry{Kind: Effect, TodoID: lease.TodoID, Step: step, LeaseID: lease.LeaseID, LeaseEpoch: lease.LeaseEpoch}); err != nil {
			return err
		}
		if err := a.waitAfterStep(ctx, lease); err != nil {
			return err
		}
	}
	return a.completeTodo(ctx, lease)
}

// waitAfterStep simulates the time that an effect takes. A Sleepy agent instead waits, once, until its Todo
// has been taken over.
func (a *Agent) waitAfterStep(ctx context.Context, lease coordination.Receipt) error {
	if a.Habit != Sleepy {
		return a.Wait(ctx, a.Pace)
	}
	a.Habit = Steady
	for {
		todo, err := a.readTodoWithRetry(ctx, lease.TodoID)
		if err != nil || todo.Watermark > lease.LeaseEpoch {
			return err
		}
		if err := a.Wait(ctx, a.Pace/4); err != nil {
			return err
		}
	}
}

// renewIfNeeded renews a lease that expires soon, and reports whether the agent still holds it. If not, it
// records the loss in the ledger, and the agent must perform no further effect.
func (a *Agent) renewIfNeeded(ctx context.Context, lease *coordination.Receipt) (held bool, err error) {
	half := time.Duration(a.TTLSeconds) * time.Second / 2
	for !a.leaseOutlasts(*lease, half) {
		result, err := a.send(ctx, coordination.Command{Type: coordination.RenewWork, TodoID: lease.TodoID, LeaseID: lease.LeaseID,
			LeaseEpoch: lease.LeaseEpoch, TTLSeconds: a.TTLSeconds})
		if err != nil {
			return false, err
		}
		if result.Refusal != nil {
			return false, a.recordLostLease(*lease)
		}
		*lease = result.Receipt
	}
	return true, nil
}

func (a *Agent) leaseOutlasts(lease coordination.Receipt, d time.Duration) bool {
	end, ok := lease.ExpiresAt.Time()
	return ok && end.Sub(a.Authority.Clock()) > d
}

func (a *Agent) recordLostLease(lease coordination.Receipt) error {
	return a.appendToLedger(Entry{Kind: FenceLost, TodoID: lease.TodoID, LeaseID: lease.LeaseID, LeaseEpoch: lease.LeaseEpoch})
}

func (a *Agent) completeTodo(ctx context.Context, lease coordination.Receipt) error {
	if held, err := a.renewIfNeeded(ctx, &lease); err != nil || !held {
		return err
	}
	result, err := a.send(ctx, coordination.Command{Type: coordination.CompleteWork, TodoID: lease.TodoID, LeaseID: lease.LeaseID,
		LeaseEpoch: lease.LeaseEpoch, NoFollowup: true, Successors: []string{}})
	if err == nil && result.Refusal != nil {
		return a.recordLostLease(lease)
	}
	return err
}

// replayOperations sends every acknowledged operation again, and checks that it gets its original receipt.
func (a *Agent) replayOperations(ctx context.Context) error {
	for _, s := range a.sent {
		if s.receipt == nil {
			continue
		}
		result := a.Authority.Apply(ctx, s.envelope)
		if result.Outcome != coordination.AlreadyApplied || string(result.ReceiptText) != string(s.receipt) {
			return fmt.Errorf("operation %s, asked again, got %s", s.envelope.OperationID, result.Outcome)
		}
		if err := a.appendToLedger(acknowledgedEntry(Replayed, s.envelope, result)); err != nil {
			return err
		}
	}
	return nil
}
