package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// agrees demands of an inspection that the line it prints to be run next does what the inspection
// leads to expect: it has a preview where nothing is held, or where all that is held may be accepted,
// and the line accepts that.
func (o operator) agrees(inspect []string) {
	o.t.Helper()
	seen := o.runCommand(inspect)
	final := func(h hold.Hold) bool { return !h.Acceptable }
	if seen.Exit != 0 && (len(seen.Facts.Holds) == 0 || slices.ContainsFunc(seen.Facts.Holds, final)) {
		return
	}
	if seen.Next == nil || seen.Ways[0].Need != "" {
		o.t.Fatalf("inspect exits %d, and prints no line that works: %+v", seen.Exit, seen.Ways)
	}
	if next := o.runCommand(seen.Next.Argv); next.Exit != 0 {
		o.t.Errorf("inspect exits %d, and the preview of its line %d %s", seen.Exit, next.Exit, next.ReasonCode)
	}
}

// TestLeftovers_Slow asks the same of every Goal that a kill left behind, and TestEveryGoalThereAndBack_Slow goes by the line
// where the files are the authority.
func TestInspectAgreesWithItsLine(t *testing.T) {
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := fixture.Copy(t, name)
			o := operator{t: t, world: observer{root: root}}
			o.agrees(append([]string{"loopx-migrate", "--output=json"}, withArgs(goalFlags(root, fixture.HistoryGoal), "inspect")...))
		})
	}
}

// What the registry says against a migration is said by the inspection, before anything is fenced.
func TestRegistryHoldsBeforehand(t *testing.T) {
	t.Parallel()
	for reason, change := range map[string][2]string{
		"remote_authority":   {`"id": "demo-small"`, `"remote_authority": {"host": "b"}, "id": "demo-small"`},
		"state_file_outside": {`".codex/goals/demo-small/ACTIVE_GOAL_STATE.md"`, `"../outside.md"`},
	} {
		g, state := legacyGoal(t)
		path := strings.TrimPrefix(g[0], "--registry=")
		text, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(text), change[0]) {
			t.Fatalf("%s: the registry has no %s, %v", reason, change[0], err)
		}
		writeFile(t, path, []byte(strings.ReplaceAll(string(text), change[0], change[1])))
		if reason == hold.StateOutside {
			outside := filepath.Join(filepath.Dir(filepath.Dir(filepath.Dir(path))), "outside.md")
			if err := os.Rename(state, outside); err != nil {
				t.Fatal(err)
			}
		}
		if got := runJSON(t, 3, withArgs(g, "inspect")...); got.ReasonCode != reason {
			t.Errorf("%s: inspect answers %s %+v", reason, got.ReasonCode, got.Facts.Holds)
		}
	}
}
