package main

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// A line that a preview printed is run in another folder, where there is a Goal of the same name: a copy, or
// another project's. That one was not previewed.
func TestPreviewedForAnotherFolder(t *testing.T) {
	t.Parallel()
	accepted := []string{"--writers-stopped", "--handoff-mode=hard_lease", "--accept=lease_expired_still_active", "--accept=loopx_0_5_1_seen", "--owner=ops", "--reason=known"}
	for name, c := range map[string]struct {
		fixture, goal string
		line          []string
	}{
		"legacy files": {filepath.Join("legacy", "small"), "demo-small", append([]string{"cutover", "--to=sqlite:"}, accepted...)},
		"journal":      {"goal-file-v1", "harbour-crane", []string{"freeze", "--to=sqlite:"}},
		"grant":        {"goal-file-v1", "harbour-crane", []string{"grant", "os:#54322"}},
	} {
		t.Run(name, func(t *testing.T) {
			here, there := fixture.Copy(t, c.fixture), fixture.Copy(t, c.fixture)
			before := fixture.TreeHash(t, there)
			line := runJSON(t, 0, withArgs(goalFlags(here, c.goal), c.line...)...).Next.Argv[2:]
			for i := range line {
				line[i] = strings.ReplaceAll(line[i], here, there)
			}
			if got := runJSON(t, 5, line...); got.ReasonCode != "plan_changed" {
				t.Errorf("%s", got.ReasonCode)
			}
			for _, change := range before.Diff(fixture.TreeHash(t, there)) {
				if !strings.Contains(change, "authority-transition") || strings.Contains(change, "grants") { // the refusal is stored
					t.Errorf("changed: %s", change)
				}
			}
		})
	}
}

// Nor is SQL run on another database than the one that it was previewed for, as whoever it is run.
func TestPreviewedForAnotherDatabase(t *testing.T) {
	t.Parallel()
	plan, ran := pgstore.UninstallPlan(), 0
	administer := func(server string, r cutover.Request) (*answer.Answer, error) {
		e := newEnv("loopx-migrate", io.Discard, io.Discard)
		e.globals.postgres = server
		return e.previewOrExecuteSQL(r, plan, cmdline.Line{}, func() error { ran++; return nil })
	}
	preview, err := administer("postgres://ada@staging/loopx", cutover.Request{OperationID: "op-1"})
	if err != nil {
		t.Fatal(err)
	}
	line := cutover.Request{OperationID: "op-1", Execute: true, PlanDigest: preview.Facts["plan_digest"].(string)}
	if _, err := administer("postgres://ada@production/loopx", line); err == nil || ran != 0 {
		t.Errorf("it ran on another server: %v", err)
	}
	if _, err := administer("postgres://bob@staging/loopx", line); err != nil || ran != 1 {
		t.Errorf("it does not run as another role: %v", err)
	}
}
