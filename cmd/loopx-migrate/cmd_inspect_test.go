package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

// What the registry says against a migration is said by the inspection, before anything is fenced.
func TestRegistryHoldsBeforehand(t *testing.T) {
	t.Parallel()
	for reason, change := range map[string][2]string{
		"remote_authority":   {`"id": "demo-small"`, `"remote_authority": {"host": "b"}, "id": "demo-small"`},
		"state_file_outside": {`".codex/goals/demo-small/ACTIVE_GOAL_STATE.md"`, `"../outside.md"`},
	} {
		g, state := e2e.LegacyGoal(t)
		path := strings.TrimPrefix(g[0], "--registry=")
		text, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(text), change[0]) {
			t.Fatalf("%s: the registry has no %s, %v", reason, change[0], err)
		}
		e2e.WriteFile(t, path, []byte(strings.ReplaceAll(string(text), change[0], change[1])))
		if reason == hold.StateOutside {
			outside := filepath.Join(filepath.Dir(filepath.Dir(filepath.Dir(path))), "outside.md")
			if err := os.Rename(state, outside); err != nil {
				t.Fatal(err)
			}
		}
		if got := e2e.RunJSON(t, 3, e2e.WithArgs(g, "inspect")...); got.ReasonCode != reason {
			t.Errorf("%s: inspect answers %s %+v", reason, got.ReasonCode, got.Facts.Holds)
		}
	}
}
