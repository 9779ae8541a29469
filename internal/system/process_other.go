//go:build !linux

package system

import "os/exec"

// Contained is false: only Linux has PID namespaces.
func Contained() bool { return false }

// Nested finds nothing: only Linux has PID namespaces.
func Nested(int) (found int, complete bool) { return 0, true }

// EndWithParent does nothing: only Linux can signal a child when its parent dies.
func EndWithParent(*exec.Cmd) {}

// KillWithParent does nothing.
func KillWithParent(*exec.Cmd) {}
