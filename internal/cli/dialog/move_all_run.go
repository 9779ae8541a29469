package dialog

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// runningMove is one Goal's move, which runs in its own goroutine.
type runningMove struct {
	row      *goalRow
	label    string
	checking chan struct{} // closed when the move is over and only a routine LoopX check remains
	done     chan struct{}
	outcome  *Outcome // valid once done is closed
}

// executeMoves moves the Goals in order, one at a time, and starts no move after a failure. An interrupted
// move comes first, because its Goal may be frozen.
//
// A check with LoopX takes longer than a small move. So once a LoopX installation has passed one check,
// further moves start while its checks are still running. window limits how many Goals can be moved after one
// whose check will fail.
func (b *batch) executeMoves(ctx context.Context, ready []*goalRow) {
	rank := map[string]int{request.CommandResume: -1}
	slices.SortStableFunc(ready, func(x, y *goalRow) int { return rank[x.outcome.Command] - rank[y.outcome.Command] })
	window := min(max(runtime.GOMAXPROCS(0), 2), 4)
	var open []*runningMove
	for i, row := range ready {
		if len(open) == window {
			open = b.finishOldestMove(ctx, open)
		}
		if i > 0 && b.request.To.Kind == authority.KindFile && b.stoppedAt == nil {
			row.updatePlanWithJournalIdentity(ctx)
		}
		if b.stoppedAt != nil || slices.ContainsFunc(open, (*runningMove).failed) {
			break
		}
		next := beginMove(ctx, row, fmt.Sprintf("[%d/%d]", i+1, len(ready)))
		open = append(open, next)
		for moving := true; moving && len(open) > 0; {
			select {
			case <-open[0].done:
				open = b.finishOldestMove(ctx, open)
			case <-next.checking:
				moving = false
			}
		}
	}
	for len(open) > 0 {
		open = b.finishOldestMove(ctx, open)
	}
}

func beginMove(ctx context.Context, row *goalRow, label string) *runningMove {
	m := &runningMove{row: row, label: label, checking: make(chan struct{}), done: make(chan struct{})}
	ctx = check.WhenRoutine(ctx, sync.OnceFunc(func() { close(m.checking) }))
	go func() {
		defer close(m.done)
		m.outcome = row.command.ExecutePreview(ctx, row.outcome)
	}()
	return m
}

func (m *runningMove) failed() bool {
	select {
	case <-m.done:
		return m.outcome.Refusal != nil
	default:
		return false
	}
}

// finishOldestMove waits for the oldest running move, reports its result, and returns the remaining moves.
func (b *batch) finishOldestMove(ctx context.Context, open []*runningMove) []*runningMove {
	m := open[0]
	<-m.done
	a, row := m.outcome, m.row
	stopped := a.Refusal != nil && (a.Refusal.Reason == "interrupted" || a.Refusal.Reason == "timeout")
	switch {
	case a.Refusal == nil, stopped && a.wasExecuted(): // only its check was stopped
		row.recordResult(goalMoved, a)
	case stopped && a.Effect != "" && a.Health.Live && b.newStoreIsLive(ctx, row): // repeating the command verifies the move
		row.recordResult(goalMoved, a)
	case stopped && a.Effect == "":
		row.recordResult(goalReady, a)
	default:
		row.recordResult(goalFailed, a)
	}
	b.Progress.Done() // a later move may be displaying its progress
	if a.Refusal == nil {
		b.printLine(m.label + " " + describeFinishedMove(a))
		return open[1:]
	}
	// The batch returns only the most urgent error. Any other is printed here.
	if b.stoppedAt == nil || row.failureUrgency() > b.stoppedAt.failureUrgency() {
		row, b.stoppedAt = b.stoppedAt, row
	}
	if row != nil && row.Status != goalReady {
		b.printLine(human.Clean(row.Goal + ": " + render.Sentence(row.Sentence+" ("+row.Reason+")")))
	}
	return open[1:]
}

// describeFinishedMove says what a move did, and whether agents can work. That LoopX is missing is left to the notes
// below the list, which say it once for all Goals.
func describeFinishedMove(a *Outcome) string {
	health := a.Health
	if health.Reason == "loopx_unreachable" && a.Result.LoopX != nil {
		return a.Sentence
	}
	return a.Sentence + " " + render.Sentence(health.Summary)
}

// newStoreIsLive reports whether the store that a Goal's plan moves it to is the authority and takes writes.
func (b *batch) newStoreIsLive(ctx context.Context, row *goalRow) bool {
	flow, err := b.OpenFlow(row.command)
	if err != nil {
		return false
	}
	s, err := flow.Status(context.WithoutCancel(ctx))
	_, to := render.Direction(row.outcome.Plan())
	return err == nil && s.Position.Live() && s.Verdict.Kind == to
}

// failureUrgency ranks a Goal whose move failed: highest if it may be frozen, lowest if it was not changed.
func (r *goalRow) failureUrgency() int {
	switch {
	case r.Status == goalReady:
		return 0
	case r.Status == goalMoved:
		return 1
	case r.outcome.Health.Live:
		return 2
	}
	return 3
}
