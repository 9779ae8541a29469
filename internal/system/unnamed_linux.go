package system

import (
	"os"

	"golang.org/x/sys/unix"
)

// CreateUnnamed opens a new file on the file system of dir that has no name, and so ends with its descriptor.
func CreateUnnamed(dir string) (*os.File, error) {
	file, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if Unsupported(err) {
		return createAndUnlink(dir)
	}
	return file, err
}
