package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/system/trial"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const freezeMarkdownGoal = "freeze --to sqlite --writers-stopped --handoff-mode soft_claim"

func TestRetryReplaysAnOutcomeThatWasStoredBeforeItGotTheLock_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user := newManyGoals(t, 1)
	freeze := user.RunCLI(freezeMarkdownGoal, "--output=json").OK(t).Next(t)[1:]
	gate := filepath.Join(t.TempDir(), "gate")
	retry := startWithFaults(user.With("LM_PAUSE=1:"+gate), freeze...) // the first effect creates the lock's folder
	retry.AwaitPause(gate)

	first := runOn(user.Host, freeze...).OK(t)
	writeFile(t, gate, nil)

	assert.Equal(t, "done", first.Str("status"), "wrong status of the first command")
	assert.Equal(t, "replayed", retry.WaitJSON().OK(t).Str("status"), "wrong status of the retry")
}

func TestAbortNeedsNoRoomToTestTheFileSystem_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user := newManyGoals(t, 1)
	user.RunCLI(freezeMarkdownGoal, "--yes").OK(t)
	fullDisk := user.With(trial.Variable+"=1", "LM_FAULT_MATCH=/trial", "LM_FAULT=error:1:ENOSPC")

	startWithFaults(fullDisk, "import", "--yes").Wait().Want(t, 7, "no_space")
	startWithFaults(fullDisk, "abort", "--yes").Wait().OK(t)

	user.RunCLI("status").WantAbsent(t, "FROZEN")
}
