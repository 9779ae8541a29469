//go:build unix

package system

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// Writable returns an error if the user uid cannot write to a file or directory. It does not open the path. For a
// user other than this process's, it can check only the mode bits, and accepts group access as sufficient.
func Writable(path string, uid int) error {
	err := unix.Access(path, unix.W_OK)
	if uid != os.Geteuid() && (err == nil || errors.Is(err, unix.EACCES)) {
		info, failed := os.Stat(path)
		if failed != nil {
			return failed
		}
		bits := fs.FileMode(0o022)
		if file, _ := Of(info); file.UID == uid {
			bits = 0o200
		}
		err = nil
		if uid != 0 && info.Mode()&bits == 0 {
			err = unix.EACCES
		}
	}
	if err != nil {
		return &fs.PathError{Op: "access", Path: path, Err: err}
	}
	return nil
}

// SpaceFor is the number of bytes that a user can still write to new files on a file system.
func SpaceFor(path string, uid int) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	switch {
	case s.Files > 0 && s.Ffree == 0:
		return 0, nil
	case uid == 0: // may use the reserved blocks
		return s.Bfree * uint64(s.Bsize), nil
	}
	return s.Bavail * uint64(s.Bsize), nil
}
