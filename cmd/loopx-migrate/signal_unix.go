//go:build unix

package main

import (
	"os"
	"os/signal"
	"syscall"
)

// ignoreSuspendWhileBusy ignores Ctrl-Z while busy reports true, because a suspended process could not enforce its
// stall limit.
func ignoreSuspendWhileBusy(busy func() bool, warn func(string)) {
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGTSTP)
	go func() {
		for range asked {
			// Kill cannot fail here: a process may always signal itself and its own group.
			if !busy() {
				_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
				continue
			}
			_ = syscall.Kill(0, syscall.SIGCONT) // the terminal has stopped our children and the rest of a pipeline
			warn("Ctrl-Z is ignored while this command holds locks; Ctrl-C stops it safely")
		}
	}()
}
