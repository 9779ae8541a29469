//go:build interop && linux

package interop

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// commits is how many transactions LoopX writes on the target in a round.
func commits(round int) int {
	if round > 1 {
		return fixture.Scale(1, 3)
	}
	return fixture.Scale(2, 50)
}

// TestInteropBack goes forward, lets LoopX commit, goes back, and all again. Nothing is lost
// on the way, nothing comes to it, and what was answered once is answered again. LoopX goes
// on with the file store each time: a journal in v0 comes back in v1, which it reads.
func TestInteropBack(t *testing.T) {
	t.Parallel()
	for _, name := range []string{goalV0, goalV1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := &roundTrip{goal: newGoal(t, name), name: name}
			for round := 1; round <= fixture.Scale(2, 5); round++ {
				w.round(round, commits(round))
			}
			w.list, w.history = w.goal.list(), w.export()
			w.forward()
			w.goesOn("in-the-end")
			w.holds(w.export())
			w.verifyAll("sqlite:")
		})
	}
}

// roundTrip is a Goal that goes there and back, and what LoopX has answered so far.
type roundTrip struct {
	goal
	name string
	// kept are first answers, to be asked for again.
	kept []clitest.Result
	turn int
	// expected are the operations of the Goal in the order they were acknowledged.
	expected []string
	// list and history are what LoopX said before the way back.
	list    clitest.Result
	history archived
}

// round goes there and back once, and LoopX commits n times on the target.
func (w *roundTrip) round(round, n int) {
	w.t.Helper()
	if round%2 == 1 {
		w.forward()
	} else {
		w.previewAndExecute("cutover", "--to", "sqlite:", "--max-stall", "2m")
	}
	w.replaysAll()
	w.commits(fmt.Sprintf("target-%d", round), n)
	w.list, w.history = w.goal.list(), w.export()
	readBy(w.t, w.list, "sqlite_v0")
	w.holds(w.history)
	w.verifyAll("sqlite:")

	back := w.previewAndExecute("rollback")
	if got := back.Str("facts", "result", "exported_transactions"); got != strconv.Itoa(n) {
		w.t.Errorf("round %d: the rollback exported %s transactions, want %d", round, got, n)
	}
	w.verifyAll("file:")
	w.goesOn(fmt.Sprintf("source-%d", round))
}

// goesOn fails unless LoopX finds everything in the store that is the authority now,
// and writes to it.
func (w *roundTrip) goesOn(operation string) {
	w.t.Helper()
	sameList(w.t, w.list, w.goal.list())
	w.history.begins(w.t, w.export())
	w.matches(w.history, "")
	w.replaysAll()
	w.commits(operation, 1)
}

// commits has LoopX add Todos. The first answer is kept.
func (w *roundTrip) commits(name string, n int) {
	w.t.Helper()
	if w.expected == nil {
		w.expected = w.export().operations()
	}
	for i := range n {
		operation := fmt.Sprintf("%s-%d", name, i+1)
		added := w.add(operation).OK(w.t)
		if added.Str("status") != "applied" {
			w.t.Fatalf("todo add: %s", added.Text)
		}
		w.expected = append(w.expected, operation)
		if i == 0 {
			w.kept = append(w.kept, added)
		}
	}
}

// replaysAll asks again for a receipt of the fixture, and offers the oldest and the
// newest of the kept operations in turn.
func (w *roundTrip) replaysAll() {
	w.t.Helper()
	w.fixtureReceipts(w.name, 2)
	if len(w.kept) == 0 {
		return
	}
	w.turn++
	w.replays(w.kept[(w.turn%2)*(len(w.kept)-1)])
}

// holds fails unless the history is what was acknowledged, each once, in its order.
func (w *roundTrip) holds(history archived) {
	w.t.Helper()
	got := history.operations()
	if len(got) != len(w.expected) {
		w.t.Fatalf("the history has %d operations, %d were acknowledged", len(got), len(w.expected))
	}
	for i, operation := range got {
		if operation != w.expected[i] {
			w.t.Fatalf("row %d is %s, acknowledged was %s", i+1, operation, w.expected[i])
		}
	}
}
