package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// watchSignals returns a context that ends at Ctrl-C, SIGTERM or a closed terminal, so that a terminal
// cannot leave a Goal frozen. Only a second Ctrl-C or SIGTERM kills. Ctrl-Z is refused while busy
// reports true. It lasts as long as the process.
//
// Windows delivers a closed console, a logoff and a shutdown as SIGTERM.
func watchSignals(busy func() bool, warn func(string)) (context.Context, context.CancelFunc) {
	signal.Ignore(syscall.SIGPIPE) // or `2>&1 | head -1` would kill a migration
	ctx, cancel := context.WithCancel(context.Background())
	asked, closed := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(asked, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as nohup starts it
		// Never stopped: the shell and the kernel each send one when a terminal closes.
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
	guardSuspension(busy, warn)
	return ctx, cancel
}
