package bench

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	earlier "github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// previewAndExecuteCost runs a command's preview and its execution, and returns their cost together.
func (g goal) previewAndExecuteCost(b *testing.B, path string, words ...string) perf.Cost {
	b.Helper()
	preview, first := run(b, g.commandArgs(path, words...), "PATH=") // no LoopX: its check is timed apart
	_, second := run(b, preview.Next.Argv, "PATH=")
	return perf.Cost{Wall: first.Wall + second.Wall, CPU: first.CPU + second.CPU, Peak: max(first.Peak, second.Peak)}
}

// BenchmarkWholeCutover measures what a user waits for, against a hash of the journal.
func BenchmarkWholeCutover(b *testing.B) {
	l := load{format: "v0", rows: 6000, todos: 15, text: 550}
	g, current := newGoal(b, l), program(b, released)
	journal, err := os.Stat(g.journal)
	require.NoError(b, err)
	fmt.Printf("journal-MiB: %d\n", journal.Size()>>20)
	b.Run("yes", func(b *testing.B) {
		compareWithHashing(b, g, func() perf.Cost {
			_, cost := run(b, g.copyGoal(b).commandArgs(current, append(l.cutover(), "--yes")...), "PATH=")
			return cost
		})
	})
	b.Run("preview-execute", func(b *testing.B) {
		compareWithHashing(b, g, func() perf.Cost { return g.copyGoal(b).previewAndExecuteCost(b, current, l.cutover()...) })
	})
	b.Run("against-0.4.0", func(b *testing.B) {
		programs := []string{current, earlier.Program(b, "cdcd3163", "loopx-migrate")}
		var took [2]time.Duration
		for round := 0; b.Loop(); round++ {
			for _, i := range []int{round % 2, 1 - round%2} { // neither always follows the other's writes
				took[i] += g.copyGoal(b).previewAndExecuteCost(b, programs[i], l.cutover()...).Wall
			}
		}
		b.ReportMetric(float64(took[0])/float64(took[1]), "x-0.4.0")
	})
}

// BenchmarkWholeSmallCommits compares cutover and rollback of a long history with a release.
func BenchmarkWholeSmallCommits(b *testing.B) {
	l := load{format: "v1", rows: 100_000, todos: 2, text: 100}
	pristine, since := newGoal(b, l), slices.Collect(l.tail(100))
	programs := []string{program(b, released), earlier.Program(b, "1e0fbee", "loopx-migrate")}
	var cutover, rollback [2]time.Duration
	for b.Loop() {
		for i, path := range programs {
			g := pristine.copyGoal(b)
			cutover[i] += g.previewAndExecuteCost(b, path, l.cutover()...).Wall
			g.commit(b, slices.Values(since))
			rollback[i] += g.previewAndExecuteCost(b, path, "rollback").Wall
		}
	}
	b.ReportMetric(float64(cutover[0])/float64(cutover[1]), "cutover-x-1e0fbee")
	b.ReportMetric(float64(rollback[0])/float64(rollback[1]), "rollback-x-1e0fbee")
}
