//go:build !linux

package system

import (
	"path/filepath"
	"strings"
)

// mountID is the drive of a resolved Windows path, and empty elsewhere.
func mountID(path string) string { return strings.ToUpper(filepath.VolumeName(path)) }

// MountPoint returns false: the check for a file that is a mount point exists only on Linux.
func MountPoint(string) bool { return false }
