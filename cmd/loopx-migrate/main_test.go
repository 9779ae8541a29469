package main

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system/fscheck"
	"github.com/loopx-project/loopx-migrate/internal/system/testlimit"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/nokvtest"
)

var update = flag.Bool("update", false, "rewrite the golden parts of testdata/script")

// TestMain lets the test binary be the program: as a process of its own, by its name in PATH.
// testscript.Main would also make loopx-migrate a command of every script, in place of the
// ladder's, which needs no process.
func TestMain(m *testing.M) {
	nokvtest.Child()
	// The program tests locks by starting its executable, whatever name it was run by.
	if len(os.Args) == 3 && !strings.HasPrefix(os.Args[1], "-test.") && fscheck.Serve(os.Args[1:], os.Stdout) {
		return
	}
	switch name := filepath.Base(os.Args[0]); name {
	case "loopx-migrate":
		testlimit.Raise()
		os.Args[0] = name // what it prints is to say no path of a test
		fallthrough
	case e2e.WithRealLimits:
		os.Exit(runProgram((*env).runAndCheckAnswer))
	case "normal":
		os.Exit(normal())
	}
	os.Exit(e2e.Main(m, func(string) (string, error) { return os.Executable() }, "normal"))
}

// runInside runs the program inside the test's process. prepare may replace its clock or stores; it may be nil.
func runInside(ctx context.Context, prepare func(*env), argv ...string) clitest.Result {
	var stdout, stderr strings.Builder
	e := newEnv(argv[0], &stdout, &stderr)
	if prepare != nil {
		prepare(e)
	}
	exit := e.runAndCheckAnswer(ctx, argv[1:])
	return clitest.NewResult(argv, exit, stdout.String(), stderr.String())
}

// endsWith runs a command in an environment that change has prepared, and returns its standard output.
func endsWith(t *testing.T, exit int, reason string, change func(*env), words ...string) []byte {
	t.Helper()
	r := runInside(t.Context(), change, append([]string{"loopx-migrate", "--output=json"}, words...)...)
	r.Decode(t, &e2e.JSONResult{})
	r.WantRefusal(t, exit, reason)
	return []byte(r.Stdout)
}
