package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// A coprocess remembers nothing of a Goal: it answers as a new process does, whatever has changed meanwhile.
func TestACoprocessAnswersAsANewProcess(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	ctx, end := coprocess.Share(t.Context(), "loopx-migrate", l.Environ())
	defer end()
	compare := func(command string, want int) {
		t.Helper()
		args := slices.Concat([]string{"--output=json", "--loopx=none", "--goal-id=g00"}, strings.Fields(command))
		alone := e2e.RunOn(l.In("."), args...).Want(t, want)
		r, answered := coprocess.Run(ctx, append([]string{"loopx-migrate"}, args...))
		if !answered || r.Status != want || string(r.Stdout) != alone.Stdout {
			t.Fatalf("%s: exit %d, want %d:\n%s\nalone:\n%s", command, r.Status, want, r.Stdout, alone)
		}
	}
	compare("manifest verify", 3)
	compare("no-such-command", 2)
	l.RunCLI(e2e.MoveToJournal + " --writers-stopped --handoff-mode soft_claim").OK(t)
	compare("manifest verify", 0)
	l.RunCLI("cutover --to sqlite --yes").OK(t)
	compare("manifest verify", 0)
	retired := l.Leaves(1, "retired/*/authority-store-*.json")[0]
	e2e.WriteFile(t, retired, bytes.Replace(e2e.ContentOf(t, retired), []byte("Ship it"), []byte("Sink it"), 1))
	compare("manifest verify", 3)
}
