package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// canaryReport runs a canary that must end well and returns what the judge found.
func canaryReport(t *testing.T, kind string, args ...string) canary.Report {
	t.Helper()
	got := e2e.Run(t, append([]string{"--output=json"}, args...)...)
	var said struct {
		Facts struct{ Arms map[string]canary.Report }
	}
	if err := json.Unmarshal([]byte(got.Stdout), &said); err != nil || got.Exit != 0 {
		t.Fatalf("exit %d, %v\n%s%s", got.Exit, err, got.Stdout, got.Stderr)
	}
	report := said.Facts.Arms[kind]
	if report.Verdict != canary.Proved || report.Agents != 2 || report.Todos == 0 || report.Effects != canary.Steps*report.Todos {
		t.Errorf("%+v", report)
	}
	for _, private := range []string{"/tmp", "password", os.TempDir(), "sing"} {
		if strings.Contains(got.Stdout+got.Stderr, private) {
			t.Errorf("%q was printed:\n%s%s", private, got.Stdout, got.Stderr)
		}
	}
	return report
}

// TestCanaryWantsItsMark_Slow: without a mark that names the Goal nothing is opened and not one
// byte changes; with it two processes work on the Goal's file journal.
func TestCanaryWantsItsMark_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v1")
	root := filepath.Join(dir, "runtime")
	line := []string{"--runtime-root=" + root, "--goal-id=harbour-crane", "canary", "--todos=2"}
	for _, mark := range []string{"", "another-goal\n", "harbour-crane", "harbour-crane\nanother\n"} {
		if mark != "" {
			if err := os.WriteFile(filepath.Join(root, canary.MarkName), []byte(mark), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		before := fixture.TreeHash(t, dir)
		if got := e2e.RunJSON(t, 3, line...); got.ReasonCode != "goal_not_disposable" {
			t.Fatalf("mark %q: %s", mark, got.ReasonCode)
		}
		fixture.Unchanged(t, dir, before)
	}
	if err := os.Remove(filepath.Join(root, canary.MarkName)); err != nil {
		t.Fatal(err)
	}
	if err := canary.Mark(root, "harbour-crane"); err != nil {
		t.Fatal(err)
	}
	canaryReport(t, "file", line...)
}

// TestCanaryWhilePostgreSQLGoesDown_Slow: the server is stopped in the middle and started again;
// what was acknowledged stays, and nobody performs an effect without a proof.
func TestCanaryWhilePostgreSQLGoesDown_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	if pgserver.Programs() == "" {
		t.Skip("PostgreSQL tests skipped: no server programs (initdb, postgres) were found")
	}
	if report := canaryReport(t, "postgresql", "canary", "--store=postgres", "--todos=2"); report.Unreachable == 0 {
		t.Errorf("nobody met the outage: %+v", report)
	}
}

func TestCanaryWhoseAgentsDoNothing(t *testing.T) {
	t.Parallel()
	idle, err := exec.LookPath("true")
	if err != nil {
		t.Fatal(err)
	}
	endsWith(t, 4, "canary_violated", func(e *env) { e.executablePath = idle }, "canary", "--store", "file")
}

// No lease runs out, so nothing shows that a lost fence stops an agent.
func TestCanaryWhoseAgentsNeverSleep_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	steady := filepath.Join(t.TempDir(), "steady")
	const steadyScript = "#!/bin/sh\nsed s/sleepy/steady/ | loopx-migrate \"$@\"\n"
	if err := fixture.WriteExecutable(steady, []byte(steadyScript), 0o700); err != nil {
		t.Fatal(err)
	}
	endsWith(t, 4, "canary_insufficient", func(e *env) { e.executablePath = steady }, "canary", "--store", "file", "--todos", "2")
}

func TestCanaryUsesTheConfiguredPasswordAndTheGoalsTenant_Slow(t *testing.T) {
	t.Parallel()
	m := e2e.NewServerUserInPostgreSQL(t)
	require.NoError(t, canary.Mark(m.Root, "harbour-crane"))
	m.Expect("loopx-migrate canary --goal-id harbour-crane --todos 2", 0, "proved")
}

func TestCanarySaysFirstThatItTestsAnotherGoal_Slow(t *testing.T) {
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v1")
	user := e2e.NewEmptyHome(t).In(filepath.Join(dir, "project"))
	const command, first = "canary --store file --todos 2", `\AThe Goal is a temporary one, and none of yours; `

	user.RunCLI(command).OK(t).WantMatch(t, first+"--goal-id tests one")
	require.NoError(t, canary.Mark(filepath.Join(dir, "runtime"), "harbour-crane"))
	user.RunCLI(command).OK(t).WantMatch(t, first+`to test harbour-crane\s+itself,\s+add\s+--goal-id\s+harbour-crane`)
}
