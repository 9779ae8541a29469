package system

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// Flags of OpenFile. With NoFollow the link itself is opened, and is reported as not a regular file.
const (
	NoFollow = windows.FILE_FLAG_OPEN_REPARSE_POINT
	NonBlock = 0
)

// retryTimeout bounds the wait for a virus scanner, an indexer or a reader to close a file.
const retryTimeout = 2 * time.Second

// retryWhileInUse repeats an operation that fails because another handle has the file open. A pending deletion and
// an open rename target both appear as ERROR_ACCESS_DENIED.
func retryWhileInUse(operation func() error) error {
	deadline := time.Now().Add(retryTimeout)
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		err := operation()
		if !InUse(err) && !errors.Is(err, windows.ERROR_ACCESS_DENIED) || time.Now().After(deadline) {
			return err
		}
		<-time.After(pause)
	}
}

// InUse reports whether an operation failed because another process has the file open.
func InUse(err error) bool {
	if _, rename := errors.AsType[*os.LinkError](err); rename && errors.Is(err, windows.ERROR_ACCESS_DENIED) {
		return true
	}
	return errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_LOCK_VIOLATION) ||
		errors.Is(err, windows.ERROR_DELETE_PENDING)
}

// Unsupported reports whether an error means that the file system does not support the operation.
func Unsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, windows.ERROR_INVALID_FUNCTION)
}

// DiskFull reports whether an operation failed for lack of space or quota.
func DiskFull(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL) ||
		errors.Is(err, windows.ERROR_DISK_QUOTA_EXCEEDED)
}

// BrokenPipe reports whether a write failed because the pipe's reader has closed it.
func BrokenPipe(err error) bool {
	return errors.Is(err, windows.ERROR_BROKEN_PIPE) || errors.Is(err, windows.ERROR_NO_DATA)
}

// LongPath returns a form of path to which the limit of 260 characters does not apply, nor to the files that
// SQLite creates beside it.
func LongPath(path string) string {
	const short = 240
	full, err := filepath.Abs(path)
	switch {
	case err != nil, len(full) < short, strings.HasPrefix(full, `\\?\`):
		return path
	case strings.HasPrefix(full, `\\`):
		return `\\?\UNC\` + full[2:]
	}
	return `\\?\` + full
}

func utf16Path(path string) (*uint16, error) { return windows.UTF16PtrFromString(LongPath(path)) }

func createFile(path string, access, disposition, flags uint32) (windows.Handle, error) {
	name, err := utf16Path(path)
	if err != nil {
		return windows.InvalidHandle, err
	}
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	return windows.CreateFile(name, access, share, nil, disposition, flags|windows.FILE_ATTRIBUTE_NORMAL, 0)
}

// OpenFile is os.OpenFile, except that the file can be renamed or deleted while it is open.
func OpenFile(path string, flag int, perm fs.FileMode) (*os.File, error) {
	if flag&(os.O_APPEND|os.O_TRUNC) != 0 { // logs and reports, which nobody renames meanwhile
		return os.OpenFile(path, flag, perm)
	}
	access, disposition, flags := uint32(windows.GENERIC_READ), uint32(windows.OPEN_EXISTING), uint32(flag&NoFollow)
	if flag&(os.O_WRONLY|os.O_RDWR) != 0 {
		access |= windows.GENERIC_WRITE
	} else {
		flags |= windows.FILE_FLAG_BACKUP_SEMANTICS // allows opening a folder too
	}
	switch flag & (os.O_CREATE | os.O_EXCL) {
	case os.O_CREATE | os.O_EXCL:
		disposition, flags = windows.CREATE_NEW, flags|NoFollow
	case os.O_CREATE:
		disposition = windows.OPEN_ALWAYS
	}
	var handle windows.Handle
	err := retryWhileInUse(func() (err error) {
		handle, err = createFile(path, access, disposition, flags)
		return err
	})
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}

// Remove is os.Remove with retries.
func Remove(path string) error { return retryWhileInUse(func() error { return os.Remove(path) }) }

// RemoveAll calls os.RemoveAll. If entries remain, because a file is open or the file system lacks the newer
// deletion API, it removes them one by one with retries. Links are not followed.
func RemoveAll(path string) error {
	first := os.RemoveAll(path)
	if first == nil || errors.Is(first, syscall.EINVAL) { // os.RemoveAll refuses "." with EINVAL
		return first
	}
	var left []string
	err := filepath.WalkDir(path, func(name string, _ fs.DirEntry, err error) error {
		left = append(left, name)
		return err
	})
	if err != nil {
		return errors.Join(first, err)
	}
	for _, name := range slices.Backward(left) {
		if err := Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Rename renames a file, replacing any destination, and returns when the change is on disk.
func Rename(from, to string) error { return moveFile(from, to, windows.MOVEFILE_REPLACE_EXISTING) }

// RenameNoReplace renames atomically, and fails with fs.ErrExist if the destination exists.
func RenameNoReplace(from, to string) error { return moveFile(from, to, 0) }

func moveFile(from, to string, flags uint32) error {
	source, sourceErr := utf16Path(from)
	target, err := utf16Path(to)
	if err = errors.Join(sourceErr, err); err == nil {
		err = retryWhileInUse(func() error { return windows.MoveFileEx(source, target, flags|windows.MOVEFILE_WRITE_THROUGH) })
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// SyncDir flushes a directory where the file system and the user's rights allow it. Renames are
// written through in any case.
func SyncDir(path string) error {
	handle, err := createFile(path, windows.GENERIC_WRITE, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
	if err == nil {
		err = errors.Join(windows.FlushFileBuffers(handle), windows.CloseHandle(handle))
	}
	for _, harmless := range []error{nil, windows.ERROR_ACCESS_DENIED, windows.ERROR_SHARING_VIOLATION,
		windows.ERROR_INVALID_FUNCTION, windows.ERROR_INVALID_HANDLE, windows.ERROR_NOT_SUPPORTED} {
		if errors.Is(err, harmless) {
			return nil
		}
	}
	return &fs.PathError{Op: "sync", Path: path, Err: err}
}
