package bench

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

// measured are the journals that commands are measured on. In format v0 LoopX cannot
// read more text than the longest has.
var measured = []load{kib64("v0", 1000), kib64("v0", 7500)}

// compareWithHashing measures commands, each a process from its start to its end, against
// hashing the journal that they work on.
func compareWithHashing(b *testing.B, g goal, work func() perf.Cost) {
	b.Helper()
	var ratio perf.Ratio
	for b.Loop() {
		ratio.Yardstick(b, func() error { return perf.Hash(g.journal) })
		ratio.Add(work())
	}
	ratio.Report(b, "hash")
}

// BenchmarkInspect: targets 2 for a canonical journal, 4 for one spelled otherwise.
func BenchmarkInspect(b *testing.B) {
	for _, l := range append(measured, kib64("respelled", 1000)) {
		b.Run(l.name, func(b *testing.B) {
			g := newGoal(b, l)
			line := g.commandArgs(program(b, released), "inspect")
			compareWithHashing(b, g, func() perf.Cost {
				_, cost := run(b, line)
				return cost
			})
		})
	}
}

// BenchmarkStatus: what an operator asks first and most often, of a database of 500 MB that is
// written all the time. The target is 50 ms, whatever the size.
func BenchmarkStatus(b *testing.B) {
	l := load{name: "v1-80000x8KiB", format: "v1", rows: 80_000, todos: 2, text: 4000}
	g := newGoal(b, l)
	g.executeCost(b, l.cutover()...)
	ctx, stop := context.WithCancel(b.Context())
	written := make(chan struct{})
	go func() {
		defer close(written)
		g.write(ctx, b)
	}()
	line := g.commandArgs(program(b, released), "status")
	var took []time.Duration
	for b.Loop() {
		begun := time.Now()
		run(b, line)
		took = append(took, time.Since(begun))
	}
	stop()
	<-written
	place, err := authority.NewPlace(g.runtime, fixture.HistoryGoal)
	require.NoError(b, err)
	size, err := os.Stat(place.Database())
	require.NoError(b, err)
	b.ReportMetric(float64(size.Size())/1e6, "MB")
	b.ReportMetric(float64(storetest.Percentile(took, 50).Microseconds())/1000, "ms/p50")
	b.ReportMetric(float64(storetest.Percentile(took, 95).Microseconds())/1000, "ms/p95")
}

// BenchmarkImport: the command, which audits the candidate in full when it is sealed.
func BenchmarkImport(b *testing.B) {
	for _, l := range measured {
		b.Run(l.name, func(b *testing.B) {
			frozen := newGoal(b, l)
			frozen.executeCost(b, "freeze", "--to", "sqlite:")
			var ratio perf.Ratio
			for b.Loop() {
				g := frozen.copyGoal(b)
				ratio.Yardstick(b, func() error { return perf.Hash(g.journal) })
				ratio.Add(g.executeCost(b, "import"))
			}
			ratio.Report(b, "hash")
		})
	}
}

// BenchmarkImportOnly: the same without that audit. The source is proved in full, the
// candidate sealed and durable. The target is 3.5.
func BenchmarkImportOnly(b *testing.B) {
	for _, l := range measured {
		b.Run(l.name, func(b *testing.B) {
			g := newGoal(b, l)
			source, err := filestore.Open(filestore.Options{Dir: filepath.Dir(g.journal), GoalID: fixture.HistoryGoal, Mode: filestore.ReadWrite})
			require.NoError(b, err)
			var ratio perf.Ratio
			for b.Loop() {
				path := filepath.Join(b.TempDir(), "candidate.sqlite")
				ratio.Yardstick(b, func() error { return perf.Hash(g.journal) })
				ratio.Work(b, func() error { return importInto(path, source) })
			}
			ratio.Report(b, "hash")
		})
	}
}

func importInto(path string, source *filestore.Store) error {
	ctx := context.Background()
	candidate, err := sqlitestore.CreateCandidate(ctx, sqlitestore.CandidateOptions{Path: path, GoalID: source.GoalID(),
		Identity: "sqlite:0123456789abcdef0123456789abcdef"})
	if err != nil {
		return err
	}
	_, err = bootstrap.Copy(ctx, source, nil, candidate, nil)
	return errors.Join(err, candidate.Close())
}

// BenchmarkCompare: the targets are 4 by the clock and 8 of processor time.
func BenchmarkCompare(b *testing.B) {
	for _, l := range measured {
		b.Run(l.name, func(b *testing.B) {
			g := newGoal(b, l)
			g.executeCost(b, "freeze", "--to", "sqlite:")
			g.executeCost(b, "import")
			line := g.commandArgs(program(b, released), "compare")
			compareWithHashing(b, g, func() perf.Cost {
				_, cost := run(b, line)
				return cost
			})
		})
	}
}
