package qualify

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/workload"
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

// crew are the agents of a qualification.
const (
	agentCount    = 8
	leasedTodos   = 3
	leaseTTL      = 600 * time.Second
	leaseRenewal  = 300 * time.Second
	readsPerWrite = 5 // for each write
	// thinkTime is the time from one operation of an agent to its next one.
	thinkTime = time.Second
)

// warmUpAuthority has an authority count the revisions of a history, which its first command would do else.
func warmUpAuthority(ctx context.Context, a *coordination.Authority) error {
	_, err := a.Look(ctx, "todo_00001")
	if _, gone := errors.AsType[*coordination.Refusal](err); gone {
		return nil
	}
	return err
}

// measureAgents have a crew work, and compare the memory at its end with that after the first fifth. Each agent has a
// connection of its own for what it reads beside.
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
			time.Sleep(thinkTime / agentCount * time.Duration(i)) // they do not ask all at once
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

// runAgentOperations is some operations of one agent, with the reads beside them.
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
			b.incrementValue(valueRefused)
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

// incrementValue adds one to a value, for several goroutines.
func (b *bench) incrementValue(name string) {
	b.watch.mu.Lock()
	defer b.watch.mu.Unlock()
	b.values[name]++
}

// measureConcurrentWriters measures four writers, each with a connection of its own: first one alone, then on four Todos, then on one.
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

// updateTodoRepeatedly has one writer update one Todo so many times. Who was overtaken looks again.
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
		b.incrementValue(valueConflicts)
	}
}

// Of a burst, and of a Goal that gets a commit every ten seconds.
const (
	burstRate   = 10 // commits a second
	commitsADay = 8640
)

// measureBurst commits at a steady rate, whatever the store takes, while a consumer reads what it missed. A commit is
// timed from the moment at which it was due, so that one that waits for another one counts.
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

// scanBacklog reads page after page with a connection of its own.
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
