package lockfile

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

const (
	kernelSuffix   = ".lock"
	kernelInterval = 5 * time.Millisecond
	holderSchema   = "file_lock_holder_v0"
	// pythonTime is the timestamp layout of LoopX's Python code, always in UTC.
	pythonTime = "2006-01-02T15:04:05.000000Z"
	// agentID is what this program writes in the holder record, where LoopX's writers put their agent's id.
	agentID = "loopx-migrate"
)

// Holder is the content of a kernel lock's file: one line of JSON with sorted keys (file_lock_holder_v0 of LoopX's
// file_lock.py). The record is informational; only the flock determines who holds the lock.
type Holder struct {
	AcquiredAt string `json:"acquired_at"` // UTC, microseconds
	AgentID    string `json:"agent_id"`
	Host       string `json:"host,omitempty"` // newer LoopX only
	LockID     string `json:"lock_id"`        // 16 hexadecimal digits
	Operation  string `json:"operation"`
	PID        int    `json:"pid"`
	Policy     string `json:"policy"`
	ReleasedAt string `json:"released_at,omitempty"` // absent while held, and after a crash
	Schema     string `json:"schema_version"`
}

// AcquireKernel takes the kernel lock of target, waiting at most wait (LoopX waits 5 s; 0 tries once). The
// operation, a short lower-case label, goes into the holder record. The lock file is never removed or replaced,
// since another process may be waiting on its inode. The errors are those of AcquireMarker.
func AcquireKernel(ctx context.Context, target string, wait time.Duration, operation string) (*Lock, error) {
	path := target + kernelSuffix
	return waiter{
		family: Kernel, target: target, wait: wait, interval: kernelInterval,
		attempt: func() (*Lock, error) { return tryKernelLock(path, operation) },
		holder:  func() (liveness, int) { return alive, kernelHolderPID(path) },
	}.acquire(ctx)
}

func tryKernelLock(path, operation string) (*Lock, error) {
	file, err := openKernelFile(path)
	if err != nil {
		return nil, err
	}
	lock, err := lockKernelFile(file, operation)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return lock, nil
}

func openKernelFile(path string) (*faultio.File, error) {
	// Without O_NONBLOCK, opening a named pipe at this path would block forever.
	const flags = os.O_RDWR | system.NoFollow | system.NonBlock
	file, err := faultio.OpenFile(path, flags, 0)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		file, err = faultio.OpenFile(path, flags|os.O_CREATE, 0o600)
	case errors.Is(err, syscall.EROFS), errors.Is(err, syscall.EPERM): // a read-only file can still be locked
		file, err = faultio.OpenFile(path, flags&^os.O_RDWR, 0)
	}
	if errors.Is(err, syscall.ELOOP) {
		return nil, ErrUnsafe
	}
	return file, err
}

func lockKernelFile(file *faultio.File, operation string) (*Lock, error) {
	if err := checkSingleHardLink(file); err != nil {
		return nil, err
	}
	if err := ensureFirstByte(file); err != nil {
		return nil, err
	}
	if err := errorIfLockTaken(system.TryLock(file.Fd())); err != nil {
		return nil, err
	}
	// The previous holder wrote to this file before it unlocked. Reading the file makes that order visible to Go's
	// memory model when both holders are goroutines of one process.
	if _, err := file.ReadAt(make([]byte, 1), 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, errors.Join(err, unlock(file))
	}
	// A process that ignores the locking rules may have replaced the file meanwhile, and an flock on an unlinked
	// file excludes nobody.
	if err := checkSingleHardLink(file); err != nil {
		return nil, errors.Join(err, unlock(file))
	}
	mine := newHolder(operation)
	_ = mine.write(file) // the record is informational, and an undo must get its lock even if writes fail
	return &Lock{
		check: func() error { return asErrLost(checkNotReplaced(file)) },
		release: func() error {
			_ = mine.markReleased(file)
			return errors.Join(unlock(file), file.Close())
		},
	}, nil
}

