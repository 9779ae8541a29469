package main

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system/fscheck"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestAbortNeedsNoRoomToTestTheFileSystem_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user := e2e.NewManyGoals(t, 1)
	user.RunCLI(e2e.FreezeMarkdownGoal, "--yes").OK(t)
	fullDisk := user.With(fscheck.Variable+"=1", "LM_FAULT_MATCH=/trial", "LM_FAULT=error:1:ENOSPC")

	e2e.StartWithFaults(fullDisk, "import", "--yes").Wait().Want(t, 7, "no_space")
	e2e.StartWithFaults(fullDisk, "abort", "--yes").Wait().OK(t)

	user.RunCLI("status").WantAbsent(t, "FROZEN")
}
