package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// watchSignals returns a context that is cancelled by Ctrl-C, SIGTERM or a closed terminal, so that none of
// them leaves a Goal frozen. Only a second Ctrl-C or SIGTERM kills the process. Ctrl-Z is ignored while busy
// reports true. The handlers stay installed until the process exits.
//
// Windows delivers a closed console, a logoff and a shutdown as SIGTERM.
func watchSignals(busy func() bool, warn func(string)) (context.Context, context.CancelFunc) {
	signal.Ignore(syscall.SIGPIPE) // or `2>&1 | head -1` would kill a migration
	ctx, cancel := context.WithCancel(context.Background())
	asked, closed := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(asked, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup starts the program with SIGHUP ignored
		// This handler is never removed: both the shell and the kernel send SIGHUP when a terminal closes.
		signal.Notify(closed, syscall.SIGHUP)
	}
	go func() {
		for {
			select {
			case <-asked:
				signal.Stop(asked)
			case <-closed:
			}
			cancel()
			warn("stopping at the next safe point; a second Ctrl-C kills")
		}
	}()
	ignoreSuspendWhileBusy(busy, warn)
	return ctx, cancel
}
