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

// DatabaseUsers lists other processes that have an SQLite database open in WAL mode. 0 stands for a
// process whose id is unknown. Without the kernel's list of locks it finds at most one.
func DatabaseUsers(database string) []int {
	index, err := os.Stat(database + "-shm")
	if err != nil {
		return nil
	}
	if pids := sharedLockHolders(index); len(pids) > 0 {
		return slices.DeleteFunc(pids, func(pid int) bool { return pid == os.Getpid() })
	}
	walIndexes.Lock()
	defer walIndexes.Unlock()
	file, err := openWALIndex(database+"-shm", index)
	if err != nil {
		return nil
	}
	const connected = 128 // each connection shares a lock on this byte (UNIX_SHM_DMS)
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: connected, Len: 1}
	if unix.FcntlFlock(file.Fd(), unix.F_GETLK, &lock) != nil || lock.Type == unix.F_UNLCK {
		return nil
	}
	return []int{max(int(lock.Pid), 0)}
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
