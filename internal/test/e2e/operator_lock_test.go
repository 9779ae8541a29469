package e2e

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestRetryReplaysAnOutcomeThatWasStoredBeforeItGotTheLock_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user := NewManyGoals(t, 1)
	freeze := user.RunCLI(FreezeMarkdownGoal, "--output=json").OK(t).Next(t)[1:]
	gate := filepath.Join(t.TempDir(), "gate")
	retry := StartWithFaults(user.With("LM_PAUSE=1:"+gate), freeze...) // the first effect creates the lock's folder
	retry.AwaitPause(gate)

	first := RunOn(user.Host, freeze...).OK(t)
	WriteFile(t, gate, nil)

	assert.Equal(t, "done", first.Str("status"), "wrong status of the first command")
	assert.Equal(t, "replayed", retry.WaitJSON().OK(t).Str("status"), "wrong status of the retry")
}
