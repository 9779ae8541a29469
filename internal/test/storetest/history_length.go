package storetest

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// SmallRows yields the given number of rows, of a few hundred bytes each.
func SmallRows(transactions int) iter.Seq[authority.Row] {
	return func(yield func(authority.Row) bool) {
		for n := 1; n <= transactions; n++ {
			row := authority.Row{Transaction: authority.Transaction{
				Cursor: authority.Cursor(n), OperationID: fmt.Sprint("op-", n),
				Events: []byte(`[{"kind":"step"}]`), Receipts: []byte(`[{"done":true}]`),
				Projection: fmt.Appendf(nil, `{"goal_id":"harbour-crane","n":%d,"text":"%0400d"}`, n, n),
			}}
			if !yield(row) {
				return
			}
		}
	}
}

// HistoryLength benchmarks reads of a long and a short history alternately. Both must consist of SmallRows, and
// the short one needs at least 1,000 rows. The metric xshort/p95 is the ratio of their 95th percentiles, and
// should be at most 1.5.
func HistoryLength(b *testing.B, long, short authority.Reader) {
	ctx := context.Background()
	for name, ask := range map[string]func(authority.Reader, int) error{
		"load": func(r authority.Reader, _ int) error { _, err := r.Load(ctx); return err },
		"receipt": func(r authority.Reader, n int) error {
			_, err := r.Receipt(ctx, fmt.Sprint("op-", 1+n*37%1000))
			return err
		},
		"scan100": func(r authority.Reader, n int) error {
			_, err := r.Scan(ctx, authority.Cursor(n*37%900), 100)
			return err
		},
	} {
		b.Run(name, func(b *testing.B) {
			var took [2][]time.Duration
			for n := 1; b.Loop(); n++ {
				took[0] = append(took[0], timeCall(b, func() error { return ask(long, n) }))
				took[1] = append(took[1], timeCall(b, func() error { return ask(short, n) }))
			}
			b.ReportMetric(float64(Percentile(took[0], 95).Microseconds()), "us-long/p95")
			b.ReportMetric(float64(Percentile(took[0], 95))/float64(Percentile(took[1], 95)), "xshort/p95")
		})
	}
}

func timeCall(b *testing.B, ask func() error) time.Duration {
	b.Helper()
	start := time.Now()
	if err := ask(); err != nil {
		b.Fatal(err)
	}
	return time.Since(start)
}

// Percentile returns the p-th percentile of times.
func Percentile(times []time.Duration, p int) time.Duration {
	sorted := slices.Sorted(slices.Values(times))
	return sorted[(len(sorted)-1)*p/100]
}