// ensureFirstByte writes one byte to an empty lock file on Windows. LoopX writes that byte if it is missing, and
// would fail instead of waiting while this process has the byte locked.
func ensureFirstByte(file *faultio.File) error {
	if runtime.GOOS != "windows" {
		return nil
	}
	info, err := file.Stat()
	if err == nil && info.Size() == 0 {
		_, err = file.WriteAt([]byte("0"), 0)
	}
	if system.InUse(err) {
		return errTaken
	}
	return err
}

// checkNotReplaced is checkSingleHardLink for a lock that is already held. It allows a second hard link, such as a
// backup tool may create, because that does not end the lock.
func checkNotReplaced(file *faultio.File) error {
	if err := checkSingleHardLink(file); !errors.Is(err, ErrUnsafe) {
		return err
	}
	return nil
}

// checkSingleHardLink fails with ErrUnsafe unless the file is a regular file with exactly one hard link, and with
// errChanged if its path no longer refers to it.
func checkSingleHardLink(file *faultio.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return ErrUnsafe
	}
	there, err := os.Lstat(file.Name())
	if errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(info, there) {
		return errChanged
	}
	if err != nil {
		return err
	}
	if stat, ok := system.Of(info); ok && stat.Links != 1 {
		return ErrUnsafe
	}
	return nil
}

func unlock(file *faultio.File) error { return system.Unlock(file.Fd()) }

func newHolder(operation string) *Holder {
	var id [8]byte
	// crypto/rand never fails: it ends the process instead.
	_, _ = rand.Read(id[:])
	return &Holder{
		AcquiredAt: time.Now().UTC().Format(pythonTime), AgentID: agentID, LockID: hex.EncodeToString(id[:]),
		Operation: operation, PID: os.Getpid(), Policy: "mutation", Schema: holderSchema,
	}
}

// markReleased records in the lock file that the lock was released normally.
func (h *Holder) markReleased(file *faultio.File) error {
	h.ReleasedAt = time.Now().UTC().Format(pythonTime)
	return h.write(file)
}

func (h *Holder) write(file *faultio.File) (err error) {
	if runtime.GOOS == "windows" {
		if file, err = openKernelFile(file.Name() + system.HolderSuffix); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, file.Close()) }()
	}
	text, err := json.Marshal(h)
	if err != nil {
		return err
	}
	if err := file.Truncate(0); err != nil {
		return err
	}
	_, err = file.WriteAt(append(text, '\n'), 0)
	return err
}

// Running returns the record of the live process that holds the kernel lock of target, or the zero value. It
// changes nothing.
func Running(target string) Holder {
	path := target + kernelSuffix
	h := readHolder(path)
	if h.PID == 0 {
		return Holder{}
	}
	file, err := system.Open(path)
	if err != nil {
		return Holder{}
	}
	defer file.Close()
	if locked, err := system.Locked(file.Fd()); err != nil || !locked {
		return Holder{} // the holder has died
	}
	h.PID = kernelHolderPID(path)
	return h
}

// kernelHolderPID returns the process id of the lock's holder. It prefers the kernel's list of locks, which
// translates process ids between namespaces and includes a holder that wrote no record.
func kernelHolderPID(path string) int {
	if info, err := os.Lstat(path); err == nil {
		if pid := system.LockHolder(info); pid > 0 {
			return pid
		}
	}
	return readHolder(path).PID
}

// readHolder returns the record of a lock that was not released, or the zero value.
func readHolder(path string) Holder {
	file, err := system.OpenFile(system.HolderPath(path), os.O_RDONLY|system.NoFollow|system.NonBlock, 0)
	if err != nil {
		return Holder{}
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxOwnerBytes))
	var h Holder
	if err != nil || json.Unmarshal(text, &h) != nil || h.Schema != holderSchema || h.ReleasedAt != "" {
		return Holder{} // the record is informational, so an invalid one is ignored
	}
	return h
}
