package system

import (
	"io/fs"
	"os"
)

// Writable returns an error if a file cannot be written. It checks the read-only attribute, but no access control
// list.
func Writable(path string, _ int) error {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() && info.Mode()&0o200 == 0 {
		return &fs.PathError{Op: "access", Path: path, Err: fs.ErrPermission}
	}
	return err
}

// SpaceFor returns the result of FreeSpace, whatever the user.
func SpaceFor(path string, _ int) (uint64, error) { return FreeSpace(path) }
