package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// withLoopX2 runs a command with a LoopX 2.1.1 that fails everything but --version. It returns the
// screen, the exit status and the commands that LoopX was given.
func withLoopX2(l e2e.ManyGoals, command string, environment ...string) (screen string, exit int, asked string) {
	l.T.Helper()
	program := filepath.Join(l.T.TempDir(), "loopx")
	e2e.WriteFile(l.T, program, []byte("#!/bin/sh\n[ \"$1\" = --version ] && exec echo loopx 2.1.1\necho \"$*\" >>\"$0.log\"; exit 1\n"))
	if err := os.Chmod(program, 0o700); err != nil {
		l.T.Fatal(err)
	}
	got := l.With("LOOPX_MIGRATE_LOOPX=" + program).With(environment...).RunCLI(command)
	log, _ := os.ReadFile(program + ".log") // it is missing if LoopX was not run
	return got.Stdout + got.Stderr, got.Exit, string(log)
}

const cutoverToJournal = "cutover --to file --writers-stopped --handoff-mode soft_claim --yes"

func TestListLeadsToTheGoalsWhoseAgentsAreStopped(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 3)
	l.RunCLI("--goal-id g00 " + cutoverToJournal).OK(t)
	l.Write(0, "soft_claim", "Ship it", "Typed later")
	screen, exit, _ := withLoopX2(l, "")
	for _, want := range []string{"Agents can work on 1 of 3 Goals.", "g01, g02: LoopX 2.1.1 only reads",
		"g00: the Markdown files hold work", " cutover --to sqlite --goal-id g01 "} {
		if exit != 6 || !strings.Contains(screen, want) || strings.Contains(screen, "failed") {
			t.Fatalf("exit %d, and no %q in\n%s", exit, want, screen)
		}
	}
}

func TestListSaysThatAStoreIsMissing(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(cutoverToJournal).OK(t)
	l.RunCLI("project --yes").OK(t)
	for _, dir := range []string{"authority", "authority-transition"} {
		if err := os.RemoveAll(filepath.Join(l.Home, ".loopx", dir)); err != nil {
			t.Fatal(err)
		}
	}
	if screen, exit, _ := withLoopX2(l, ""); exit != 6 || !strings.Contains(screen, "g00: its store is missing") || strings.Contains(screen, "cutover") {
		t.Errorf("exit %d:\n%s", exit, screen)
	}
	l.RunCLI("status").Want(t, 6).
		WantMatch(t, `(?s)IN DOUBT: .*its store is\s+missing.*Mount.*gone for good.*cutover`)
}

func TestOnlyTheStatusOfOneGoalAsksLoopX_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(cutoverToJournal).OK(t)
	for command, want := range map[string]bool{"status": true, "status --no-loopx-check": false, "status --all": false, "goals": false, "": false,
		"status --watch --timeout 1s": false} {
		if screen, _, asked := withLoopX2(l, command); strings.Contains(asked, "--dry-run") != want || !want && asked != "" {
			t.Errorf("%q ran %q:\n%s", command, asked, screen)
		}
	}
	if _, exit, asked := withLoopX2(l, "status", "LOOPX_MIGRATE_FLEET_AGENT=1"); exit != 0 || asked != "" {
		t.Errorf("for the fleet: exit %d after %q", exit, asked)
	}
	if screen, exit, asked := withLoopX2(l, "status --all --check-loopx"); exit != 6 || !strings.Contains(asked, "--dry-run") {
		t.Errorf("--check-loopx: exit %d after %q:\n%s", exit, asked, screen)
	}
}

func TestGoalsFailsForAFrozenGoal(t *testing.T) {
	t.Parallel()
	g := e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	e2e.RunJSON(t, 0, e2e.WithArgs(g, "freeze", "--to", "sqlite", "--yes")...)
	endsWith(t, 6, "goals_not_live", func(*env) {}, g[0], "goals")
}
