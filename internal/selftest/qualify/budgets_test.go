package qualify

import (
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

// A budget holds at its limit and not above it. What was measured behind a shorter history is missing.
func TestBudgetsAreJudgedAlone(t *testing.T) {
	outcomes := func(transactions int, headMillis int64) map[string]Outcome {
		l := &Ledger{Parts: []Part{
			{Name: "64KiB", Transactions: transactions, Values: map[string]float64{"written_x": 15.1},
				Latencies: []evidence.Latency{{Operation: "head", P95Micros: headMillis * 1000}, {Operation: "commit", P95Micros: 40_000}}},
			{Name: "64KiB-100000", Transactions: 100_000,
				Latencies: []evidence.Latency{{Operation: "head", P95Micros: 100_000}, {Operation: "commit", P95Micros: 80_001}}},
		}}
		l.Judge()
		found := map[string]Outcome{"": l.Result}
		for _, b := range l.Budgets {
			found[b.Name] = b.Outcome
		}
		return found
	}
	for _, c := range []struct {
		transactions int
		head         int64
		want         map[string]Outcome
	}{
		{10_000, 50, map[string]Outcome{"head": Passed, "growth_head": Passed, "growth_commit": Failed, "written": Failed, "scan": Missing, "": Failed}},
		{10_000, 51, map[string]Outcome{"head": Failed, "growth_head": Passed, "commit": Passed, "": Failed}},
		{9_999, 51, map[string]Outcome{"head": Missing, "growth_head": Missing, "written": Missing, "": Missing}},
	} {
		got := outcomes(c.transactions, c.head)
		for name, want := range c.want {
			if got[name] != want {
				t.Errorf("%d transactions, head %d ms: budget %q is %s, want %s", c.transactions, c.head, name, got[name], want)
			}
		}
	}
}

// Of the durations 1 to 200 ms, 95 of 100 are up to 190 ms.
func TestPercentiles(t *testing.T) {
	var s stopwatch
	for i := range 200 {
		s.add("x", time.Duration(200-i)*time.Millisecond)
	}
	want := evidence.Latency{Arm: "p", Operation: "x", Count: 200, P50Micros: 100_000, P95Micros: 190_000, P99Micros: 198_000, MaxMicros: 200_000}
	if got := s.latencies("p"); len(got) != 1 || got[0] != want {
		t.Errorf("%+v", got)
	}
}
