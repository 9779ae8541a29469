package main

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// TestMain raises the default stall limit, so this test runs the program as it is built for users.
func TestDefaultStallLimit(t *testing.T) {
	t.Parallel()
	root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	args := []string{"--runtime-root=" + root, "--goal-id=harbour-crane", "--output=json", "cutover", "--to=sqlite:"}
	next := runProgramJSON(t, fixture.Program(t, "loopx-migrate"), 0, args...).Next.Argv
	limit, err := time.ParseDuration(next[slices.Index(next, "--max-stall")+1])
	if err != nil || limit < time.Second || limit > 7*time.Second { // a slow disk adds up to six seconds
		t.Errorf("the preview prints %q", next)
	}
}
