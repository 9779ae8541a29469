//go:build !linux

package system

// Contained is false: only Linux has PID namespaces.
func Contained() bool { return false }

// Nested finds nothing: only Linux has PID namespaces.
func Nested(int) (found int, complete bool) { return 0, true }
