package main

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

func TestPassedRehearsalLeadsToItsCutover(t *testing.T) {
	program, out := rehearsalProgram(t), filepath.Join(t.TempDir(), "result.json")
	words := withArgs(goalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane"), "--output=json", "rehearse", "--operations=1", "--out", out)
	next := runProgramJSON(t, program, 0, words...).Next.Argv
	if want := []string{"cutover", "--to", "sqlite:", "--rehearsal", out}; len(next) < len(want) || !slices.Equal(next[len(next)-len(want):], want) {
		t.Fatalf("next is %q", next)
	}
	if preview := runProgramJSON(t, program, 0, next[1:]...); preview.Reason != "preview" {
		t.Errorf("the printed command ended with %s", preview.Reason)
	}
}
