//go:build unix

package system

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Flags of os.OpenFile. Without NonBlock, opening a path that is a named pipe could block forever.
const (
	NoFollow = unix.O_NOFOLLOW
	NonBlock = unix.O_NONBLOCK
)

// OpenFile is os.OpenFile.
func OpenFile(path string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(path, flag, perm)
}

// Rename is os.Rename.
func Rename(from, to string) error { return os.Rename(from, to) }

// RenameNoReplace renames atomically, and fails with fs.ErrExist if the destination exists. Where the file system
// has no exclusive rename (NFS, 9p, ZFS before 2.2, many FUSE mounts), it checks and then renames, so only a lock
// excludes a concurrent creator of the destination. A link followed by an unlink would exclude it too, but a crash
// between them would leave a store under two names.
func RenameNoReplace(from, to string) error {
	err := renameExclusive(from, to)
	if Unsupported(err) {
		switch _, err = os.Lstat(to); {
		case err == nil:
			err = unix.EEXIST
		case errors.Is(err, fs.ErrNotExist):
			return os.Rename(from, to)
		}
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// Unsupported reports whether an error means that the file system does not support the operation. That includes
// EPERM, which FAT returns for link and chmod, and container sandboxes for unknown system calls.
func Unsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPERM)
}

// Remove is os.Remove.
func Remove(path string) error { return os.Remove(path) }

// RemoveAll is os.RemoveAll.
func RemoveAll(path string) error { return os.RemoveAll(path) }

// LongPath returns path unchanged: only Windows needs a special form for long paths.
func LongPath(path string) string { return path }

// InUse returns false: on Unix, an open file does not block other operations.
func InUse(error) bool { return false }

// DiskFull reports whether an operation failed for lack of space or quota.
func DiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// BrokenPipe reports whether a write failed because the pipe's reader has closed it.
func BrokenPipe(err error) bool { return errors.Is(err, syscall.EPIPE) }

// Foreign reports whether a file belongs to neither this user nor root.
func Foreign(_ string, info fs.FileInfo) bool {
	file, _ := Of(info)
	return file.UID != 0 && file.UID != os.Geteuid()
}

// EnableEscapes does nothing: terminals here obey escape sequences.
func EnableEscapes(...*os.File) {}

// Of returns the identity and ownership in a stat result, or false if info does not come from the operating
// system.
func Of(info fs.FileInfo) (File, bool) {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return File{}, false
	}
	//nolint:unconvert // the types of both numbers differ between systems
	return File{Device: uint64(s.Dev), Inode: s.Ino, Links: uint64(s.Nlink), UID: int(s.Uid), GID: int(s.Gid)}, true
}

// Identify returns the device and inode of the file that info describes.
func Identify(_ string, info fs.FileInfo) File {
	file, _ := Of(info)
	return file
}

// SyncDir makes the names in a directory durable. Like PostgreSQL, it accepts a file system that cannot
// flush directories at all, as some SMB and FUSE mounts cannot.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	if err = dir.Sync(); errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, dir.Close())
}

// Alive reports whether a process with this id exists.
func Alive(pid int) bool {
	err := syscall.Kill(pid, 0)
	return err == nil || errors.Is(err, syscall.EPERM)
}

// FreeSpace returns the bytes available to this user on the file system of path.
func FreeSpace(path string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	return s.Bavail * uint64(s.Bsize), nil
}

// Group gives a command a process group of its own, so that whatever it starts ends with it
// when its context is canceled.
func Group(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
}

// As makes a command run as another user. This process must be permitted to switch to that user.
func As(command *exec.Cmd, account Account) {
	sysProcAttr(command).Credential = &syscall.Credential{Uid: uint32(account.UID), Gid: uint32(account.GID)}
}

func sysProcAttr(command *exec.Cmd) *syscall.SysProcAttr {
	if command.SysProcAttr == nil {
		command.SysProcAttr = &syscall.SysProcAttr{}
	}
	return command.SysProcAttr
}

// Pause stops a process until Continue.
func Pause(process *os.Process) error { return process.Signal(syscall.SIGSTOP) }

// Continue resumes a paused process.
func Continue(process *os.Process) error { return process.Signal(syscall.SIGCONT) }

// Used returns the CPU time that this process has used, in nanoseconds.
func Used() int64 {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		panic("getrusage of this process: " + err.Error()) // cannot happen
	}
	return used.Utime.Nano() + used.Stime.Nano()
}

// LimitFiles limits the size of the files that this process writes, to simulate a full disk: a write beyond the
// limit fails with EFBIG. restore removes the limit.
func LimitFiles(bytes uint64) (restore func() error, err error) {
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		return nil, os.NewSyscallError("getrlimit", err)
	}
	limited := before
	limited.Cur = bytes
	set := func(limit syscall.Rlimit) error {
		return os.NewSyscallError("setrlimit", syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
	}
	return func() error { return set(before) }, set(limited)
}

// clockDifference returns how far one kernel clock is ahead of another, or 0 if either is unavailable.
func clockDifference(ahead, behind int32) time.Duration {
	var a, b unix.Timespec
	if unix.ClockGettime(behind, &b) != nil || unix.ClockGettime(ahead, &a) != nil {
		return 0
	}
	return time.Duration(a.Nano() - b.Nano())
}
