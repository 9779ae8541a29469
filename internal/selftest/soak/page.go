package soak

import (
	"fmt"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/evidence/page"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// WritePage writes the report as an HTML page. It does nothing if path is empty.
func (r Report) WritePage(path string) error {
	if path == "" {
		return nil
	}
	text, err := r.buildPage().Render()
	if err != nil {
		return err
	}
	return atomicfile.Replace(path, 0o644, text)
}

func (r Report) buildPage() page.Sheet {
	s := page.Sheet{Title: "Soak of " + r.Store.Called(), Badge: string(r.Verdict), Good: r.Verdict == SoakPassed, Bad: r.Verdict == SoakFailed,
		Summary: fmt.Sprintf("It ran for %s. %d operations were acknowledged.", formatDuration(r.Elapsed), r.Operations),
		About:   fmt.Sprintf("From %s to %s UTC. Processes: %d.", r.Started.UTC().Format(time.DateTime), r.Latest.UTC().Format(time.DateTime), r.Processes),
		Tones:   map[string]string{string(Passed): "yes", string(Failed): "no", string(Missing): "so"},
		Tables:  []page.SheetTable{r.eventTotalsTable(), r.dailyEventsTable()},
		Footer:  "The last line of the ledger has the SHA-256 " + r.Ledger + "."}
	if r.Accelerate > 1 {
		s.Summary += fmt.Sprintf(" Its clock ran %d times as fast, so the days are simulated.", r.Accelerate)
	}
	if c := r.Check; c != nil {
		s.About += fmt.Sprintf(" The store was read again: %d of %d acknowledged operations are there once, in %d transactions.", c.Found, r.Operations, c.Transactions)
	}
	if len(r.Gaps) > 0 {
		s.Tables = append(s.Tables, r.gapsTable())
	}
	return s
}

func (r Report) eventTotalsTable() page.SheetTable {
	t := page.SheetTable{Title: "Events", Caption: "How often each happened.", Head: []string{"event", "what happens", "passed", "failed", "missing"}}
	for _, e := range Events() {
		row := []string{e.Name, e.Text}
		for _, outcome := range []Outcome{Passed, Failed, Missing} {
			row = append(row, strconv.Itoa(r.Count(e.Name, outcome)))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func (r Report) dailyEventsTable() page.SheetTable {
	t := page.SheetTable{Title: "Day by day", Caption: "After each event the whole store was checked.", Head: []string{"event", "day", "outcome", "finished (UTC)", "what was seen"}}
	for _, e := range r.Events {
		t.Rows = append(t.Rows, []string{e.Event, strconv.Itoa(e.Day), string(e.Outcome), e.At.UTC().Format(time.DateTime), e.Detail})
	}
	return t
}

func (r Report) gapsTable() page.SheetTable {
	t := page.SheetTable{Title: "Gaps", Caption: "Time that does not count, and clocks that were set.", Head: []string{"what", "from (UTC)", "to (UTC)", "seconds"}}
	for _, g := range r.Gaps {
		t.Rows = append(t.Rows, []string{string(g.Kind), g.From.UTC().Format(time.DateTime), g.To.UTC().Format(time.DateTime), strconv.FormatFloat(g.Length, 'f', 0, 64)})
	}
	return t
}

// formatDuration formats a number of seconds, in days if it is two days or more.
func formatDuration(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	if d < 2*day {
		return d.Round(time.Second).String()
	}
	return fmt.Sprintf("%.1f days", d.Hours()/24)
}
