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

// Born returns a file's inode and creation time, in nanoseconds since 1970. Together they distinguish the file
// from any copy of it.
func Born(path string) (inode uint64, born int64, err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return 0, 0, err
	}
	s := info.Sys().(*syscall.Stat_t)
	return s.Ino, s.Birthtimespec.Nano(), nil
}

// Changed returns when a file's content and its inode were last changed, in nanoseconds since 1970.
func Changed(info fs.FileInfo) (content, inode int64) {
	s := info.Sys().(*syscall.Stat_t)
	return s.Mtimespec.Nano(), s.Ctimespec.Nano()
}

// Network returns the name of the network file system that a path is on, or "" for a local one.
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

// Name returns the command name of a process, or "" if the process does not exist.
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

// formerMachineID returns the id of the kernel build, which earlier releases used as the machine id.
func formerMachineID() string {
	id, err := unix.Sysctl("kern.uuid")
	if err != nil {
		return ""
	}
	return id
}

// Suspended returns how long this machine has been suspended since it booted.
func Suspended() time.Duration { return clockDifference(unix.CLOCK_MONOTONIC, unix.CLOCK_UPTIME_RAW) }
