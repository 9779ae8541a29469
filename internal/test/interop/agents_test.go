//go:build interop && linux

package interop

import (
	"context"
	"strconv"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// TestInteropAgentsAtWork_Slow: two agents have a Todo each and renew their leases all the time, while the
// Goal goes to the database, back, and there again. Nobody asks them to stop. No command is refused,
// and in the end each completes its Todo with the lease that it took in the beginning.
func TestInteropAgentsAtWork_Slow(t *testing.T) {
	t.Parallel()
	g := newGoal(t, goalV1)
	var agents []*agent
	for _, todo := range freeTodos(t, g.list())[:2] {
		g.acquire(todo).OK(t)
		agents = append(agents, startAgent(g, todo))
	}
	moves := [][]string{{"cutover", "--to", "sqlite:", "--max-stall", "2m"}, {"rollback"}, {"cutover", "--to", "sqlite:", "--max-stall", "2m"}}
	for _, move := range moves {
		for _, a := range agents {
			a.renewsTwice()
		}
		g.previewAndExecute(move...)
	}
	for _, a := range agents {
		a.renewsTwice()
		a.stop()
		g.loopx("todo", "complete", "--todo-id", a.todo, "--agent-id", "agent-north", "--evidence", "it was done", "--no-follow-up",
			"--task-lease-idempotency-key", "key-of-"+a.todo, "--task-lease-expected-version", strconv.Itoa(a.version)).OK(t)
		if lease := g.loopx("task-lease", "inspect", "--todo-id", a.todo).OK(t); lease.At("active") != false || lease.At("lease", "lease_epoch") != 1.0 {
			t.Errorf("%s is complete, and its lease is %s", a.todo, lease.Text)
		}
	}
	g.verifyAll("sqlite:")
}

// agent renews its lease, one command after the other.
type agent struct {
	goal
	todo    string
	version int                 // of its lease, by the answers that it got
	answers chan clitest.Result // closed when it stops
	quit    func()
}

func startAgent(g goal, todo string) *agent {
	ctx, quit := context.WithCancel(context.Background())
	a := &agent{goal: g, todo: todo, version: 1, answers: make(chan clitest.Result, 10000), quit: quit}
	go func() {
		defer close(a.answers)
		for ctx.Err() == nil {
			got := a.lease("renew", todo, strconv.Itoa(a.version))
			if got.Exit == 0 {
				a.version++
			}
			a.answers <- got
		}
	}()
	g.t.Cleanup(func() {
		quit()
		for range a.answers { // until it has stopped
		}
	})
	return a
}

// renewsTwice waits for two renewals: the second one began after this was called.
func (a *agent) renewsTwice() {
	a.t.Helper()
	for range 2 {
		(<-a.answers).OK(a.t)
	}
}

// stop ends the work and judges what the agent met.
func (a *agent) stop() {
	a.t.Helper()
	a.quit()
	for got := range a.answers {
		got.OK(a.t)
	}
}
