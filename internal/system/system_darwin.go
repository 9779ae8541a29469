package system

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func renameExclusive(from, to string) error {
	return unix.RenamexNp(from, to, unix.RENAME_EXCL)
}

// Born tells a file from every copy of it: its inode, and when that was made, in nanoseconds
// since 1970.
func Born(path string) (inode uint64, born int64, err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return 0, 0, err
	}
	s := info.Sys().(*syscall.Stat_t)
	return s.Ino, s.Birthtimespec.Nano(), nil
}

// Changed is when a file's content and its inode were last changed, in nanoseconds since 1970.
func Changed(info fs.FileInfo) (content, inode int64) {
	s := info.Sys().(*syscall.Stat_t)
	return s.Mtimespec.Nano(), s.Ctimespec.Nano()
}

// FileTime is the time that a file gets which is changed now, in nanoseconds since 1970, or one
// before it.
func FileTime() int64 { return estimatedFileTime() }

// Network names the network file system that a path is on, and is empty for a local one.
func Network(path string) (string, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil {
		return "", &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	if stat.Flags&unix.MNT_LOCAL != 0 {
		return "", nil
	}
	return unix.ByteSliceToString(stat.Fstypename[:]), nil
}

// NetworkType knows no types: this system names its file systems.
func NetworkType(uint64) string { return "" }

// LockHolder is not to be found here.
func LockHolder(fs.FileInfo) int { return 0 }

func sharedLockHolders(fs.FileInfo) []int { return nil }

// Name is what a process calls itself, empty for one that is gone.
func Name(pid int) string {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return ""
	}
	return unix.ByteSliceToString(info.Proc.P_comm[:])
}

// Stopped reports whether a signal has suspended a process.
func Stopped(pid int) bool {
	const stopped = 4 // SSTOP in sys/proc.h
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	return err == nil && info.Proc.P_stat == stopped
}

// EndWithParent does nothing: this system tells no child that its parent has died.
func EndWithParent(*exec.Cmd) {}

// KillWithParent does nothing.
func KillWithParent(*exec.Cmd) {}

// MachineID is the hardware UUID, which survives system updates. It is empty if it cannot be read.
func MachineID() string { return hardwareUUID() }

var hardwareUUID = sync.OnceValue(func() string {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	listing, err := exec.CommandContext(ctx, "/usr/sbin/ioreg", "-rd1", "-c", "IOPlatformExpertDevice").Output()
	if err != nil {
		return ""
	}
	_, rest, _ := strings.Cut(string(listing), `"IOPlatformUUID" = "`)
	id, _, _ := strings.Cut(rest, `"`)
	return id
})

// formerMachineID names the kernel build, which earlier releases took for the machine.
func formerMachineID() string {
	id, err := unix.Sysctl("kern.uuid")
	if err != nil {
		return ""
	}
	return id
}

// Suspended is how long this machine was suspended since it started.
func Suspended() time.Duration { return clockDifference(unix.CLOCK_MONOTONIC, unix.CLOCK_UPTIME_RAW) }
