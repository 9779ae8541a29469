//go:build interop && linux

package interop

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

var moves = flag.Int("moves", 200, "completed moves of BenchmarkInteropFailedCommands")

// movesPerGoal keeps the journal short: LoopX reads all of it in each command, so a long one means fewer commands.
const movesPerGoal = 40

// BenchmarkInteropFailedCommands runs two readers and two writers of LoopX without pause through cutovers to SQLite
// and their rollbacks. In every fourth pair of moves each flush of this program is delayed by 100 ms. It fails if a
// command of LoopX does.
func BenchmarkInteropFailedCommands(b *testing.B) {
	for b.Loop() {
		counts := map[string]float64{"failed": 0, "undone-moves": 0}
		for done := 0; done < *moves; done += movesPerGoal {
			g := newGoal(b, goalV1)
			before, team := g.export(), startTeam(g)
			for i := done; i < min(done+movesPerGoal, *moves); i++ {
				team.move(i, counts)
			}
			written := team.stop(counts)
			stored := g.export().operations()[len(before.transactions):]
			if !slices.Equal(slices.Sorted(slices.Values(stored)), slices.Sorted(slices.Values(written))) {
				b.Errorf("the store holds %v, acknowledged were %v", stored, written)
			}
		}
		for name, n := range counts {
			b.ReportMetric(n, name)
		}
		if b.Failed() {
			b.Log(counts)
		}
	}
}

// team is two agents that list Todos and two that add them.
type team struct {
	goal
	quit    atomic.Bool
	agents  sync.WaitGroup
	mu      sync.Mutex
	answers []clitest.Result
}

func startTeam(g goal) *team {
	t := &team{goal: g}
	for agent := range 4 {
		t.agents.Go(func() {
			for i := 0; !t.quit.Load(); i++ {
				line := g.loopxArgv("todo", "list", "--goal-id", goalID)
				if agent%2 == 1 {
					line = g.addArgv(fmt.Sprintf("writer-%d-%d", agent, i))
				}
				got := testHost(g.t).RunJSON(line...)
				t.mu.Lock()
				t.answers = append(t.answers, got)
				t.mu.Unlock()
			}
		})
	}
	g.t.Cleanup(func() { t.quit.Store(true); t.agents.Wait() })
	return t
}

func (t *team) answered() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.answers)
}

// move completes the move of that number. One that is undone, or refused before the freeze, is tried again.
func (t *team) move(i int, counts map[string]float64) {
	words := []string{"rollback", "--yes"}
	if i%2 == 0 {
		words = []string{"cutover", "--to", "sqlite:", "--yes"}
	}
	get, env, kind := built, []string(nil), "moves"
	if i/2%4 == 1 {
		get, env, kind = broken, []string{"LM_SLOW_FLUSH=100ms"}, "slow-moves"
		if i%2 == 0 {
			words = append(words, "--max-stall", "6s")
		}
	}
	for range 10 {
		had := t.answered()
		clitest.Await(t.t, "an agent gets an answer", func() bool { return t.answered() > had })
		time.Sleep(time.Duration(i*137%300) * time.Millisecond) // so that moves meet every phase of a command
		moved := testHost(t.t).With(env...).RunJSON(ignoringLoopX(t.migrateArgv(program(t.t, get), words...))...)
		if moved.Reason() == "stall_exceeded" || moved.Reason() == "stall_too_long" {
			counts["undone-moves"]++
			continue
		}
		ms, err := strconv.Atoi(moved.OK(t.t).Str("facts", "result", "outage_ms"))
		clitest.Must(t.t, err)
		counts[kind]++
		counts["longest-ms-of-"+kind] = max(counts["longest-ms-of-"+kind], float64(ms))
		return
	}
	t.t.Fatalf("%v never fits into its stall limit", words)
}

// stop counts the commands and returns the operations that were acknowledged. A write also fails if it could
// not read the store again for its Markdown display, which LoopX cannot render for this Goal with or without moves.
func (t *team) stop(counts map[string]float64) (written []string) {
	t.quit.Store(true)
	t.agents.Wait()
	for _, a := range t.answers {
		counts["commands"]++
		if a.Str("status") == "applied" {
			written = append(written, a.Str("operation_id"))
		}
		if a.Exit != 0 || !slices.Contains([]string{"", "todo_projection_render_rejected"}, a.Str("projection_outbox", "reason_code")) {
			counts["failed"]++
			t.t.Errorf("%q ended with %d: %s %s%s", a.Argv[7:9], a.Exit, a.Reason(), a.Str("error"), a.Str("projection_outbox", "reason_code"))
		}
	}
	return written
}

// BenchmarkInteropCheck times the check with LoopX that follows a move.
func BenchmarkInteropCheck(b *testing.B) {
	g := newGoal(b, goalV1)
	g.forward()
	argv := slices.DeleteFunc(g.migrateArgv(program(b, built), "status", "--check-loopx"), func(word string) bool { return word == "--no-loopx-check" })
	for b.Loop() {
		testHost(b).RunJSON(argv...).OK(b)
	}
}
