package follow

import (
	"testing"
	"time"
)

func TestThePauseAfterAPollIsBounded(t *testing.T) {
	for _, c := range []struct{ took, often, want time.Duration }{
		{time.Millisecond, time.Second, time.Second},
		{200 * time.Millisecond, time.Second, 1800 * time.Millisecond},
		{2 * time.Minute, time.Second, 3 * time.Second},
		{2 * time.Minute, time.Minute, time.Minute},
	} {
		if got := pauseAfterPoll(c.took, c.often); got != c.want {
			t.Errorf("after a poll of %s, with at least %s: %s, want %s", c.took, c.often, got, c.want)
		}
	}
}
