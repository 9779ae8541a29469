package qualify

import "github.com/loopx-project/loopx-migrate/internal/evidence"

// Outcome says whether a budget was met.
type Outcome string

// The outcomes, from best to worst.
const (
	Passed  Outcome = "passed"
	Missing Outcome = "missing" // not measured, or measured on a shorter history than the budget requires
	Failed  Outcome = "failed"
)

// Budget is a performance limit, with the measured value and the outcome.
type Budget struct {
	Name     string  `json:"name"`
	About    string  `json:"about"`
	Limit    float64 `json:"limit"`
	Unit     string  `json:"unit"` // ms, or x for a ratio
	Measured float64 `json:"measured,omitzero"`
	Outcome  Outcome `json:"outcome"`
}

// budgets are the limits for a Goal whose state is 64 KiB. Each is evaluated independently.
var budgets = []struct {
	name, about string
	limit       float64
	unit        string
	measured    func(*Ledger) (float64, bool)
}{
	{"head", "read the head, p95", 50, "ms", p95Metric(partBase, opHead)},
	{"receipt", "read a receipt, p95", 50, "ms", p95Metric(partBase, opReceipt)},
	{"commit", "durable commit, p95", 100, "ms", p95Metric(partBase, opCommit)},
	{"scan", "read 100 transactions, p95", 250, "ms", p95Metric(partBase, opScan)},
	{"command", "what the store adds to one LoopX command, p95", 200, "ms", p95Metric(partBase, opCommand)},
	{"open", "open the store and read the head, longest", 2000, "ms", maxLatencyMetric(partBase, opOpen)},
	{"recovery", "from a killed writer to the next commit, longest", 30_000, "ms", maxLatencyMetric(partKill, opRecovery)},
	{"growth_head", "head, 100,000 transactions against 10,000", 2, "x", growthMetric(opHead)},
	{"growth_receipt", "receipt, 100,000 against 10,000", 2, "x", growthMetric(opReceipt)},
	{"growth_commit", "commit, 100,000 against 10,000", 2, "x", growthMetric(opCommit)},
	{"growth_scan", "scan, 100,000 against 10,000", 2, "x", growthMetric(opScan)},
	{"written", "bytes written for each byte committed", 15, "x", valueMetric(partBase, valueWritten)},
	{"memory", "memory at the end of the work against its first fifth", 1.25, "x", valueMetric(partAgents, valueMemory)},
}

func p95Metric(part, operation string) func(*Ledger) (float64, bool) {
	return latencyMetric(part, operation, func(l evidence.Latency) int64 { return l.P95Micros })
}

func maxLatencyMetric(part, operation string) func(*Ledger) (float64, bool) {
	return latencyMetric(part, operation, func(l evidence.Latency) int64 { return l.MaxMicros })
}

// latencyMetric returns a function that reads an operation's latency from a ledger, in milliseconds. That function
// reports false unless the part was measured on its full history.
func latencyMetric(part, operation string, of func(evidence.Latency) int64) func(*Ledger) (float64, bool) {
	return func(l *Ledger) (float64, bool) {
		p, there := l.fullLengthPart(part)
		if !there {
			return 0, false
		}
		found, there := p.findLatency(operation)
		return float64(of(found)) / 1000, there
	}
}

// growthMetric returns a function that divides an operation's p95 latency on the long history by that on the base
// history.
func growthMetric(operation string) func(*Ledger) (float64, bool) {
	return func(l *Ledger) (float64, bool) {
		short, measured := p95Metric(partBase, operation)(l)
		long, also := p95Metric(partLong, operation)(l)
		if !measured || !also || short == 0 {
			return 0, false
		}
		return long / short, true
	}
}

func valueMetric(part, name string) func(*Ledger) (float64, bool) {
	return func(l *Ledger) (float64, bool) {
		p, there := l.fullLengthPart(part)
		v, measured := p.Values[name]
		return v, there && measured
	}
}

// fullLengthPart returns a part's results, and reports whether it was measured on a history of its specified
// length.
func (l *Ledger) fullLengthPart(name string) (Part, bool) {
	p, there := l.findPart(name)
	return p, there && p.Transactions >= findPartSpec(name).transactions
}

// Judge compares the measurements with the budgets, and sets Budgets and Result.
func (l *Ledger) Judge() {
	l.Budgets, l.Result = nil, Passed
	for _, b := range budgets {
		found := Budget{Name: b.name, About: b.about, Limit: b.limit, Unit: b.unit, Outcome: Missing}
		measured, there := b.measured(l)
		switch {
		case there && measured <= b.limit:
			found.Measured, found.Outcome = measured, Passed
		case there:
			found.Measured, found.Outcome = measured, Failed
		}
		l.Budgets = append(l.Budgets, found)
		if found.Outcome == Failed || l.Result == Passed {
			l.Result = found.Outcome
		}
	}
}
