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
