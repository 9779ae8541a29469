package qualify

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/selftest/workload"
)

// runConcurrently runs n tasks at the same time.
func runConcurrently(n int, task func(i int) error) error {
	faults := make([]error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { faults[i] = task(i) })
	}
	running.Wait()
	return errors.Join(faults...)
}

// The simulated agents and their workload.
const (
	agentCount    = 8
	leasedTodos   = 3
	leaseTTL      = 600 * time.Second
	leaseRenewal  = 300 * time.Second
	readsPerWrite = 5 // reads that an agent makes after each write
	// thinkTime is the interval between two operations of an agent.
	thinkTime = time.Second
)

// warmUpAuthority has the authority scan the history for its Todo revisions now, so that the first timed command
// does not include that work.
func warmUpAuthority(ctx context.Context, a *coordination.Authority) error {
	_, err := a.Look(ctx, "todo_00001")
	if _, gone := errors.AsType[*coordination.Refusal](err); gone {
		return nil
	}
	return err
}

// measureAgents times the operations of concurrent agents, and compares the memory use at the end with that after
// the first fifth of the work. Each agent has its own connection for its additional reads.
func measureAgents(ctx context.Context, b *bench) error {
	crew := workload.Crew{Authority: &coordination.Authority{Store: b, Clock: b.Clock, Delegates: []string{"agent-0"}}, Goal: b.goalID(), Run: "qualify",
		Size: b.size, Leased: leasedTodos, TTL: leaseTTL, Renew: leaseRenewal}
	for i := range agentCount {
		crew.Agents = append(crew.Agents, fmt.Sprintf("agent-%d", i))
	}
	err := warmUpAuthority(ctx, crew.Authority)
	readers := make([]authority.Store, agentCount)
	for i := range readers {
		if err == nil {
			readers[i], err = b.openNewConnection(ctx)
		}
	}
	if err == nil {
		err = b.runAgentRounds(ctx, &crew, readers)
	}
	for _, r := range readers {
		if r != nil {
			err = errors.Join(err, r.Close())
		}
	}
	return err
}

func (b *bench) runAgentRounds(ctx context.Context, crew *workload.Crew, readers []authority.Store) error {
	const fifths = 5
	var first float64
	for fifth := range fifths {
		err := runConcurrently(agentCount, func(i int) error {
			time.Sleep(thinkTime / agentCount * time.Duration(i)) // stagger the agents
			return b.runAgentOperations(ctx, crew, crew.Agents[i], timedStore{readers[i], b.watch})
		})
		if err != nil {
			return err
		}
		now, known := residentBytes()
		switch {
		case !known:
		case fifth == 0:
			first = now
		case fifth == fifths-1:
			b.values[valueResident], b.values[valueMemory] = now, now/first
		}
	}
	return nil
}

// runAgentOperations runs one round of an agent's operations, each followed by readsPerWrite reads.
func (b *bench) runAgentOperations(ctx context.Context, crew *workload.Crew, agent string, reader authority.Store) error {
	next := time.Now()
	for range max(b.samples/80, 1) {
		time.Sleep(time.Until(next))
		next = next.Add(thinkTime)
		e, err := crew.Next(ctx, agent)
		if err != nil {
			return err
		}
		var result coordination.Result
		if err := b.watch.measure(opWork, func() error { result, err = crew.Do(ctx, e); return err }); err != nil {
			return err
		}
		if result.Refusal != nil {
			b.incrementCounter(valueRefused)
		}
		for i := range readsPerWrite {
			if i%2 == 0 {
				_, err = reader.Load(ctx)
			} else {
				_, err = reader.Receipt(ctx, e.OperationID)
			}
			if ignoreMissing(err) != nil {
				return err
			}
		}
	}
	return nil
}

// incrementCounter adds one to a named value. It is safe for concurrent use.
func (b *bench) incrementCounter(name string) {
	b.watch.mu.Lock()
	defer b.watch.mu.Unlock()
	b.values[name]++
}

