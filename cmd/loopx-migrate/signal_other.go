//go:build !unix

package main

// ignoreSuspendWhileBusy does nothing: a Windows console has no job control.
func ignoreSuspendWhileBusy(func() bool, func(string)) {}
