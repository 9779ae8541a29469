//go:build !linux

package system

import (
	"path/filepath"
	"strings"
)

// mountID is the drive of a resolved Windows path, and empty elsewhere.
func mountID(path string) string { return strings.ToUpper(filepath.VolumeName(path)) }

// MountPoint is false: only Linux is asked whether a single file is mounted.
func MountPoint(string) bool { return false }
