package main

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/side"
)

// endsWith runs a command in an environment that change has prepared, and returns its standard output.
func endsWith(t *testing.T, exit int, reason string, change func(*env), words ...string) []byte {
	t.Helper()
	r := runInside(t.Context(), change, append([]string{"loopx-migrate", "--output=json"}, words...)...)
	r.Decode(t, &jsonResult{})
	r.WantRefusal(t, exit, reason)
	return []byte(r.Stdout)
}

func TestTestWriteWithoutAnAnswerUndoesTheFreeze(t *testing.T) {
	t.Parallel()
	g := goalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	mute := func(e *env) {
		e.probe = func(context.Context, []string) ([]byte, error) { return []byte("Segmentation fault"), nil }
	}
	endsWith(t, 6, "probe_failed", mute, withArgs(g, "freeze", "--to", "sqlite", "--yes")...)
	runJSON(t, 0, withArgs(g, "status")...)
}

func TestGoalsFailsForAFrozenGoal(t *testing.T) {
	t.Parallel()
	g := goalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	runJSON(t, 0, withArgs(g, "freeze", "--to", "sqlite", "--yes")...)
	endsWith(t, 6, "goals_not_live", func(*env) {}, g[0], "goals")
}

func TestVerifyAgainstAnotherAnchor(t *testing.T) {
	t.Parallel()
	g := goalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	endsWith(t, 3, "anchor_differs", func(*env) {}, withArgs(g, "verify", "--anchor", "3:"+strings.Repeat("ab", 32), "file:")...)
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
	if err := os.WriteFile(steady, []byte("#!/bin/sh\nsed s/sleepy/steady/ | loopx-migrate \"$@\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	endsWith(t, 4, "canary_insufficient", func(e *env) { e.executablePath = steady }, "canary", "--store", "file", "--todos", "2")
}

// forgetful is SQLite that acknowledges one operation without committing it.
type forgetful struct{ side.Stores }

type forgets struct {
	side.History
	side.Fencer
}

func (s forgetful) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	store, err := s.Stores.Open(ctx, ref)
	if err != nil || ref.Kind != authority.KindSQLite || ref.Access != side.AccessWrite {
		return store, err
	}
	return forgets{store, store.(side.Fencer)}, nil
}

func (s forgets) Commit(ctx context.Context, r authority.CommitRequest) (authority.Applied, error) {
	if r.OperationID == "rehearsal-000002" {
		return authority.Applied{}, nil
	}
	return s.History.Commit(ctx, r)
}

func TestRehearsalOfAStoreThatForgets_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	g := goalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	out := endsWith(t, 4, "rehearsal_failed", func(e *env) { e.stores = forgetful{e.stores} }, withArgs(g, "rehearse", "--operations", "3", "--arms", "sqlite")...)
	var answer struct {
		Facts struct{ Rehearsal evidence.Rehearsal }
	}
	if err := json.Unmarshal(out, &answer); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(answer.Facts.Rehearsal.Verdicts, func(v evidence.CheckVerdict) bool {
		return slices.ContainsFunc(v.Differences, func(d parity.Difference) bool {
			return d.Code == "answer_differs" && d.OperationID == "rehearsal-000002"
		})
	}) {
		t.Errorf("the operation is not named: %+v", answer.Facts.Rehearsal.Verdicts)
	}
}
