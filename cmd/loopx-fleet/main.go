// Loopx-fleet moves many Goals on many hosts, in waves. Each host has an agent, which runs
// loopx-migrate there; a PostgreSQL database has what is asked for and how far it is. The work is done
// by the packages under fleet; this one reads the command line and prints answers.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// main is the only place that exits, so that every deferred release runs.
func main() { os.Exit(runProgram()) }

// runProgram runs the command line of this process. The first Ctrl-C lets what runs come to a safe
// point, a second one kills.
func runProgram() int {
	signal.Ignore(syscall.SIGPIPE)
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	context.AfterFunc(ctx, cancel)
	e := &env{program: os.Args[0], stdout: os.Stdout, stderr: os.Stderr}
	return e.run(ctx, os.Args[1:])
}
