package system

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/windows"
)

// Windows locks byte ranges, and nobody else can read a locked byte.
const (
	loopxByte = 0       // what LoopX passes to msvcrt.locking
	pinByte   = 1 << 30 // beyond any content and any reader's buffer
)

// TryLock takes the lock that LoopX's Python takes, without waiting. It reports false if another
// open file has it.
func TryLock(file uintptr) (bool, error) {
	return lockByte(file, loopxByte, windows.LOCKFILE_EXCLUSIVE_LOCK)
}

// Unlock releases the lock of TryLock.
func Unlock(file uintptr) error { return unlockByte(file, loopxByte) }

// TryPin takes, without waiting, a lock that does not block readers and lasts until the file is closed.
func TryPin(file uintptr) (bool, error) {
	return lockByte(file, pinByte, windows.LOCKFILE_EXCLUSIVE_LOCK)
}

// Locked reports whether another open file holds the lock of TryLock.
func Locked(file uintptr) (bool, error) { return byteLocked(file, loopxByte) }

// Pinned reports whether another open file holds the lock of TryPin.
func Pinned(file uintptr) (bool, error) { return byteLocked(file, pinByte) }

func byteLocked(file uintptr, offset uint32) (bool, error) {
	free, err := lockByte(file, offset, 0)
	if !free {
		return err == nil, err
	}
	return false, unlockByte(file, offset)
}

func lockByte(file uintptr, offset, flags uint32) (bool, error) {
	err := windows.LockFileEx(windows.Handle(file), flags|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, &windows.Overlapped{Offset: offset})
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return false, nil
	}
	return err == nil, os.NewSyscallError("LockFileEx", err)
}

func unlockByte(file uintptr, offset uint32) error {
	return os.NewSyscallError("UnlockFileEx", windows.UnlockFileEx(windows.Handle(file), 0, 1, 0, &windows.Overlapped{Offset: offset}))
}

// Touch sets the modification time of an open file.
func Touch(file uintptr, to time.Time) error {
	at := windows.NsecToFiletime(to.UnixNano())
	return os.NewSyscallError("SetFileTime", windows.SetFileTime(windows.Handle(file), nil, nil, &at))
}

// DatabaseUsers returns one unknown process, 0, if an open handle would prevent renaming an SQLite
// database. A connection that opens during the test is retried by SQLite itself.
func DatabaseUsers(database string) []int {
	handle, err := createFile(database, windows.DELETE, windows.OPEN_EXISTING, 0)
	if errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		return []int{0}
	}
	if err == nil {
		_ = windows.CloseHandle(handle) // nothing was written
	}
	return nil
}

// DatabaseIsOpen returns false: Windows does not rename a database that is open, so no connection outlives a move.
func DatabaseIsOpen(string) bool { return false }
