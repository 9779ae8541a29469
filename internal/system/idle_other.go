//go:build !linux

package system

// Processes finds none: it needs Linux's /proc.
func Processes(func(args []byte) bool) []int { return nil }

// Idle is true: the threads of other processes cannot be seen.
func Idle(int) bool { return true }
