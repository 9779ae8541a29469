package canary

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// The timing of a run. An effect takes a little over a third of a lease, so an agent must renew its lease
// to finish a Todo.
const (
	// Steps is the number of effects for each Todo.
	Steps        = 3
	ttlSeconds   = 2
	stepDuration = 750 * time.Millisecond
	runTimeout   = 3 * time.Minute
)

// Arm is a Goal in a store, ready for its agents.
type Arm struct {
	Goal string
	Dir  string // the folder for the ledger
	// Open opens the store for writing.
	Open func(context.Context) (authority.Store, error)
	// Agent runs one agent in a separate process.
	Agent func(context.Context, Errand) error
	// Server is stopped and restarted during the run; nil if the store has no server.
	Server Server
	Clock  func() time.Time
}

// Server is a database server that the canary can stop and start, to simulate an outage.
type Server interface {
	Stop()
	Start() error
}

// Errand is the instructions for one agent.
type Errand struct {
	Plan   Plan
	Name   string
	Habit  Habit
	Ledger string
}

// Fly runs the canary: it creates Todos, runs two agents on them, and checks the result. run becomes part
// of every operation id.
func (a Arm) Fly(ctx context.Context, run string, todos int) (Report, error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	plan, err := a.createTodos(ctx, run, todos)
	if err != nil {
		return Report{}, err
	}
	ledger := Ledger{Path: filepath.Join(a.Dir, run+".jsonl")}
	if err := a.runAgents(ctx, plan, ledger); err != nil {
		return Report{}, err
	}
	entries, err := ledger.Entries()
	if err != nil {
		return Report{}, err
	}
	history, err := a.readHistory(ctx)
	return Judge(plan, entries, history, Expect{Outage: a.Server != nil}), err
}

// createTodos creates the Todos that the agents share.
func (a Arm) createTodos(ctx context.Context, run string, todos int) (plan Plan, err error) {
	plan = Plan{Run: run, Goal: a.Goal, Steps: Steps, Pace: stepDuration, TTLSeconds: ttlSeconds}
	store, err := a.Open(ctx)
	if err != nil {
		return plan, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	keeper := coordination.Authority{Store: store, Clock: a.Clock}
	for i := range todos {
		id := fmt.Sprintf("todo_%s_%d", strings.ReplaceAll(run, "-", "_"), i)
		result := keeper.Apply(ctx, coordination.Envelope{OperationID: fmt.Sprintf("%s-create-%d", run, i), GoalID: a.Goal,
			Actor: coordination.Actor{AgentID: "canary-keeper", DeviceID: "canary"},
			Command: coordination.Command{Type: coordination.CreateTodo, TodoID: id, Set: canonical.Map{
				"role": []byte(`"agent"`), "text": []byte(`"sing"`)}}})
		if result.Refusal != nil {
			return plan, errors.Join(result.Refusal, result.Err)
		}
		plan.Todos = append(plan.Todos, id)
	}
	return plan, nil
}

// runAgents runs two agent processes and, if there is a server, simulates an outage meanwhile.
func (a Arm) runAgents(ctx context.Context, plan Plan, ledger Ledger) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // kills any agent that is still running
	ended := make(chan error, 2)
	for name, habit := range map[string]Habit{"canary-a": Steady, "canary-b": Sleepy} {
		go func() { ended <- a.Agent(ctx, Errand{Plan: plan, Name: name, Habit: habit, Ledger: ledger.Path}) }()
	}
	if a.Server != nil {
		if err := a.simulateOutage(ctx, ledger); err != nil {
			return err
		}
	}
	if err := <-ended; err != nil {
		cancel() // the other agent may be waiting for this one
		<-ended  //nolint:errcheck // the first error is the cause
		return err
	}
	return <-ended
}

// simulateOutage stops the server after the first effect, and restarts it once an agent has found it
// unreachable.
func (a Arm) simulateOutage(ctx context.Context, ledger Ledger) error {
	if err := ledger.waitForEntry(ctx, Effect); err != nil {
		return err
	}
	a.Server.Stop()
	return errors.Join(ledger.waitForEntry(ctx, Unreachable), a.Server.Start())
}

func (l Ledger) waitForEntry(ctx context.Context, kind Kind) error {
	for {
		entries, err := l.Entries()
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if entry.Kind == kind {
				return nil
			}
		}
		if err := lockfile.Pause(ctx, stepDuration/10); err != nil {
			return err
		}
	}
}

// readHistory reads every transaction of the store.
func (a Arm) readHistory(ctx context.Context) (all []authority.Transaction, err error) {
	store, err := a.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	const page = 512
	for after, more := authority.Cursor(0), true; more; {
		p, err := store.Scan(ctx, after, page)
		if err != nil {
			return nil, err
		}
		all = append(all, p.Transactions...)
		after, more = p.Next, p.HasMore
	}
	return all, nil
}

// Run runs the agent on the given store.
func (e Errand) Run(ctx context.Context, store authority.Store, clock func() time.Time) error {
	agent := Agent{Plan: e.Plan, Name: e.Name, Habit: e.Habit, Ledger: Ledger{Path: e.Ledger}, Wait: lockfile.Pause,
		Authority: &coordination.Authority{Store: store, Clock: clock}}
	return agent.Work(ctx)
}
