package systemtest

import (
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Feature is something that not every file system has.
type Feature struct {
	calls []uint32
	errno unix.Errno
}

// The features, each with the answer of a file system that lacks it.
var (
	ExclusiveRename = Feature{[]uint32{unix.SYS_RENAMEAT2}, unix.EINVAL}                  // NFS, 9p, ZFS before 2.2
	HardLinks       = Feature{[]uint32{unix.SYS_LINKAT}, unix.EPERM}                      // FAT, exFAT
	Chmod           = Feature{[]uint32{unix.SYS_FCHMOD, unix.SYS_FCHMODAT}, unix.EPERM}   // FAT, SMB
	Chown           = Feature{[]uint32{unix.SYS_FCHOWN, unix.SYS_FCHOWNAT}, unix.ENOTSUP} // FUSE
	FileLocks       = Feature{[]uint32{unix.SYS_FLOCK}, unix.ENOLCK}                      // NFS without a lock daemon
)

// Without takes features from the calling goroutine for the rest of its life, and from the processes
// that it starts. It installs a seccomp filter on the goroutine's thread, which ends with the test.
func Without(t testing.TB, features ...Feature) {
	t.Helper()
	runtime.LockOSThread()
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the number of the call
	for _, feature := range features {
		for _, call := range feature.calls {
			filter = append(filter,
				unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
				unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(feature.errno)})
		}
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Fatal("seccomp:", errno)
	}
}
