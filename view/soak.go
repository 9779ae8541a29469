package view

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/soak"
)

// SoakSign returns the progress line of a soak test.
func SoakSign(p soak.Plan, a *soak.Account) screen.Sign {
	day := min(int(a.Elapsed()/(24*time.Hour))+1, p.Days)
	return screen.Sign{Act: fmt.Sprintf("soak, day %d of %d", day, p.Days), Rows: "operations", Done: uint64(a.Acknowledged())}
}

// Soak shows the state of a soak test, and the results for each kind of scheduled event.
func Soak(r soak.Report) []screen.Table {
	state := "ended"
	if r.Running {
		state = "running"
	} else if r.Stopped() {
		state = "NOT RUNNING"
	}
	elapsed := fmt.Sprintf("%s since %s", formatSeconds(r.Elapsed), r.Started.UTC().Format(screen.TimeLayout))
	if r.Accelerate > 1 {
		elapsed += fmt.Sprintf("; ACCELERATED %d times, so the days are simulated", r.Accelerate)
	}
	about := screen.Pairs("SOAK on "+r.Store.Called(), "state", state, "verdict", string(r.Verdict), "day", fmt.Sprintf("%d of %d", r.Day, r.Days),
		"running time", elapsed, "last heartbeat", r.Latest.UTC().Format(screen.TimeLayout), "not counted", summarizeSoakGaps(r, soak.WasStopped, soak.WasSuspended), "wall clock", summarizeSoakGaps(r, soak.ClockSet),
		"operations", fmt.Sprintf("%d acknowledged, %d refused, %d unanswered", r.Operations, r.Answers[soak.Refused], r.Answers[soak.Unanswered]),
		"ledger", "sha256:"+r.Ledger)
	if c := r.Check; c != nil {
		about.Mark(c.Err() != nil, "store check", fmt.Sprintf("%d transactions, %d acknowledged operations found exactly once", c.Transactions, c.Found))
	}
	events := screen.Table{Title: "EVENTS", Head: []string{"event", "passed", "failed", "missing", "next"}}
	for _, e := range soak.Events() {
		failed := r.Count(e.Name, soak.Failed)
		events.Mark(failed > 0, e.Name, strconv.Itoa(r.Count(e.Name, soak.Passed)), strconv.Itoa(failed), strconv.Itoa(r.Count(e.Name, soak.Missing)), formatSoakEventDueTime(r, e.Name))
	}
	return []screen.Table{about, events, soakProblemsTable(r)}
}

// soakProblemsTable lists the events that failed or are missing. A repeated problem is listed once.
func soakProblemsTable(r soak.Report) screen.Table {
	table := screen.Table{Title: "PROBLEMS"}
	listed := map[string]bool{}
	for _, e := range r.Events {
		if e.Outcome != soak.Passed && !listed[e.Event+e.Detail] {
			listed[e.Event+e.Detail] = true
			table.Mark(e.Outcome == soak.Failed, e.Event, fmt.Sprintf("%s on day %d", e.Outcome, e.Day), e.Detail)
		}
	}
	return table
}

func formatSoakEventDueTime(r soak.Report, event string) string {
	for _, c := range r.Next {
		if c.Event == event {
			return fmt.Sprintf("day %d, in %s", c.Day, formatSeconds(c.In))
		}
	}
	return ""
}

// summarizeSoakGaps sums the gaps in a soak test's running time, separately for each of the given
// kinds.
func summarizeSoakGaps(r soak.Report, kinds ...soak.GapKind) string {
	var all []string
	for _, kind := range kinds {
		var seconds float64
		for _, g := range r.Gaps {
			if g.Kind == kind {
				seconds += max(g.Length, -g.Length)
			}
		}
		if seconds > 0 {
			all = append(all, formatSeconds(seconds)+" "+strings.ReplaceAll(string(kind), "_", " "))
		}
	}
	return strings.Join(all, ", ")
}

func formatSeconds(seconds float64) string {
	return screen.Span(time.Duration(seconds * float64(time.Second)))
}
