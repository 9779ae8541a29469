package system

import (
	"os"

	"golang.org/x/sys/unix"
)

// CreateUnnamed opens a new file without a name on the file system of dir. It is deleted when it is closed.
func CreateUnnamed(dir string) (*os.File, error) {
	file, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if Unsupported(err) {
		return createAndUnlink(dir)
	}
	return file, err
}
