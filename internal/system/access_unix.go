//go:build unix

package system

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// Unwritable reports whether the system would refuse this user a new file in a directory.
func Unwritable(dir string) bool {
	err := unix.Access(dir, unix.W_OK|unix.X_OK)
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS)
}

// ReadOnlyMount reports whether dir is on a file system that is mounted read-only.
func ReadOnlyMount(dir string) bool { return errors.Is(unix.Access(dir, unix.W_OK), unix.EROFS) }
