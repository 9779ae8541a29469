//go:build unix

package system

import (
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// TryLock takes the lock that LoopX's Python takes, without waiting. It reports false if another
// open file has it.
func TryLock(file uintptr) (bool, error) { return flock(file, unix.LOCK_EX) }

// Unlock releases a lock at once. Closing the file is not enough, because a child process that is being started
// briefly holds a copy of the descriptor.
func Unlock(file uintptr) error {
	_, err := flock(file, unix.LOCK_UN)
	return err
}

// TryPin takes, without waiting, a lock that does not block readers and lasts until the file is closed.
func TryPin(file uintptr) (bool, error) { return TryLock(file) }

// Locked reports whether another open file holds the lock of TryLock.
func Locked(file uintptr) (bool, error) {
	free, err := flock(file, unix.LOCK_SH)
	if !free {
		return err == nil, err
	}
	return false, Unlock(file)
}

// Pinned reports whether another open file holds the lock of TryPin.
func Pinned(file uintptr) (bool, error) { return Locked(file) }

func flock(file uintptr, how int) (bool, error) {
	for {
		err := unix.Flock(int(file), how|unix.LOCK_NB)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EWOULDBLOCK):
			return false, nil
		}
		return err == nil, os.NewSyscallError("flock", err)
	}
}

// Touch sets the modification time of an open file.
func Touch(file uintptr, to time.Time) error {
	at := unix.NsecToTimeval(to.UnixNano())
	return os.NewSyscallError("futimes", unix.Futimes(int(file), []unix.Timeval{at, at}))
}

// DatabaseUsers lists other processes that keep an SQLite database in WAL mode from being checkpointed and moved: those
// with an open transaction. 0 stands for a process whose id is unknown. Of readers that share a snapshot it finds one.
func DatabaseUsers(database string) (pids []int) {
	index, err := os.Stat(database + "-shm")
	if err != nil {
		return nil
	}
	walIndexes.Lock()
	defer walIndexes.Unlock()
	file, err := openWALIndex(database+"-shm", index)
	if err != nil {
		return nil
	}
	const firstLock, locks = 120, 8 // one byte each for writing, checkpoints, recovery and five snapshots
	for i := range int64(locks) {
		if pid, isLocked := findRangeLock(file, firstLock+i, 1); isLocked && !slices.Contains(pids, pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// DatabaseIsOpen reports whether another process has a connection to an SQLite database in WAL mode, even if the file
// was renamed since. This process must have none, because closing the file would drop that connection's locks.
func DatabaseIsOpen(database string) bool {
	file, err := Open(database)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // the file was only examined
	// Each connection keeps SQLite's SHARED lock. One that is closing may hold any of the other lock bytes.
	const pendingByte, lockBytes = 1 << 30, 512
	_, isLocked := findRangeLock(file, pendingByte, lockBytes)
	return isLocked
}

// findRangeLock looks for another process's POSIX lock on a range of bytes. pid is 0 if the owner is unknown.
func findRangeLock(file *os.File, start, length int64) (pid int, isLocked bool) {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: start, Len: length}
	if unix.FcntlFlock(file.Fd(), unix.F_GETLK, &lock) != nil || lock.Type == unix.F_UNLCK {
		return 0, false
	}
	return max(int(lock.Pid), 0), true
}

// walIndexes holds the -shm files that were opened. They stay open until they are deleted, because closing a
// descriptor drops every POSIX lock that this process has on the file, including those of its own SQLite
// connections.
var walIndexes struct {
	sync.Mutex
	open []*os.File
}

func openWALIndex(path string, want os.FileInfo) (found *os.File, err error) {
	walIndexes.open = slices.DeleteFunc(walIndexes.open, func(file *os.File) bool {
		info, err := file.Stat()
		if err != nil {
			return false
		}
		if stat, _ := Of(info); stat.Links == 0 {
			_ = file.Close() // the file was only read
			return true
		}
		if os.SameFile(info, want) {
			found = file
		}
		return false
	})
	if found == nil {
		if found, err = Open(path); err == nil {
			walIndexes.open = append(walIndexes.open, found)
		}
	}
	return found, err
}
