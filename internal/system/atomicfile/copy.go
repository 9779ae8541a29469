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

// ReplaceWithCopy replaces a file with a copy that has the same mode and owner. Whoever has the file open keeps the
// original, which no longer has a name.
func ReplaceWithCopy(path string) (err error) {
	original, err := system.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, original.Close()) }()
	info, err := original.Stat()
	if err != nil {
		return err
	}
	return replace(path, info.Mode().Perm(), func(file *faultio.File) error {
		if err := copyAttributes(info, file); err != nil {
			return err
		}
		const chunk = 1 << 20
		_, err := io.CopyBuffer(file, io.LimitReader(original, info.Size()), make([]byte, chunk))
		return err
	})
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
