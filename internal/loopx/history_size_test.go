package loopx

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestOnlyTheDefaultTimeoutFollowsTheHistory(t *testing.T) {
	for name, test := range map[string]struct {
		commits     uint64
		typed, want time.Duration
	}{
		"short":  {commits: 25, want: time.Minute},
		"long":   {commits: 379, want: 4 * time.Minute},
		"longer": {commits: 2107, want: 22 * time.Minute},
		"typed":  {commits: 2107, typed: time.Minute, want: time.Minute},
	} {
		installed := (&Installation{Timeout: test.typed}).ForHistory(SizeOfHistory(test.commits, 2_700_000))
		openedEarlier := &Session{timeout: time.Second}

		assert.Equal(t, test.want, openedEarlier.For(installed).Timeout(), name)
	}
}
