package loopx

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestOnlyTheDefaultTimeoutFollowsTheGoalsSize(t *testing.T) {
	fixture.KeepRealLimits(t)
	for name, test := range map[string]struct {
		commits     uint64
		stateBytes  int
		typed, want time.Duration
	}{
		"short":  {commits: 25, want: time.Minute},
		"long":   {commits: 379, want: 4 * time.Minute},
		"longer": {commits: 2107, want: 22 * time.Minute},
		"large":  {stateBytes: 6_300_000, want: 4 * time.Minute},
		"typed":  {commits: 2107, typed: time.Minute, want: time.Minute},
	} {
		stateFile := filepath.Join(t.TempDir(), "state.md")
		require.NoError(t, os.WriteFile(stateFile, make([]byte, test.stateBytes), 0o600))
		installed := (&Installation{Timeout: test.typed}).ForGoal(stateFile, SizeOfHistory(test.commits, 2_700_000))
		openedEarlier := &Session{timeout: time.Second}

		assert.Equal(t, test.want, openedEarlier.For(installed).Timeout(), name)
		idle := fmt.Sprint("LOOPX_EFFECT_RUNTIME_IDLE_MS=", test.want.Milliseconds())
		assert.Contains(t, openedEarlier.For(installed).fixedEnv(), idle, name)
	}
}
