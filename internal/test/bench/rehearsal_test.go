package bench

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	releases "github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// BenchmarkLargeRehearsal rehearses a Goal in Markdown without LoopX, in turns with release 0.10.0. The targets are
// 0.6 of its time for 1,000 Todos, and a peak of 350 MiB for 1,000 operations.
func BenchmarkLargeRehearsal(b *testing.B) {
	current := program(b, released)
	earlier := releases.Program(b, "5a0f1264", "loopx-migrate")
	for _, size := range []struct{ todos, operations int }{{1000, 100}, {200, 1000}} {
		b.Run(fmt.Sprintf("%d-todos-%d-operations", size.todos, size.operations), func(b *testing.B) {
			words := []string{"--loopx=none", "--output=json", "--registry", newLargeBakery(b, size.todos).Registry,
				"rehearse", "--arms=file,sqlite", "--operations", strconv.Itoa(size.operations)}
			var before, now perf.Cost
			for b.Loop() {
				addRun(b, &before, earlier, words)
				addRun(b, &now, current, words)
			}
			b.ReportMetric(float64(now.Wall)/float64(b.N), "ns/op")
			b.ReportMetric(float64(now.Wall)/float64(before.Wall), "x-0.10.0")
			b.ReportMetric(float64(now.CPU)/float64(before.CPU), "x-0.10.0-cpu")
			b.ReportMetric(float64(now.Peak)/(1<<20), "MiB-peak")
			b.ReportMetric(float64(before.Peak)/(1<<20), "MiB-peak-0.10.0")
		})
	}
}

// addRun runs a program with its own settings of the garbage collector, and adds its cost to a total.
func addRun(b *testing.B, total *perf.Cost, path string, words []string) {
	b.Helper()
	_, cost := run(b, append([]string{path}, words...), "GOGC=", "GOMEMLIMIT=")
	total.Wall += cost.Wall
	total.CPU += cost.CPU
	total.Peak = max(total.Peak, cost.Peak)
}

func newLargeBakery(b *testing.B, todos int) fixture.Bakery {
	b.Helper()
	var rows strings.Builder
	for i := range todos {
		fmt.Fprintf(&rows, "- [ ] [P1] Bake batch %d of the rye loaves\n", i)
		fmt.Fprintf(&rows, "  <!-- loopx:todo todo_id=todo_batch_%d status=open task_class=advancement_task -->\n", i)
	}
	return fixture.NewBakery(b, "---\nhandoff_mode: hard_lease\n---\n\n## Agent Todo\n\n"+rows.String())
}
