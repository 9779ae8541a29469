package system

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func renameExclusive(from, to string) error {
	return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
}

// Born tells a file from every copy of it: its inode, and when that was made, in nanoseconds
// since 1970. A file system that keeps no such time says 0.
func Born(path string) (inode uint64, born int64, err error) {
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO|unix.STATX_BTIME, &stat); err != nil {
		return 0, 0, &fs.PathError{Op: "statx", Path: path, Err: err}
	}
	return stat.Ino, stat.Btime.Sec*1e9 + int64(stat.Btime.Nsec), nil
}

// Changed is when a file's content and its inode were last changed, in nanoseconds since 1970.
func Changed(info fs.FileInfo) (content, inode int64) {
	s := info.Sys().(*syscall.Stat_t)
	return s.Mtim.Nano(), s.Ctim.Nano()
}

// FileTime is the time that a file gets which is changed now, in nanoseconds since 1970, or one
// before it.
// The kernel takes the time of its last tick.
func FileTime() int64 {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now); err != nil {
		return estimatedFileTime()
	}
	return now.Nano()
}

// networkFileSystems are file systems that other hosts write to as well, by the types of statfs(2).
var networkFileSystems = map[uint64]string{
	0x6969:     "NFS",
	0xff534d42: "SMB",
	0xfe534d42: "SMB2",
	0x517b:     "SMB",
	0x01021997: "9p",
	0x65735546: "FUSE",
	0x5346414f: "AFS",
	0x00c36400: "Ceph",
	0x0bd00bd0: "Lustre",
	0x73757245: "Coda",
	0x564c:     "NCP",
}

// Network names the network file system that a path is on, and is empty for a local one.
func Network(path string) (string, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil {
		return "", &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	return NetworkType(uint64(stat.Type)), nil
}

// NetworkType is Network for a type as statfs(2) gives it.
func NetworkType(kind uint64) string { return networkFileSystems[kind&0xffffffff] }

// LockHolder is the process that holds the lock of a file, 0 when that is not to be found. The
// lines of /proc/locks read
//
//	1: FLOCK  ADVISORY  WRITE 4711 fe:00:1234 0 EOF
//
// with process id, device (hexadecimal) and inode.
func LockHolder(info fs.FileInfo) int {
	for _, pid := range lockHolders(info, "FLOCK", "WRITE") {
		return pid
	}
	return 0
}

// sharedLockHolders are the processes that share a POSIX lock of a file, none when they are not to be found.
// Whoever has an SQLite database open in WAL mode shares one of its -shm file.
func sharedLockHolders(info fs.FileInfo) []int { return lockHolders(info, "POSIX", "READ") }

func lockHolders(info fs.FileInfo, family, mode string) (pids []int) {
	file, ok := Of(info)
	if !ok {
		return nil
	}
	place := fmt.Sprintf("%02x:%02x:%d", unix.Major(file.Device), unix.Minor(file.Device), file.Inode)
	for line := range bytes.Lines(readLockTable()) {
		field := strings.Fields(string(line))
		if len(field) == 8 && field[1] == family && field[3] == mode && field[5] == place {
			if pid, err := strconv.Atoi(field[4]); err == nil && !slices.Contains(pids, pid) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// readLockTable is the text of /proc/locks, some of its lines more than once. The kernel gives it a page
// at a time, and a lock that is released between two pages hides the first line of the next one: pages
// are therefore read that overlap, and a longer table is read again.
func readLockTable() (table []byte) {
	file, err := os.Open("/proc/locks")
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }() // it was only read
	page := make([]byte, os.Getpagesize())
	for range 3 {
		for at, err := 0, error(nil); err == nil; at += len(page) / 2 {
			var n int
			n, err = file.ReadAt(page, int64(at))
			lines := page[:n]
			if at > 0 { // it begins within a line
				_, lines, _ = bytes.Cut(lines, []byte("\n"))
			}
			table = append(append(table, lines...), '\n')
			if at == 0 && err != nil {
				return table
			}
		}
	}
	return table
}

// Name is what a process calls itself, empty for one that is gone.
func Name(pid int) string {
	name, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(name))
}

// EndWithParent sends a command SIGQUIT when the thread that started it ends, so that thread must
// last as long as this process.
func EndWithParent(command *exec.Cmd) { sysProcAttr(command).Pdeathsig = syscall.SIGQUIT }

// KillWithParent is EndWithParent with SIGKILL, which also ends a command that was paused.
func KillWithParent(command *exec.Cmd) { sysProcAttr(command).Pdeathsig = syscall.SIGKILL }

// MachineID names this machine, and is empty where it has no such name.
func MachineID() string {
	id, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		return ""
	}
	return string(id)
}

// Suspended is how long this machine was suspended since it started.
func Suspended() time.Duration { return clockDifference(unix.CLOCK_BOOTTIME, unix.CLOCK_MONOTONIC) }

func formerMachineID() string { return MachineID() }
