package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// SoakSign returns the progress line of a soak test.
func SoakSign(p soak.Plan, a *soak.Account) screen.Sign {
	day := min(int(a.Elapsed()/(24*time.Hour))+1, p.Days)
	return screen.Sign{Act: fmt.Sprintf("soak, day %d of %d", day, p.Days), Rows: "operations", Done: uint64(a.Acknowledged())}
}

// Soak shows the state of a soak test, and the results of its scheduled events.
func Soak(r soak.Report) []screen.Table {
	state, heartbeat := "ended", ""
	if r.Running {
		state = "running"
	} else if r.Stopped() {
		state = "not running"
	}
	if !r.Finished {
		heartbeat = r.Latest.UTC().Format(human.TimeLayout)
	}
	elapsed := fmt.Sprintf("%s since %s", formatSeconds(r.Elapsed), r.Started.UTC().Format(human.TimeLayout))
	if r.Accelerate > 1 {
		elapsed += fmt.Sprintf("; accelerated %d times, so the days are simulated", r.Accelerate)
	}
	operations := fmt.Sprintf("%d acknowledged, %d refused, %d unanswered",
		r.Operations, r.Answers[soak.Refused], r.Answers[soak.Unanswered])
	title := fmt.Sprintf("Soak on %s, day %d of %d, %s: %s", r.Store.Called(), r.Day, r.Days, state, r.Verdict)
	t := screen.Pairs(title, "Time", elapsed, "Heartbeat", heartbeat,
		"Not counted", summarizeSoakGaps(r, soak.WasStopped, soak.WasSuspended),
		"Wall clock", summarizeSoakGaps(r, soak.ClockSet), "Operations", operations, "Ledger", r.Ledger)
	if c := r.Check; c != nil {
		found := fmt.Sprintf("%d commits, %d acknowledged operations found exactly once", c.Transactions, c.Found)
		t.Mark(c.Err() != nil, "Store", found)
	}
	t.Rows = append(t.Rows, summarizeSoakEvents(r).Rows...)
	return []screen.Table{t}
}

// summarizeSoakEvents counts the events that passed, and lists those that did not. A repeated problem is listed once.
func summarizeSoakEvents(r soak.Report) screen.Table {
	var passed, notRun []string
	for _, e := range soak.Events() {
		if n := r.Count(e.Name, soak.Passed); n > 0 {
			passed = append(passed, fmt.Sprintf("%d %s", n, e.Name))
		} else if r.Count(e.Name, soak.Failed)+r.Count(e.Name, soak.Missing) == 0 {
			notRun = append(notRun, e.Name)
		}
	}
	t := screen.Pairs("", "Passed", strings.Join(passed, ", "), "Not run", strings.Join(notRun, ", "))
	if len(r.Next) > 0 {
		c := slices.MinFunc(r.Next, func(a, b soak.Coming) int { return cmp.Compare(a.In, b.In) })
		t.Add("Next", fmt.Sprintf("%s on day %d, in %s", c.Event, c.Day, formatSeconds(c.In)))
	}
	listed := map[string]bool{}
	for _, e := range r.Events {
		if e.Outcome != soak.Passed && !listed[e.Event+e.Detail] {
			listed[e.Event+e.Detail] = true
			text := fmt.Sprintf("%s on day %d: %s", e.Event, e.Day, e.Detail)
			t.Mark(e.Outcome == soak.Failed, human.Label(string(e.Outcome)), text)
		}
	}
	return t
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
	return human.Span(time.Duration(seconds * float64(time.Second)))
}
