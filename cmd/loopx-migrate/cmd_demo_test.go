package main

import (
	"cmp"
	"regexp"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// TestMain has removed LoopX from PATH.
func TestKeptDemoGoalsStayHealthyThroughThePrintedCommands_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user := clitest.New(t)
	user = user.In(user.Home).With("TMPDIR=" + user.Home)
	_, kept, _ := strings.Cut(user.Sh("loopx-migrate demo --keep"), "The folder stays: ")
	printed := regexp.MustCompile(`(?m)^  (loopx-migrate .*?)( --registry .*)$`).FindAllStringSubmatch(kept, -1)
	steps := []struct{ output, status, warning string }{
		{"Migrated harbour-crane", "LIVE on SQLite", ""},
		{"Todos completed", "LIVE on SQLite", "consumer_behind"},
		{"The state file of harbour-crane is up to date", "LIVE on SQLite", ""},
		{"Rolled harbour-crane back", "LIVE on the journal", ""},
		{"The rehearsal passed", "LIVE on the Markdown files", ""},
		{"Migrated shop", "LIVE on SQLite", ""},
		{"Nothing has to be done", "LIVE on SQLite", ""},
	}
	if len(printed) != len(steps) {
		t.Fatalf("the demo printed %d commands, want %d:\n%s", len(printed), len(steps), kept)
	}
	if got := statusWarnings(t, user, printed[0][2]); got != "" {
		t.Errorf("after the demo, status warns of %s", got)
	}
	user.Expect("loopx-migrate rehearse --arms markdown,journal,sqlite --operations 1"+printed[0][2], 0,
		"The rehearsal passed", "rendered")
	for i, want := range steps {
		command, registry := printed[i][1], printed[i][2]
		user.Expect(command+registry, 0, want.output)
		user.Expect("loopx-migrate status"+registry, 0, want.status)
		if got := statusWarnings(t, user, registry); got != want.warning {
			t.Errorf("after %s, status warns of %q, want %q", command, got, want.warning)
		}
	}
}

// statusWarnings returns the reason codes of a Goal's warnings, or the text of one that has no code.
func statusWarnings(t *testing.T, user clitest.Host, flags string) string {
	t.Helper()
	var status struct {
		Facts struct{ Health health.Health }
	}
	user.Shell("loopx-migrate status --output json"+flags).OK(t).Decode(t, &status)
	var warnings []string
	for _, warning := range status.Facts.Health.Warnings {
		warnings = append(warnings, cmp.Or(warning.Reason, warning.Summary))
	}
	return strings.Join(warnings, ", ")
}
