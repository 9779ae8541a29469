//go:build unix

package system

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// Unwritable reports whether this user is denied creating files in a directory.
func Unwritable(dir string) bool {
	err := unix.Access(dir, unix.W_OK|unix.X_OK)
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS)
}

// ReadOnlyMount reports whether dir is on a file system that is mounted read-only.
func ReadOnlyMount(dir string) bool { return errors.Is(unix.Access(dir, unix.W_OK), unix.EROFS) }
