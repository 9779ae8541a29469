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
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// Crew is a group of agents that work on one Goal. An agent's next operation depends only on the seed, the
// head, the clock and how many of its operations were applied. The same seed therefore gives the same
// history if agents take turns. Different agents may also work concurrently.
type Crew struct {
	Authority *coordination.Authority
	Goal      string
	Run       string // the prefix of every operation id: Run-agent-number
	Seed      uint64
	Agents    []string
	Size      Size
	Leased    int           // how many Todos are kept leased
	TTL       time.Duration // of a lease, in whole seconds
	Renew     time.Duration // a lease is renewed this long after it was given or renewed
	Lapse     int           // the percentage of leases that are left to expire, so that others reclaim them
	Mix       Mix           // nil means Usual()

	mu     sync.Mutex
	states map[string]*agentState
}

// agentState is the progress of one agent.
type agentState struct {
	applied int                    // operations that were applied
	refused int                    // operations refused since the last applied one
	pending *coordination.Envelope // returned by Next, and not answered yet
	last    *coordination.Envelope // the last applied operation
}

// Next returns an agent's next operation. It returns the same operation until Do has received an answer to
// it. After a restart, it finds the agent's progress from the receipts in the store.
//
// If the head has many archived Todos, Next also removes them, in a separate commit.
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

// Do runs one operation. A refusal is a result, not an error. An error means that the outcome is unknown,
// and the caller should run the same operation again.
func (c *Crew) Do(ctx context.Context, e coordination.Envelope) (coordination.Result, error) {
	result := c.Authority.Apply(ctx, e)
	if result.Outcome == coordination.Failed {
		return result, fmt.Errorf("operation %s: %w", e.OperationID, errors.Join(result.Refusal, result.Err))
	}
	t, err := c.stateOf(ctx, e.Actor.AgentID)
	if err != nil {
		return result, nil // the operation was answered; Next will report the store's error
	}
	t.pending = nil
	switch {
	case result.Refusal != nil:
		t.refused++
	case e.OperationID == c.operationID(e.Actor.AgentID, t.applied+1):
		t.applied, t.refused, t.last = t.applied+1, 0, &e
	default:
		t.refused++ // a repeated operation: make the next random choice differ
	}
	return result, nil
}

// operationID returns the id of an agent's n-th applied operation. The id of a refused operation is used
// again.
func (c *Crew) operationID(agent string, n int) string {
	return fmt.Sprintf("%s-%s-%d", c.Run, agent, n)
}

func (c *Crew) newRandom(agent string, t *agentState) *rand.Rand {
	name := fnv.New64a()
	_, _ = fmt.Fprintf(name, "%s/%d/%d", agent, t.applied, t.refused) // writing to a hash cannot fail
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

// countAppliedOperations returns how many of an agent's operations were applied. Their numbers have no
// gaps, so a binary search over the receipts finds the last one.
func (c *Crew) countAppliedOperations(ctx context.Context, agent string) (int, error) {
	known := 0 // the highest number that is known to have a receipt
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
