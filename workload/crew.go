package workload

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/coordination"
)

// Crew is a number of agents that work on one Goal. What an agent asks for follows from the
// seed, the head, the clock and how many operations of it were applied; so the same seed gives
// the same history where agents take turns. Different agents may work at the same time.
type Crew struct {
	Authority *coordination.Authority
	Goal      string
	Run       string // begins every operation id: Run-agent-number
	Seed      uint64
	Agents    []string
	Size      Size
	Leased    int           // Todos that stay leased
	TTL       time.Duration // of a lease, in whole seconds
	Renew     time.Duration // a lease is renewed this long after it was given or renewed
	Lapse     int           // percent of the leases that their agents forget, so that others reclaim them
	Mix       Mix           // nil is Usual

	mu     sync.Mutex
	states map[string]*agentState
}

// agentState is where one agent stands.
type agentState struct {
	applied int                    // operations that were applied
	refused int                    // since then
	pending *coordination.Envelope // handed out, and not answered yet
	last    *coordination.Envelope // applied last
}

// Next decides what an agent asks for next. Until Do had an answer, that is the same
// operation. An agent that starts again asks the store how far it had come.
//
// Next also removes archived Todos from the head when there are many, by a commit of its own.
func (c *Crew) Next(ctx context.Context, agent string) (coordination.Envelope, error) {
	t, err := c.stateOf(ctx, agent)
	if err != nil {
		return coordination.Envelope{}, err
	}
	if t.pending != nil {
		return *t.pending, nil
	}
	s, err := c.loadAgentView(ctx, agent)
	if err != nil {
		return coordination.Envelope{}, err
	}
	s.random, s.last = c.newRandom(agent, t), t.last
	s.operation = c.operationID(agent, t.applied+1)
	e, err := s.chooseOperation(ctx)
	if err != nil {
		return e, err
	}
	t.pending = &e
	return e, nil
}

// Do asks for one operation. A refusal is an answer. An error means that the outcome is not
// known: ask for the same operation again.
func (c *Crew) Do(ctx context.Context, e coordination.Envelope) (coordination.Result, error) {
	result := c.Authority.Apply(ctx, e)
	if result.Outcome == coordination.Failed {
		return result, fmt.Errorf("operation %s: %w", e.OperationID, errors.Join(result.Refusal, result.Err))
	}
	t, err := c.stateOf(ctx, e.Actor.AgentID)
	if err != nil {
		return result, nil // the operation has its answer; Next says what is wrong with the store
	}
	t.pending = nil
	switch {
	case result.Refusal != nil:
		t.refused++
	case e.OperationID == c.operationID(e.Actor.AgentID, t.applied+1):
		t.applied, t.refused, t.last = t.applied+1, 0, &e
	default:
		t.refused++ // an operation that was repeated: choose something else next
	}
	return result, nil
}

// operationID is the id of the n-th operation of an agent that is applied. One that was refused
// leaves its id free.
func (c *Crew) operationID(agent string, n int) string {
	return fmt.Sprintf("%s-%s-%d", c.Run, agent, n)
}

func (c *Crew) newRandom(agent string, t *agentState) *rand.Rand {
	name := fnv.New64a()
	_, _ = fmt.Fprintf(name, "%s/%d/%d", agent, t.applied, t.refused) // a hash takes everything
	return rand.New(rand.NewPCG(c.Seed, name.Sum64()))
}

func (c *Crew) stateOf(ctx context.Context, agent string) (*agentState, error) {
	c.mu.Lock()
	t := c.states[agent]
	c.mu.Unlock()
	if t != nil {
		return t, nil
	}
	n, err := c.countAppliedOperations(ctx, agent)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.states == nil {
		c.states = map[string]*agentState{}
	}
	c.states[agent] = &agentState{applied: n}
	return c.states[agent], nil
}

// countAppliedOperations counts the operations of an agent that were applied. Their numbers have no gap, so
// a few receipts tell.
func (c *Crew) countAppliedOperations(ctx context.Context, agent string) (int, error) {
	known := 0 // is there, and beyond is not
	beyond := 1
	for {
		there, err := c.hasReceipt(ctx, c.operationID(agent, beyond))
		if err != nil {
			return 0, err
		}
		if !there {
			break
		}
		known, beyond = beyond, 2*beyond
	}
	for beyond-known > 1 {
		middle := (known + beyond) / 2
		there, err := c.hasReceipt(ctx, c.operationID(agent, middle))
		if err != nil {
			return 0, err
		}
		if there {
			known = middle
		} else {
			beyond = middle
		}
	}
	return known, nil
}

func (c *Crew) hasReceipt(ctx context.Context, operation string) (bool, error) {
	_, err := c.Authority.Store.Receipt(ctx, operation)
	if errors.Is(err, authority.ErrMissing) {
		return false, nil
	}
	return err == nil, err
}
