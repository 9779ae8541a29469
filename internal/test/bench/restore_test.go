package bench

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
)

// BenchmarkRestore compares a restore with a cutover of the same history to SQLite, each with its
// preview. The target is 1.5. The peak memory shows whether it grows with the history.
func BenchmarkRestore(b *testing.B) {
	for _, l := range []load{kib64("v1", 500), kib64("v1", 5000), {format: "v1", rows: 10_000, todos: 2, text: 100}, {format: "v1", rows: 100_000, todos: 2, text: 100}} {
		b.Run(fmt.Sprintf("%d-commits-%d-todos", l.rows, l.todos), func(b *testing.B) {
			g, path, file := newGoal(b, l), program(b, released), filepath.Join(b.TempDir(), "backup.tar.gz")
			run(b, g.commandArgs(path, "--registry", filepath.Join(g.runtime, "..", "project", ".loopx", "registry.json"), "export", "--to", "backup:"+file, "--yes"), "PATH=")
			var cutover, restore perf.Cost
			for b.Loop() {
				moved := g.copyGoal(b).previewAndExecuteCost(b, path, l.cutover()...)
				cutover.Wall, cutover.CPU = cutover.Wall+moved.Wall, cutover.CPU+moved.CPU
				dir := b.TempDir()
				cost := goalAt(dir).previewAndExecuteCost(b, path, "--registry", filepath.Join(dir, ".loopx", "registry.json"), "restore", file)
				restore.Wall, restore.CPU, restore.Peak = restore.Wall+cost.Wall, restore.CPU+cost.CPU, max(restore.Peak, cost.Peak)
			}
			b.ReportMetric(float64(restore.Wall)/float64(cutover.Wall), "x-cutover")
			b.ReportMetric(float64(restore.CPU)/float64(cutover.CPU), "cpu-x-cutover")
			b.ReportMetric(float64(restore.Peak)/(1<<20), "MiB-peak")
		})
	}
}
