package main

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

func TestSoakUsesTheConfiguredPassword_Slow(t *testing.T) {
	t.Parallel()
	m := e2e.NewServerUser(t)
	m.Sh("loopx-migrate pg install --yes")
	m.Expect("loopx-migrate soak start --store postgresql --tenant soak --days 1 --pace 1h --accelerate 20000", 0, "found exactly once")
}
