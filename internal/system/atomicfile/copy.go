package atomicfile

import (
	"errors"
	"io"
	"os"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// Copy replaces the file at to with a durable copy of from that only its owner can read.
func Copy(from, to string) error {
	source, err := system.Open(from)
	if err != nil {
		return err
	}
	err = ReplaceFrom(to, 0o600, func(out io.Writer) error {
		_, err := io.Copy(out, source)
		return err
	})
	return errors.Join(err, source.Close())
}

// CopyScratch creates a disposable copy of a file. It is neither atomic nor synced.
func CopyScratch(from, to string, perm os.FileMode) (err error) {
	source, err := system.Open(from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	target, err := faultio.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if _, err = io.Copy(target, source); err == nil && perm != 0o600 {
		err = target.Chmod(perm) // regardless of the umask
	}
	return errors.Join(err, target.Close())
}
