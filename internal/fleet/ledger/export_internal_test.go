package ledger

import (
	"slices"
	"testing"
	"time"
)

// Ahead puts the clock of this process ahead until the test ends.
func Ahead(t *testing.T, by time.Duration) {
	now = func() time.Time { return time.Now().Add(by) }
	t.Cleanup(func() { now = time.Now })
}

// Later simulates the next release by adding a schema script, until the test ends or back is called.
func Later(t *testing.T, script string) (back func()) {
	now := scripts
	back = func() { scripts = now }
	t.Cleanup(back)
	scripts = append(slices.Clone(now), script)
	return back
}
