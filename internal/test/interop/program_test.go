//go:build interop && linux

package interop

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system/testlimit"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// built is this program as it is used, and broken is it with the seam that can stop
// it at any durable effect. Both have raised default limits.
var (
	built  = sync.OnceValues(func() (string, error) { return build("loopx-migrate") })
	broken = sync.OnceValues(func() (string, error) { return build("loopx-migrate-broken", "-tags", "faultinject") })
)

// keepsRealLimits is set in the build that has the tests of real size.
var keepsRealLimits bool

func build(name string, flags ...string) (string, error) {
	if !keepsRealLimits {
		flags = append(flags, testlimit.LinkerFlag)
	}
	path := filepath.Join(installed.home, name)
	argv := append(append([]string{"build"}, flags...), "-o", path, "../../../cmd/loopx-migrate")
	if out, err := exec.Command("go", argv...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("go %v: %w: %s", argv, err, out)
	}
	return path, nil
}

func program(t testing.TB, get func() (string, error)) string {
	t.Helper()
	path, err := get()
	clitest.Must(t, err)
	return path
}

// lockWait outlasts the 30 s that LoopX may wait under a lock of its own.
const lockWait = "--lock-timeout=40s"

// migrateArgv is a command line of this program for the Goal, with LoopX as its prober.
func (g goal) migrateArgv(program string, words ...string) []string {
	global := []string{program, "--runtime-root", g.runtime(), "--registry", g.registry(), "--goal-id", goalID,
		"--loopx", installed.loopx, "--output", "json", lockWait}
	if !fixture.Long() { // each check starts a Node.js, and these tests have LoopX list the Goal themselves
		global = append(global, "--no-loopx-check")
	}
	return append(global, words...)
}

// migrate runs a command that needs no --execute.
func (g goal) migrate(words ...string) clitest.Result {
	g.t.Helper()
	return testHost(g.t).RunJSON(g.migrateArgv(program(g.t, built), words...)...)
}

// preview runs a command without --execute and returns the line it prints to be run.
func (g goal) preview(get func() (string, error), words ...string) []string {
	g.t.Helper()
	return testHost(g.t).RunJSON(g.migrateArgv(program(g.t, get), words...)...).OK(g.t).Next(g.t)
}

// previewAndExecute previews a command and runs the line it prints.
func (g goal) previewAndExecute(words ...string) clitest.Result {
	g.t.Helper()
	return testHost(g.t).RunJSON(g.preview(built, words...)...).OK(g.t)
}

// forward goes all the way, step by step.
func (g goal) forward() {
	g.t.Helper()
	g.previewAndExecute("freeze", "--to", "sqlite:")
	for _, step := range []string{"import", "compare", "promote"} {
		g.previewAndExecute(step)
	}
}

// authority is the row of the table of authorities that applies.
func (g goal) authority() (row string, a clitest.Result) {
	g.t.Helper()
	a = g.migrate("inspect")
	return a.Str("facts", "authority", "row"), a
}

// verifyAll demands that this program finds nothing wrong with what LoopX wrote: the
// store in full, and the record of the migration against both sides.
func (g goal) verifyAll(store string) {
	g.t.Helper()
	g.migrate("verify", store).OK(g.t)
	g.migrate("manifest", "verify").OK(g.t)
	g.migrate("status").OK(g.t)
}
