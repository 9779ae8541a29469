package atomicfile

import (
	"errors"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// ReplaceLike is Replace that gives the new file the mode, owner and group of an old one, whatever
// the umask. A process that may not give a file away leaves it the access that its folder grants too,
// so that the former owner is not locked out.
func ReplaceLike(path string, old fs.FileInfo, data []byte) error {
	return replace(path, old.Mode().Perm(), writeWithAttributes(old, data))
}

// ReplaceUnsettled is ReplaceLike, or Replace of a private file if old is nil, without the sync of the
// directory. The caller syncs it once for all its files; until then a power loss may undo any of them.
func ReplaceUnsettled(path string, old fs.FileInfo, data []byte) error {
	if old != nil {
		return replaceWithoutDirSync(path, old.Mode().Perm(), writeWithAttributes(old, data))
	}
	return replaceWithoutDirSync(path, 0o600, func(file *faultio.File) error {
		_, err := file.Write(data)
		return err
	})
}

func writeWithAttributes(old fs.FileInfo, data []byte) func(*faultio.File) error {
	return func(file *faultio.File) error {
		made, err := file.Stat()
		if err != nil {
			return err
		}
		mode := old.Mode().Perm()
		was, known := system.Of(old)
		if is, _ := system.Of(made); known && (is.UID != was.UID || is.GID != was.GID) {
			if err := os.Lchown(file.Name(), was.UID, was.GID); errors.Is(err, fs.ErrPermission) || system.Unsupported(err) {
				mode |= made.Mode().Perm()
			} else if err != nil {
				return err
			}
		}
		if known && mode != made.Mode().Perm() {
			if err := file.Chmod(mode); err != nil && !system.Unsupported(err) {
				return err
			}
		}
		_, err = file.Write(data)
		return err
	}
}
