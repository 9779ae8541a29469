// Package atomicfile changes files atomically and durably: a reader sees either the old content or the new, also
// after a crash or a power loss.
//
// New content is written to a temporary file beside its destination, named PATH.tmp-PID-UUID like LoopX's own.
// That file is synced and renamed, and then its directory is synced. After an error the temporary file is removed.
// A killed process may leave it behind; LoopX and this program ignore such files, and they do not affect a later
// call.
package atomicfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"uuid"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// ErrUnsettled marks an error that occurred after the change became visible. The change may or may not survive a
// power loss, so the caller must neither report success nor assume that nothing happened. Any other error of this
// package means that the destination is unchanged.
var ErrUnsettled = errors.New("the change is in place but not known to be durable")

// bufferSize limits the memory of ReplaceFrom and reduces the number of its writes.
const bufferSize = 256 << 10

// Replace writes data to path, replacing any existing file. The umask applies to perm; the permissions of the old
// file are not kept.
func Replace(path string, perm fs.FileMode, data []byte) error {
	return replace(path, perm, writeBytes(data))
}

// ReplaceLeased is like Replace, but takes a kernel lease on the new file before renaming it into place. The lease
// is nil where leases are unavailable. The caller releases it, also after an error.
func ReplaceLeased(path string, perm fs.FileMode, data []byte) (lease *system.Lease, err error) {
	err = replace(path, perm, func(file *faultio.File) error {
		lease = file.Lease()
		_, err := file.Write(data)
		return err
	})
	return lease, err
}

// ReplaceFrom is like Replace, with the content produced by write. If write fails, its error is returned wrapped
// and path is unchanged.
func ReplaceFrom(path string, perm fs.FileMode, write func(io.Writer) error) error {
	return replace(path, perm, withBuffer(write))
}

// Stage writes and syncs a temporary file beside path, and returns its name. The caller checks the file and then
// passes it to Move, or removes it. No file remains after an error.
func Stage(path string, perm fs.FileMode, write func(io.Writer) error) (temp string, err error) {
	return writeTemp(path, perm, withBuffer(write))
}

func withBuffer(write func(io.Writer) error) func(*faultio.File) error {
	return func(file *faultio.File) error {
		buffer := bufio.NewWriterSize(file, bufferSize)
		if err := write(buffer); err != nil {
			return err
		}
		return buffer.Flush()
	}
}

func writeBytes(data []byte) func(*faultio.File) error {
	return func(file *faultio.File) error {
		_, err := file.Write(data)
		return err
	}
}

func replace(path string, perm fs.FileMode, fill func(*faultio.File) error) error {
	if err := replaceWithoutDirSync(path, perm, fill); err != nil {
		return err
	}
	return syncParentDir("replace", path)
}

func replaceWithoutDirSync(path string, perm fs.FileMode, fill func(*faultio.File) error) error {
	temp, err := writeTemp(path, perm, fill)
	if err != nil {
		return fmt.Errorf("replace %s: %w", path, err)
	}
	if err := faultio.Rename(temp, path); err != nil {
		return fmt.Errorf("replace %s: %w", path, errors.Join(err, removeTemp(temp)))
	}
	return nil
}

// Create writes data to a new file at path. If path exists, it is left untouched and the error is fs.ErrExist. Of
// several concurrent processes exactly one succeeds, unless the file system has neither hard links nor an
// exclusive rename.
func Create(path string, perm fs.FileMode, data []byte) error {
	temp, err := writeTemp(path, perm, writeBytes(data))
	if err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	switch err = faultio.Link(temp, path); {
	case system.Unsupported(err):
		err = faultio.RenameNoReplace(temp, path)
	case err == nil && faultio.Remove(temp) != nil:
		_ = removeTemp(temp) // the file is in place, so a remaining temporary name is harmless
	}
	if err != nil {
		return fmt.Errorf("create %s: %w", path, errors.Join(err, removeTemp(temp)))
	}
	return syncParentDir("create", path)
}

// writeTemp writes and syncs a temporary file beside path, and returns its path. No file remains after an error.
func writeTemp(path string, perm fs.FileMode, fill func(*faultio.File) error) (string, error) {
	temp := fmt.Sprintf("%s.tmp-%d-%s", path, os.Getpid(), uuid.NewV4().String())
	file, err := faultio.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return "", err
	}
	err = fill(file)
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return "", errors.Join(err, removeTemp(temp))
	}
	return temp, nil
}

func removeTemp(temp string) error {
	err := faultio.Remove(temp)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Settle syncs the directory of a file that ReplaceUnsettled has written.
func Settle(path string) error { return syncParentDir("replace", path) }

// syncParentDir makes a visible change to path durable by syncing its directory.
func syncParentDir(act, path string) error {
	if err := faultio.SyncDir(filepath.Dir(path)); err != nil {
		return fmt.Errorf("%s %s: %w: %w", act, path, ErrUnsettled, err)
	}
	return nil
}

// Remove removes a file and syncs its directory.
func Remove(path string) error {
	if err := faultio.Remove(path); err != nil {
		return fmt.Errorf("remove: %w", err)
	}
	return syncParentDir("remove", path)
}

// Move renames a file or directory within one file system and syncs both directories. It never overwrites: if the
// destination exists, it fails with fs.ErrExist (see system.RenameNoReplace for concurrent creators).
func Move(from, to string) error {
	if err := faultio.RenameNoReplace(from, to); err != nil {
		return fmt.Errorf("move: %w", err)
	}
	// Sync the destination first, so that a power loss in between leaves two names rather than none.
	if err := syncParentDir("move to", to); err != nil {
		return err
	}
	if filepath.Dir(from) == filepath.Dir(to) {
		return nil
	}
	return syncParentDir("move from", from)
}

// MkdirAll creates path and any missing directories above it, and syncs the parent of each new one, outermost
// first. Existing directories are left unchanged.
func MkdirAll(path string, perm fs.FileMode) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return nil
	case err == nil:
		return fmt.Errorf("make directory: %w", &fs.PathError{Op: "mkdir", Path: path, Err: fs.ErrExist})
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("make directory: %w", err)
	}
	if err := MkdirAll(filepath.Dir(path), perm); err != nil {
		return err
	}
	// Another process may have created the directory first. That is fine, and syncing its parent again is
	// harmless.
	if err := faultio.Mkdir(path, perm); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("make directory: %w", err)
	}
	return syncParentDir("make directory", path)
}
