//go:build !linux

package system

// LoopXProcesses returns nil: listing processes needs Linux's /proc.
func LoopXProcesses() []int { return nil }

// Idle returns true: the threads of other processes cannot be inspected here.
func Idle(int) bool { return true }
