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

// Born returns a file's inode and creation time, in nanoseconds since 1970. Together they distinguish the file
// from any copy of it. The time is 0 if the file system does not record it.
func Born(path string) (inode uint64, born int64, err error) {
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO|unix.STATX_BTIME, &stat); err != nil {
		return 0, 0, &fs.PathError{Op: "statx", Path: path, Err: err}
	}
	return stat.Ino, stat.Btime.Sec*1e9 + int64(stat.Btime.Nsec), nil
}

// Changed returns when a file's content and its inode were last changed, in nanoseconds since 1970.
func Changed(info fs.FileInfo) (content, inode int64) {
	s := info.Sys().(*syscall.Stat_t)
	return s.Mtim.Nano(), s.Ctim.Nano()
}

// FileTime returns a lower bound for the timestamp of a file that is changed now, in nanoseconds since 1970. The
// kernel stamps files with the time of its last tick.
func FileTime() int64 {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now); err != nil {
		return estimatedFileTime()
	}
	return now.Nano()
}

// networkFileSystems names the file systems that other hosts can also write to, by their statfs(2) type.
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

// Network returns the name of the network file system that a path is on, or "" for a local one.
func Network(path string) (string, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil {
		return "", &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	return NetworkType(uint64(stat.Type)), nil
}

// NetworkType returns the name of the network file system with a statfs(2) type, or "" for a local one.
func NetworkType(kind uint64) string { return networkFileSystems[kind&0xffffffff] }

// LockHolder returns the id of the process that holds a file's flock, or 0 if it is unknown. The lines of
// /proc/locks read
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

// readLockTable returns the text of /proc/locks, in which lines may be repeated. The kernel returns one page at a
// time, and a lock that is released between two reads makes the next page skip its first line. The reads therefore
// overlap, and a table of more than one page is read three times.
func readLockTable() (table []byte) {
	file, err := os.Open("/proc/locks")
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }() // the file was only read
	page := make([]byte, os.Getpagesize())
	for range 3 {
		for at, err := 0, error(nil); err == nil; at += len(page) / 2 {
			var n int
			n, err = file.ReadAt(page, int64(at))
			lines := page[:n]
			if at > 0 { // the page begins in the middle of a line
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

// Name returns the command name of a process, or "" if the process does not exist.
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

// MachineID returns the content of /etc/machine-id, or "" if it cannot be read.
func MachineID() string {
	id, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		return ""
	}
	return string(id)
}

// Suspended returns how long this machine has been suspended since it booted.
func Suspended() time.Duration { return clockDifference(unix.CLOCK_BOOTTIME, unix.CLOCK_MONOTONIC) }

func formerMachineID() string { return MachineID() }
