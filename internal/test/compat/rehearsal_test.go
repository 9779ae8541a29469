//go:build compat

package compat

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

func TestARehearsalOfAnEarlierReleaseStillVerifies(t *testing.T) {
	t.Parallel()
	const withResultV1, withResultV2 = "dedd2185", "5a0f1264"
	releases := []string{withResultV1, withResultV2, latestRelease}
	if fixture.Long() {
		releases = released.Commits[4:] // from 0.5.0
	}
	for _, release := range releases {
		t.Run(release, func(t *testing.T) { verifyRehearsalOf(t, release) })
	}
}

func verifyRehearsalOf(t *testing.T, release string) {
	g := newGoal(t, released.Program(t, release, "loopx-migrate"), route{"journal", "sqlite"})
	g.succeed("rehearse", "rehearse", "--operations", "10", "--out", "result.json")
	g.succeed("report", "report", "--rehearsal", "result.json", "--to", "earlier")

	g.program = fixture.Program(t, "loopx-migrate")
	g.succeed("verify", "evidence", "verify", "earlier")
	g.succeed("report", "report", "--rehearsal", "result.json", "--to", "later")
	g.succeed("verify", "evidence", "verify", "later")
	// A move reads it too, and as in release 0.5.0 holds a result of another build.
	preview := g.run("preview", "cutover", "--to", "sqlite:", "--max-stall", "5m", "--rehearsal", "result.json")
	if h := preview.Facts.Holds; len(h) != 1 || h[0].Code != "rehearsal_outdated" || h[0].Record != "another_program" {
		t.Errorf("%s", preview.text)
	}
}
