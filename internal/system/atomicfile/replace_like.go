package atomicfile

import (
	"errors"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// ReplaceLike is like Replace, but gives the new file the mode, owner and group of old, regardless of the umask.
// If this process may not change the owner, the file also keeps the access that it inherited from its folder, so
// that the former owner is not locked out.
func ReplaceLike(path string, old fs.FileInfo, data []byte) error {
	return replace(path, old.Mode().Perm(), writeWithAttributes(old, data))
}

// ReplaceUnsettled is like ReplaceLike, but does not sync the directory. If old is nil, the file gets mode 0600.
// The caller syncs the directory once for all its files; until then a power loss may undo any of the changes.
func ReplaceUnsettled(path string, old fs.FileInfo, data []byte) error {
	if old != nil {
		return replaceWithoutDirSync(path, old.Mode().Perm(), writeWithAttributes(old, data))
	}
	return replaceWithoutDirSync(path, 0o600, writeBytes(data))
}

func writeWithAttributes(old fs.FileInfo, data []byte) func(*faultio.File) error {
	return func(file *faultio.File) error {
		if err := copyAttributes(old, file); err != nil {
			return err
		}
		_, err := file.Write(data)
		return err
	}
}

func copyAttributes(old fs.FileInfo, file *faultio.File) error {
	made, err := file.Stat()
	if err != nil {
		return err
	}
	mode := old.Mode().Perm()
	was, known := system.Of(old)
	if is, _ := system.Of(made); known && (is.UID != was.UID || is.GID != was.GID) {
		err := os.Lchown(file.Name(), was.UID, was.GID)
		if errors.Is(err, fs.ErrPermission) || system.Unsupported(err) {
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
	return nil
}
