package qualify

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/page"
)

// Count returns how many budgets have the given outcome.
func (l *Ledger) Count(o Outcome) int {
	n := 0
	for _, b := range l.Budgets {
		if b.Outcome == o {
			n++
		}
	}
	return n
}

// Sentence says how many budgets passed, failed and are missing.
func (l *Ledger) Sentence() string {
	return fmt.Sprintf("Of %d budgets %d passed, %d failed, and %d are missing.", len(l.Budgets), l.Count(Passed), l.Count(Failed), l.Count(Missing))
}

// Figure formats a limit or a measured value with the budget's unit.
func (b Budget) Figure(value float64) string {
	precision := 2
	if value >= 10 {
		precision = 0
	}
	if b.Unit == "x" {
		return strconv.FormatFloat(value, 'f', min(precision+1, 2), 64) + " times"
	}
	return strconv.FormatFloat(value, 'f', precision, 64) + " " + b.Unit
}

// Found formats the measured value, or returns a dash if there is none.
func (b Budget) Found() string {
	if b.Outcome == Missing {
		return "–"
	}
	return b.Figure(b.Measured)
}

// renderPage renders the ledger as an HTML page.
func (l *Ledger) renderPage() ([]byte, error) {
	p := l.Profile
	s := page.Sheet{Title: "Qualification of " + p.Store, Badge: string(l.Result), Good: l.Result == Passed, Bad: l.Result == Failed,
		Summary: l.Sentence() + " They measure " + Scope + ".",
		About:   fmt.Sprintf("%s on %s, %d CPUs (%s), file system %s", p.Program, p.Platform, p.CPUs, p.Machine, p.FileSystem),
		Tones:   map[string]string{string(Passed): "yes", string(Failed): "no", string(Missing): "so"},
		Footer:  "Measured up to " + l.UpdatedAt.Format(time.DateTime) + " UTC. The numbers are in " + ledgerName + " beside this page."}
	s.Tables = []page.SheetTable{l.budgetTable(), l.latencyTable(), l.valueTable()}
	for _, b := range []struct {
		title string
		parts []string
	}{{"Length of the history", []string{partBase, partLong, "64KiB-300000"}}, {"Size of the projection", []string{"8KiB", partBase, "1MiB"}}} {
		if bars := l.chartLatencies(b.parts); len(bars) > 0 {
			s.Bars = append(s.Bars, page.Bars{Title: b.title, Latencies: bars})
		}
	}
	return s.Render()
}

func (l *Ledger) budgetTable() page.SheetTable {
	t := page.SheetTable{Title: "Budgets", Caption: "For projections of 64 KiB. Each is judged alone.", Head: []string{"budget", "outcome", "limit", "measured"}}
	for _, b := range l.Budgets {
		found := b.Found()
		if likely := l.LikelyCause(b); likely != "" {
			found += " (likely cause: " + likely + ")"
		}
		t.Rows = append(t.Rows, []string{b.About, string(b.Outcome), b.Figure(b.Limit), found})
	}
	return t
}

func (l *Ledger) latencyTable() page.SheetTable {
	t := page.SheetTable{Title: "Latencies", Caption: "In milliseconds. 50, 95 and 99 of 100 operations took no longer.",
		Head: []string{"part", "operation", "count", "50 %", "95 %", "99 %", "longest"}}
	for _, p := range l.Parts {
		for _, o := range p.Latencies {
			t.Rows = append(t.Rows, []string{p.Name, displayName(o.Operation), strconv.FormatUint(o.Count, 10), formatMillis(o.P50Micros), formatMillis(o.P95Micros), formatMillis(o.P99Micros), formatMillis(o.MaxMicros)})
		}
	}
	return t
}

func (l *Ledger) valueTable() page.SheetTable {
	t := page.SheetTable{Title: "Sizes and counts", Caption: "What was measured beside the latencies.", Head: []string{"part", "value", "measured", "about the part"}}
	for _, p := range l.Parts {
		for _, name := range slices.Sorted(maps.Keys(p.Values)) {
			t.Rows = append(t.Rows, []string{p.Name, displayName(name), strconv.FormatFloat(math.Round(p.Values[name]*100)/100, 'f', -1, 64), p.About})
		}
	}
	return t
}

// chartLatencies returns the head, receipt, commit and scan latencies of the named parts, for a bar chart.
func (l *Ledger) chartLatencies(parts []string) (all []evidence.Latency) {
	for _, name := range parts {
		p, _ := l.findPart(name)
		for _, o := range p.Latencies {
			if slices.Contains([]string{opHead, opReceipt, opCommit, opScan}, o.Operation) {
				all = append(all, o)
			}
		}
	}
	return all
}

func formatMillis(micros int64) string { return strconv.FormatFloat(float64(micros)/1000, 'f', 2, 64) }

// displayName replaces the underscores in a name with spaces.
func displayName(name string) string { return strings.ReplaceAll(name, "_", " ") }
