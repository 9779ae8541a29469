package main

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
)

func TestRehearsalShowsTheErrorOfAFailedPhase(t *testing.T) {
	db := pgtest.New(t) // without the schema
	words := with(flags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane"), "rehearse", "--operations=1", "--arms=postgresql", "--server", db.URL(pgserver.Admin, db.Cluster.Port()))
	cmd := exec.Command(rehearser(t), words...)
	cmd.Env = append(cmd.Environ(), "PGPASSWORD="+db.Cluster.Password())
	out, _ := cmd.CombinedOutput()
	for _, want := range []string{"cutover of arm postgresql", "schema", "pg install"} {
		if cmd.ProcessState.ExitCode() != 3 || !strings.Contains(string(out), want) {
			t.Errorf("exit status %d, or no %q in:\n%s", cmd.ProcessState.ExitCode(), want, out)
		}
	}
}

func TestPassedRehearsalLeadsToItsCutover(t *testing.T) {
	program, out := rehearser(t), filepath.Join(t.TempDir(), "result.json")
	words := with(flags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane"), "--output=json", "rehearse", "--operations=1", "--out", out)
	next := answeredBy(t, program, 0, words...).Next.Argv
	if want := []string{"cutover", "--to", "sqlite:", "--rehearsal", out}; len(next) < len(want) || !slices.Equal(next[len(next)-len(want):], want) {
		t.Fatalf("next is %q", next)
	}
	if preview := answeredBy(t, program, 0, next[1:]...); preview.Reason != "preview" {
		t.Errorf("the printed command ended with %s", preview.Reason)
	}
}
