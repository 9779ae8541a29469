//go:build !unix

package main

// guardSuspension does nothing: a Windows console has no job control.
func guardSuspension(func() bool, func(string)) {}
