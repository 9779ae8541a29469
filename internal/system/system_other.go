//go:build !linux

package system

import "io/fs"

// FileTime returns a lower bound for the timestamp of a file that is changed now, in nanoseconds since 1970.
func FileTime() int64 { return estimatedFileTime() }

// NetworkType returns "": only Linux identifies file systems by type number.
func NetworkType(uint64) string { return "" }

// LockHolder returns 0: only Linux lists the holders of locks.
func LockHolder(fs.FileInfo) int { return 0 }
