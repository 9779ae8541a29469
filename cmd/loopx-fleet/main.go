// Command loopx-fleet migrates many Goals on many hosts, in waves. An agent on each host runs loopx-migrate
// there, and a PostgreSQL database stores the plans and their progress. The packages under internal/fleet do the work;
// this package parses the command line and prints the results.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// main is the only place that exits, so that all deferred clean-up runs first.
func main() { os.Exit(runProgram()) }

// runProgram runs the command in os.Args and returns the exit status. The first Ctrl-C stops the command at a
// safe point, and a second one kills the process.
func runProgram() int {
	signal.Ignore(syscall.SIGPIPE)
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	context.AfterFunc(ctx, cancel)
	e := &env{program: os.Args[0], stdout: os.Stdout, stderr: os.Stderr}
	return e.run(ctx, os.Args[1:])
}
