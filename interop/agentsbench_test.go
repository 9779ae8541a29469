//go:build interop

package interop

import (
	"slices"
	"testing"
	"time"
)

// BenchmarkInteropFailedCommands counts, by reason, the commands that fail while LoopX adds Todos without
// pause through 25 cutovers and 25 rollbacks.
func BenchmarkInteropFailedCommands(b *testing.B) {
	for b.Loop() {
		g := newGoal(b, goalV1)
		before, w := g.export(), startWriter(g)
		for range 25 {
			for _, move := range [][]string{{"sqlite_v0", "cutover", "--to", "sqlite:"}, {"file_v0", "rollback"}} {
				had := w.count(move[0])
				g.pastes(ignoringLoopX(g.lineOf(program(b, built), move[1:]...)))
				until(b, "LoopX adds a Todo", func() bool { return w.count(move[0]) > had })
				time.Sleep(time.Duration(len(w.seen)*137%1000) * time.Millisecond) // so that moves meet every phase of a command
			}
		}
		applied, refused := w.stop()
		if got := g.export().operations()[len(before.transactions):]; !slices.Equal(got, applied) {
			b.Fatalf("the journal holds %v, acknowledged were %v", got, applied)
		}
		reasons := map[string]float64{"commands": float64(len(w.seen)), "failed": float64(len(refused))}
		for _, a := range refused {
			reasons["failed-"+a.reason()]++
			b.Log(a.is("error"))
		}
		for name, n := range reasons {
			b.ReportMetric(n, name)
		}
	}
}

// BenchmarkInteropCheck times the check with LoopX that follows a move.
func BenchmarkInteropCheck(b *testing.B) {
	g := newGoal(b, goalV1)
	g.forward()
	argv := slices.DeleteFunc(g.lineOf(program(b, built), "status", "--check-loopx"), func(word string) bool { return word == "--no-loopx-check" })
	for b.Loop() {
		command(b, nil, argv...).done(b)
	}
}
