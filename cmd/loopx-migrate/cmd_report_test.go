package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// A Goal without a store has evidence too: behind the fence and after an abort. The texts
// of its files are looked for, and so those without its files have none.
func TestReportOfLegacyFiles_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		reason string
		exit   int
		code   string
	}{
		"clean":           {"upgraded", 0, "done"},
		"a Todo's text":   {"we had to Implement the parser first", 3, "evidence_private"},
		"a lease's value": {"run one of alice was the last", 3, "evidence_private"},
	} {
		t.Run(name, func(t *testing.T) {
			g, state := e2e.LegacyGoal(t)
			lease := filepath.Join(filepath.Dir(state), "..", "..", "..", "..", "runtime", "goals", "demo-small", "task-leases", "todo_fce99541009e.json")
			text, err := os.ReadFile(lease)
			if err != nil {
				t.Fatal(err)
			}
			e2e.WriteFile(t, lease, bytes.Replace(text, []byte("small-run-1"), []byte("run one of alice"), 1))
			e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "freeze", "--to", "sqlite:", "--writers-stopped", "--accept", "loopx_0_5_1_seen:demo-small", "--owner", "ops", "--reason", c.reason)...)
			report := func() {
				t.Helper()
				dir := filepath.Join(t.TempDir(), "bundle")
				if got := e2e.RunJSON(t, c.exit, e2e.WithArgs(g, "report", "--to", dir)...); got.ReasonCode != c.code {
					t.Errorf("report: %q, want %q", got.ReasonCode, c.code)
				}
				if c.exit == 0 {
					e2e.RunJSON(t, 0, "evidence", "verify", dir)
				} else if _, err := os.Stat(dir); err == nil {
					t.Error("something was written")
				}
			}
			report()
			e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "abort")...)
			report()
			if err := os.WriteFile(state, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if got := e2e.RunJSON(t, 3, e2e.WithArgs(g, "report", "--to", filepath.Join(t.TempDir(), "bundle"))...); got.ReasonCode != "privacy_scan_incomplete" {
				t.Errorf("without its files: %q", got.ReasonCode)
			}
		})
	}
}

// A state file that cannot be read behind the fence is no proof either.
func TestReportOfUnreadableFiles(t *testing.T) {
	t.Parallel()
	g, state := e2e.LegacyGoal(t)
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "freeze", "--to", "sqlite:", "--writers-stopped", "--accept", "loopx_0_5_1_seen:demo-small", "--owner", "ops", "--reason", "upgraded")...)
	if err := errors.Join(os.Remove(state), os.Mkdir(state, 0o700)); err != nil {
		t.Fatal(err)
	}
	if got := e2e.RunJSON(t, 7, e2e.WithArgs(g, "report", "--to", filepath.Join(t.TempDir(), "bundle"))...); got.ReasonCode != "privacy_scan_incomplete" {
		t.Errorf("report: %q", got.ReasonCode)
	}
}

// A bundle says what a look at the Goal shows, too: the record does not know of a write on a retired store.
func TestReportLooksAtTheRetiredStore_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v1")
	g := []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=" + fixture.HistoryGoal}
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "cutover", "--to", "sqlite:")...)
	for _, want := range []string{"", "no longer verifies"} { // in this order
		if want != "" {
			retired, err := filepath.Glob(filepath.Join(dir, "runtime", "authority-transition", "loopx-migrate", "*", "retired", "*", "*.json"))
			if err != nil || len(retired) != 1 {
				t.Fatalf("%v, %q", err, retired)
			}
			e2e.WriteFile(t, retired[0], []byte("{}"))
		}
		bundle := filepath.Join(t.TempDir(), "bundle")
		e2e.RunJSON(t, 0, e2e.WithArgs(g, "report", "--to", bundle)...)
		e2e.RunJSON(t, 0, "evidence", "verify", bundle)
		text, err := os.ReadFile(filepath.Join(bundle, "observed.json"))
		if err != nil {
			t.Fatal(err)
		}
		var seen evidence.Observed
		if err := json.Unmarshal(text, &seen); err != nil || seen.Authority != "sqlite" || len(seen.Trips) != min(1, len(want)) {
			t.Fatalf("want %q: %v, %s", want, err, text)
		}
		page, err := os.ReadFile(filepath.Join(bundle, evidence.FilePage))
		if err != nil {
			t.Fatal(err)
		}
		if quiet := strings.Contains(string(page), "Nobody had written to the retired store"); quiet != (want == "") || !strings.Contains(string(page), want) {
			t.Errorf("want %q: the page says that nobody wrote: %v", want, quiet)
		}
	}
}

func TestReportNamesItsFolderAndThePageInIt(t *testing.T) {
	t.Parallel()
	goal := e2e.NewManyGoals(t, 1)
	goal.RunCLI(e2e.MigrateAll + " --yes").OK(t)

	goal.In(t.TempDir()).RunCLI("report --to report.html").OK(t).
		WantMatch(t, `evidence verify report.html `, `Page +report.html.report.html\n`)
}
