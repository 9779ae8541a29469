package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// withLoopX2 runs a command with a LoopX 2.1.1 that fails everything but --version. It returns the
// screen, the exit status and the commands that LoopX was given.
func (l manyGoals) withLoopX2(command string, environment ...string) (screen string, exit int, asked string) {
	l.T.Helper()
	program := filepath.Join(l.T.TempDir(), "loopx")
	writeFile(l.T, program, []byte("#!/bin/sh\n[ \"$1\" = --version ] && exec echo loopx 2.1.1\necho \"$*\" >>\"$0.log\"; exit 1\n"))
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
	l := newManyGoals(t, 3)
	l.RunCLI("--goal-id g00 " + cutoverToJournal).OK(t)
	l.write(0, "soft_claim", "Ship it", "Typed later")
	screen, exit, _ := l.withLoopX2("")
	for _, want := range []string{"Agents can work on 1 of 3 Goals.", "g01, g02: LoopX 2.1.1 only reads", "g00: the Markdown files hold work", " cutover --to sqlite --confirm\n"} {
		if exit != 6 || !strings.Contains(screen, want) || strings.Contains(screen, "failed") {
			t.Fatalf("exit %d, and no %q in\n%s", exit, want, screen)
		}
	}
}

func TestListSaysThatAStoreIsMissing(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI(cutoverToJournal).OK(t)
	l.RunCLI("project --yes").OK(t)
	for _, dir := range []string{"authority", "authority-transition"} {
		if err := os.RemoveAll(filepath.Join(l.Home, ".loopx", dir)); err != nil {
			t.Fatal(err)
		}
	}
	if screen, exit, _ := l.withLoopX2(""); exit != 6 || !strings.Contains(screen, "g00: its store is missing") || strings.Contains(screen, "cutover") {
		t.Errorf("exit %d:\n%s", exit, screen)
	}
	l.RunCLI("status").Want(t, 6).
		WantMatch(t, `(?s)IN DOUBT: .*its store is\s+missing.*first: mount.*gone for good.*cutover`)
}

func TestOnlyTheStatusOfOneGoalAsksLoopX_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI(cutoverToJournal).OK(t)
	for command, want := range map[string]bool{"status": true, "status --no-loopx-check": false, "status --all": false, "goals": false, "": false,
		"status --watch --timeout 1s": false} {
		if screen, _, asked := l.withLoopX2(command); strings.Contains(asked, "--dry-run") != want || !want && asked != "" {
			t.Errorf("%q ran %q:\n%s", command, asked, screen)
		}
	}
	if _, exit, asked := l.withLoopX2("status", "LOOPX_MIGRATE_FLEET_AGENT=1"); exit != 0 || asked != "" {
		t.Errorf("for the fleet: exit %d after %q", exit, asked)
	}
	if screen, exit, asked := l.withLoopX2("status --all --check-loopx"); exit != 6 || !strings.Contains(asked, "--dry-run") {
		t.Errorf("--check-loopx: exit %d after %q:\n%s", exit, asked, screen)
	}
}
