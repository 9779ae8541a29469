//go:build unix

package crashtest

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// Surroundings replace what a command gets from outside. A zero field keeps the program's own.
type Surroundings struct {
	Stores func() driver.Drivers
	Getenv func(name string) string
	Now    func() time.Time
	Log    io.Writer // also gets the standard error
	// Simulated runs the test writer in this process too, so that a seed decides the order of all effects.
	Simulated bool
	// Unchecked leaves out the check of the advice, for a command that goes on after its simulated death.
	Unchecked bool
}

// RunInProcess runs a command in the test's own process. Only the tests of package main can set it.
var RunInProcess func(ctx context.Context, s Surroundings, argv []string) clitest.Result

// runProgramWith runs a command in this process where that is possible, and otherwise in a new one.
func runProgramWith(t *testing.T, s Surroundings, argv []string) clitest.Result {
	t.Helper()
	if RunInProcess == nil {
		return clitest.Local(t).Run(argv...)
	}
	return RunInProcess(t.Context(), s, argv)
}
