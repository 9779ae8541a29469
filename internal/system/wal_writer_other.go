//go:build !linux

package system

// WALWriter returns 0: only Linux lists the locks of other processes.
func WALWriter(string) int { return 0 }
