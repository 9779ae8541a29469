package bench

import (
	"context"
	"testing"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
)

// BenchmarkLeases: a migration and a rollback with 3,000 lease files against 300. The target is 12.
func BenchmarkLeases(b *testing.B) {
	for _, kind := range []struct{ name, status, scope string }{
		{"released", "released", "batches/%d/**"},
		{"expired", "active", "batches/%d/**"},
	} {
		b.Run(kind.name, func(b *testing.B) {
			roundTrip := func(leases int) func() error {
				goal := fixture.NewBakery(b, fixture.BakeryState)
				goal.AddLeases(b, leases, kind.status, kind.scope)
				return func() error { return migrateAndRollBack(b.Context(), goal.Registry) }
			}
			var ratio perf.Ratio
			for b.Loop() {
				ratio.Yardstick(b, roundTrip(300))
				ratio.Work(b, roundTrip(3000))
			}
			ratio.Report(b, "tenth")
		})
	}
}

func migrateAndRollBack(ctx context.Context, registry string) error {
	goal, err := migrate.Open(migrate.Options{Registry: registry, LoopX: "none"})
	if err != nil {
		return err
	}
	for _, r := range []migrate.Request{
		{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, WritersStopped: true, MaxStall: time.Hour},
		{Command: migrate.Rollback},
	} {
		plan, err := goal.Preview(ctx, r)
		if refusal := failure.AsRefusal(err); err != nil && len(refusal.Holds) > 0 {
			for _, a := range hold.Acceptances(refusal.Holds) {
				r.Accept = append(r.Accept, migrate.Acceptance{Hold: a.Hold, Record: a.Record, Reason: "benchmark"})
			}
			plan, err = goal.Preview(ctx, r)
		}
		if err != nil {
			return err
		}
		if _, err := goal.Execute(ctx, plan); err != nil {
			return err
		}
	}
	return nil
}
