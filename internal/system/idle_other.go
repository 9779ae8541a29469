//go:build !linux

package system

// Processes returns nil: listing processes needs Linux's /proc.
func Processes(func(args []byte) bool) []int { return nil }

// Idle returns true: the threads of other processes cannot be inspected here.
func Idle(int) bool { return true }
