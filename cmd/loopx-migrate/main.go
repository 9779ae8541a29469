// Command loopx-migrate moves a LoopX Goal from one store to another, in steps that are previewed, executed
// and verified. Package cutover does the work; this package parses the command line, opens the stores and
// prints the results.
package main

import (
	"context"
	"os"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/fscheck"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// main is the only place that exits, so that every deferred unlock runs.
func main() { os.Exit(runProgram((*env).runWithHardTimeout)) }

// runProgram passes the command in os.Args to runCommand, and returns the exit status.
func runProgram(runCommand func(*env, context.Context, []string) int) int {
	if fscheck.Serve(os.Args[1:], os.Stdout) {
		return 0
	}
	tuneGC()
	system.EnableEscapes(os.Stdout, os.Stderr)
	e := newEnv(os.Args[0], os.Stdout, os.Stderr)
	ctx, cancel := watchSignals(lockfile.Holding, func(text string) { e.progress.Warn(text) })
	defer cancel()
	if slices.Equal(os.Args[1:], coprocess.Args) {
		return e.serveCommands(ctx, os.Stdin)
	}
	return runCommand(e, ctx, os.Args[1:])
}
