package bench

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
)

// BenchmarkOldArchive migrates and rolls back 2,000 Todos that LoopX 0.5 has archived one by one, whose roles only
// their ids show. The yardstick has the same rows with a task class. The target is 1.5.
func BenchmarkOldArchive(b *testing.B) {
	roundTrip := func(metadata string) func() error {
		var rows strings.Builder
		for i := range 2000 {
			text := fmt.Sprint("[P1] Bake batch ", i)
			id := sha1.Sum([]byte("agent|Agent Todo|2|" + text))
			fmt.Fprintf(&rows, "- [x] %s\n  <!-- loopx:todo todo_id=todo_%x status=done%s -->\n", text, id[:6], metadata)
		}
		goal := fixture.NewBakery(b, fixture.BakeryState+"\n## Completed Work Archive\n\n"+rows.String())
		return func() error { return migrateAndRollBack(b.Context(), goal.Registry) }
	}
	var ratio perf.Ratio
	for b.Loop() {
		ratio.Yardstick(b, roundTrip(" task_class=advancement_task"))
		ratio.Work(b, roundTrip(""))
	}
	ratio.Report(b, "classed")
}
