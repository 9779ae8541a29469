// Loopx-migrate moves a LoopX Goal's authority from one store to another, by steps
// that are previewed, executed and proved one by one. What it does is in package
// cutover; this package parses the command line, opens stores and prints answers.
package main

import (
	"os"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/trial"
)

// main is the only place that exits, so that every deferred unlock runs.
func main() { os.Exit(runProgram()) }

// runProgram runs the command line of this process.
func runProgram() int {
	if trial.Serve(os.Args[1:], os.Stdout) {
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
	return e.runWithHardTimeout(ctx, os.Args[1:])
}