// measureConcurrentWriters times one writer alone, then four writers on separate Todos, and then four writers on
// the same Todo. Each writer has its own connection.
func measureConcurrentWriters(ctx context.Context, b *bench) error {
	const crowded = 4
	alone := &stopwatch{}
	if err := b.updateTodoRepeatedly(ctx, alone, "alone", 0, b.samples); err != nil {
		return err
	}
	crowd := &stopwatch{}
	for _, c := range []struct {
		operation string
		todo      func(writer int) int
	}{{opSeparateTodos, func(writer int) int { return writer }}, {opSameTodo, func(int) int { return 0 }}} {
		if err := runConcurrently(crowded, func(i int) error {
			return b.updateTodoRepeatedly(ctx, crowd, c.operation, c.todo(i), b.samples/crowded)
		}); err != nil {
			return err
		}
	}
	one, _ := Part{Latencies: alone.latencies("")}.findLatency(opCommit)
	four, _ := Part{Latencies: crowd.latencies("")}.findLatency(opCommit)
	b.values[valueLockWait] = float64(max(0, four.P95Micros-one.P50Micros)) / 1000
	return nil
}

// updateTodoRepeatedly updates one Todo the given number of times, on a new connection. An update that conflicts
// with another writer's is retried.
func (b *bench) updateTodoRepeatedly(ctx context.Context, watch *stopwatch, operation string, todo, times int) error {
	store, err := b.openNewConnection(ctx)
	if err != nil {
		return err
	}
	a := &coordination.Authority{Store: timedStore{store, watch}, Clock: b.Clock}
	id := fmt.Sprintf("todo_%05d", todo+1)
	err = warmUpAuthority(ctx, a)
	for range times {
		err = errors.Join(err, b.watch.measure(operation, func() error { return b.updateTodoWithRetry(ctx, a, id) }))
	}
	return errors.Join(err, store.Close())
}

func (b *bench) updateTodoWithRetry(ctx context.Context, a *coordination.Authority, id string) error {
	for {
		todo, err := a.Look(ctx, id)
		if err != nil {
			return err
		}
		set := canonical.Map{}
		set.SetText("note", b.newOperationID())
		result := a.Apply(ctx, coordination.Envelope{OperationID: b.newOperationID(), GoalID: b.goalID(), Actor: coordination.Actor{AgentID: "writer", DeviceID: "qualify"},
			Command: coordination.Command{Type: coordination.UpdateTodo, TodoID: id, ExpectedRevision: &todo.Revision, Set: set, Clear: []string{}}})
		switch {
		case result.Refusal == nil:
			return nil
		case result.Outcome != coordination.Conflict && result.Refusal.Reason != coordination.ReasonBudget:
			return errors.Join(result.Refusal, result.Err)
		}
		b.incrementCounter(valueConflicts)
	}
}

// The commit rate in a burst, and a day's commits at one every ten seconds.
const (
	burstRate   = 10 // commits a second
	commitsADay = 8640
)

// measureBurst commits on a fixed schedule while a consumer catches up on a day's commits. Each commit is timed
// from its scheduled start, so that any wait for a slow earlier commit is included.
func measureBurst(ctx context.Context, b *bench) error {
	head, err := b.Load(ctx)
	if err != nil {
		return err
	}
	begin, due := time.Now(), clamp(burstRate, b.samples/2, 30*burstRate)
	behind := min(int(head.Cursor), commitsADay)
	b.values[valueBehind], b.values[valueBurstRate] = float64(behind), burstRate
	return runConcurrently(2, func(i int) error {
		if i == 1 {
			return b.scanBacklog(ctx, head.Cursor-authority.Cursor(behind), head.Cursor)
		}
		for n := range due {
			at := begin.Add(time.Duration(n) * time.Second / burstRate)
			time.Sleep(time.Until(at))
			if _, err := b.commitNote(ctx, b); err != nil {
				return err
			}
			b.watch.add(opBurst, time.Since(at))
		}
		return nil
	})
}

// scanBacklog reads the history between two cursors, page by page on a new connection, and records the total time.
func (b *bench) scanBacklog(ctx context.Context, after, to authority.Cursor) error {
	began := time.Now()
	err := b.withNewConnection(ctx, func(s authority.Store) error {
		for after < to {
			err := b.watch.measure(opScan, func() error {
				page, err := s.Scan(ctx, after, 100)
				after = page.Next
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	b.watch.mu.Lock()
	defer b.watch.mu.Unlock()
	b.values[valueCaughtUp] = float64(time.Since(began).Milliseconds())
	return err
}
