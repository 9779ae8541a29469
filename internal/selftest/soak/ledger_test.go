package soak_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

var noon = time.Date(2026, 9, 1, 12, 0, 0, 0, time.UTC)

// writeSoak writes a soak whose ledger has these entries, each with the digest of the one before.
func writeSoak(t *testing.T, p soak.Plan, entries ...soak.Entry) string {
	t.Helper()
	dir := t.TempDir()
	p.Run, p.Kind, p.Started = "test", authority.KindSQLite, noon
	if err := soak.Begin(dir, p); err != nil {
		t.Fatal(err)
	}
	var text []byte
	previous := ""
	for _, e := range entries {
		e.Previous = previous
		line, err := json.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		sum := sha256.Sum256(line)
		previous = hex.EncodeToString(sum[:])
		text = append(append(text, line...), '\n')
	}
	if err := os.WriteFile(filepath.Join(dir, soak.LedgerName), text, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func readReport(t *testing.T, dir string) soak.Report {
	t.Helper()
	report, err := soak.Look(t.Context(), dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// Only the time in which a process ran and the machine was awake counts. All else is named.
func TestElapsedTime(t *testing.T) {
	at := func(process, wall, ran, suspended int) soak.Entry {
		return soak.Entry{Kind: soak.Beat, Process: process, At: noon.Add(time.Duration(wall) * time.Second), Ran: int64(ran) * 1000, Suspended: int64(suspended) * 1000}
	}
	report := readReport(t, writeSoak(t, soak.Plan{Days: 10, Accelerate: 1},
		at(1, 0, 0, 0),
		at(1, 60, 60, 0),
		at(1, 600, 120, 480),   // 480 of these 540 seconds the machine was suspended
		at(1, -2940, 180, 480), // the clock was set back by an hour
		at(1, 1000, 520, 480),  // and forward again
		at(2, 8200, 0, 0),      // two hours later
		at(2, 8201, 1, 0),      // less than two seconds are no gap
	))
	if report.Elapsed != 521 {
		t.Errorf("elapsed: %f s", report.Elapsed)
	}
	second := func(n int) time.Time { return noon.Add(time.Duration(n) * time.Second) }
	want := []soak.Gap{
		{Kind: soak.WasSuspended, From: second(60), To: second(600), Length: 480},
		{Kind: soak.ClockSet, From: second(600), To: second(-2940), Length: -3600},
		{Kind: soak.ClockSet, From: second(-2940), To: second(1000), Length: 3600},
		{Kind: soak.WasStopped, From: second(1000), To: second(8200), Length: 7200},
	}
	if !reflect.DeepEqual(report.Gaps, want) {
		t.Errorf("gaps:\n%+v\nwant\n%+v", report.Gaps, want)
	}
}

// A soak passes after ten days in which everything passed, and not before.
func TestVerdictOfEachLedger(t *testing.T) {
	for name, c := range map[string]struct {
		days, accelerate int
		hours            int
		outcome          soak.Outcome // of "suspend", which happens once
		finished         bool
		want             soak.Verdict
	}{
		"ten days":                {10, 1, 240, soak.Passed, true, soak.SoakPassed},
		"an event is missing":     {10, 1, 240, soak.Missing, true, soak.SoakIncomplete},
		"an event failed":         {10, 1, 240, soak.Failed, true, soak.SoakFailed},
		"an hour is missing":      {10, 1, 239, soak.Passed, true, soak.SoakUnfinished},
		"it goes on":              {11, 1, 240, soak.Passed, false, soak.SoakUnfinished},
		"failed before its end":   {30, 1, 240, soak.Failed, false, soak.SoakFailed},
		"the clock ran faster":    {10, 2, 240, soak.Passed, true, soak.SoakAccelerated},
		"faster, and one missing": {10, 2, 240, soak.Missing, true, soak.SoakAccelerated},
	} {
		t.Run(name, func(t *testing.T) {
			entries := []soak.Entry{{Kind: soak.Began, Process: 1, At: noon}}
			ran := time.Duration(c.hours) * time.Hour
			end := soak.Entry{Process: 1, At: noon.Add(ran), Ran: ran.Milliseconds()}
			for _, o := range soak.Schedule(10) {
				e := end
				e.Kind, e.Event, e.Day, e.Outcome = soak.Happened, o.Name, o.Day, soak.Passed
				if o.Name == "suspend" {
					e.Outcome = c.outcome
				}
				if o.Name == "reopen" && o.Day == 5 {
					e.Outcome = soak.Missing // it passed on other days
				}
				entries = append(entries, e)
			}
			if end.Kind = soak.Finished; c.finished {
				entries = append(entries, end)
			}
			if got := readReport(t, writeSoak(t, soak.Plan{Days: c.days, Accelerate: c.accelerate}, entries...)); got.Verdict != c.want {
				t.Errorf("%s", got.Verdict)
			}
		})
	}
}

// The few lines of Python in docs/soak.md get the same digest.
func TestLedgerIsCheckedWithoutThisProgram(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip(err)
	}
	page, err := os.ReadFile(filepath.Join(fixture.Root(t), "docs", "soak.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(page), "```python\n")
	script, _, _ = strings.Cut(script, "```")
	check := exec.Command(python, "-c", script)
	check.Dir = writeSoak(t, soak.Plan{Days: 10, Accelerate: 1}, soak.Entry{Kind: soak.Began, Process: 1, At: noon}, soak.Entry{Kind: soak.Beat, Process: 1, At: noon})
	out, err := check.CombinedOutput()
	if want := readReport(t, check.Dir).Ledger + "\n"; err != nil || string(out) != want {
		t.Errorf("%v: it prints %q, want %q", err, out, want)
	}
}

// A line that was changed or removed is noticed. One that a crash cut off was never written.
func TestDamagedLedger(t *testing.T) {
	entries := []soak.Entry{{Kind: soak.Began, Process: 1, At: noon}, {Kind: soak.Acknowledged, Process: 1, At: noon, Operation: "a"}, {Kind: soak.Beat, Process: 1, At: noon}}
	change := func(change func(text []byte) []byte) string {
		dir := writeSoak(t, soak.Plan{Days: 10, Accelerate: 1}, entries...)
		path := filepath.Join(dir, soak.LedgerName)
		text, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, change(text), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		return dir
	}
	if got := readReport(t, change(func(text []byte) []byte { return text[:len(text)-9] })); got.Answers[soak.Acknowledged] != 1 || got.Answers[soak.Beat] != 0 {
		t.Errorf("%+v", got.Answers)
	}
	for name, damage := range map[string]func(text []byte) []byte{
		"changed": func(text []byte) []byte { text[len(text)/2]++; return text },
		"removed": func(text []byte) []byte { return text[1+len(text)/3:] },
	} {
		if _, err := soak.Look(t.Context(), change(damage), nil); failure.AsRefusal(err).Reason != "soak_ledger_damaged" {
			t.Errorf("%s: %v", name, err)
		}
	}
}
