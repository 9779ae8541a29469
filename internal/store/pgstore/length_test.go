package pgstore

import (
	"context"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

// BenchmarkHistoryLength asks a long history and a short one on the same server in turns.
func BenchmarkHistoryLength(b *testing.B) {
	bench := newTestDB(b)
	storetest.HistoryLength(b, smallRows(b, bench, 100_000), smallRows(b, bench, 1_000))
}

// smallRows is a candidate of that many small rows, and the statistics that the server makes of
// it by itself sooner or later.
func smallRows(b *testing.B, bench *testDB, transactions int) *Store {
	b.Helper()
	o := bench.candidate(bench.operator, freshGoal())
	c := createCandidate(b, o)
	load(b, c, storetest.SmallRows(transactions))
	if err := c.Seal(context.Background()); err != nil {
		b.Fatal(err)
	}
	bench.Exec(b, "ANALYZE")
	return bench.store(b, o.GoalID)
}
