package system

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Lease is a write lease (fcntl(2), F_SETLEASE). While it lasts, every open of its file waits, and Open fails
// with an error that Leased recognizes. The kernel ends it with this process, or after
// /proc/sys/fs/lease-break-time. Its methods accept nil.
type Lease struct{ file *os.File }

// TakeLease leases a file that is open for reading and writing, and nowhere else. The lease outlasts the
// descriptor. It returns nil if the file system has no leases, or if the file is another user's and this process
// lacks CAP_LEASE.
func TakeLease(file uintptr) *Lease {
	fd, err := unix.FcntlInt(file, unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	l := &Lease{os.NewFile(uintptr(fd), "leased file")}
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		_ = l.file.Close() // nothing was written through this descriptor
		return nil
	}
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETOWN, 0) // no SIGIO for each waiter; Go would ignore it anyway
	return l
}

// Leased reports whether Open failed because of a lease.
func Leased(err error) bool { return errors.Is(err, unix.EWOULDBLOCK) }

// Holds reports whether the leased file is at path and has this content.
func (l *Lease) Holds(path string, content []byte) bool {
	if l == nil {
		return false
	}
	leased, err := l.file.Stat()
	named, missing := os.Lstat(path)
	text := make([]byte, len(content)+1)
	n, _ := l.file.ReadAt(text, 0) // after a short read, the comparison fails
	return err == nil && missing == nil && os.SameFile(leased, named) && string(text[:n]) == string(content)
}

// Release ends the lease, so that waiting processes can open the file. If content is not nil and the file has been
// unlinked, Release first writes content for them to read. A file that still has a name is never changed, since it
// could be found after a crash. Call Release once.
func (l *Lease) Release(content []byte) {
	if l == nil {
		return
	}
	// After any failure below, the waiting processes read the old content or a mixture, and reject it.
	var stat unix.Stat_t
	if fd := int(l.file.Fd()); content != nil && unix.Fstat(fd, &stat) == nil && stat.Nlink == 0 {
		if n, err := unix.Pwrite(fd, content, 0); err == nil {
			_ = unix.Ftruncate(fd, int64(n))
		}
	}
	// Closing is not enough while a child that is being started has a copy of the descriptor.
	_, _ = unix.FcntlInt(l.file.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	_ = l.file.Close()
}
