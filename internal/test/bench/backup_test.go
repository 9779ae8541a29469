package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
)

// backupCosts exports, verifies and restores a Goal with a number of commits and of run files.
func backupCosts(b *testing.B, commits, files int) map[string]perf.Cost {
	b.Helper()
	g, path, dir := newGoal(b, load{format: "v1", rows: commits, todos: 2, text: 100}), program(b, released), b.TempDir()
	runs, file := filepath.Join(g.runtime, "goals", fixture.HistoryGoal, "runs"), filepath.Join(dir, "backup.tar.gz")
	require.NoError(b, os.MkdirAll(runs, 0o700))
	for i := range files {
		require.NoError(b, os.WriteFile(filepath.Join(runs, fmt.Sprintf("run-%07d.md", i)), []byte(strings.Repeat(fmt.Sprintln("step", i), 100)), 0o600))
	}
	costs := map[string]perf.Cost{}
	costs["export"] = g.previewAndExecuteCost(b, path, "--registry", filepath.Join(g.runtime, "..", "project", ".loopx", "registry.json"), "export", "--to", "backup:"+file)
	_, costs["verify"] = run(b, g.commandArgs(path, "verify", file), "PATH=")
	costs["restore"] = goalAt(dir).previewAndExecuteCost(b, path, "--registry", filepath.Join(dir, ".loopx", "registry.json"), "restore", file)
	return costs
}

// BenchmarkBackupGrowth compares a Goal with one that has ten times the files, and with one that has ten
// times the commits. The targets are at most 12 times the time, and the same memory for the longer history.
func BenchmarkBackupGrowth(b *testing.B) {
	b.Run("files", func(b *testing.B) {
		for b.Loop() {
			small, large := backupCosts(b, 10, 3000), backupCosts(b, 10, 30_000)
			for command, cost := range large {
				b.ReportMetric(float64(cost.Wall)/float64(small[command].Wall), command+"-x-time")
				b.ReportMetric(float64(cost.CPU)/float64(small[command].CPU), command+"-x-cpu")
				b.ReportMetric(float64(cost.Peak)/(1<<20), command+"-MiB-peak")
			}
		}
	})
	b.Run("commits", func(b *testing.B) {
		for b.Loop() {
			small, large := backupCosts(b, 10_000, 0), backupCosts(b, 100_000, 0)
			for command, cost := range large {
				b.ReportMetric(float64(cost.Peak)/float64(small[command].Peak), command+"-x-memory")
				b.ReportMetric(float64(cost.Peak)/(1<<20), command+"-MiB-peak")
			}
		}
	})
}
