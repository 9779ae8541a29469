// Package lockfile acquires the two kinds of file lock that LoopX's writers use.
//
// A marker lock is the file TARGET.ts-effect.lock, created exclusively, which names its owner by process id and
// token; LoopX's TypeScript writers use it. A kernel lock is an flock on TARGET.lock, whose content is only
// informational; LoopX's Python writers use it. Neither kind excludes the other, so a caller that must stop all
// writers takes both, the marker first.
//
// The rules and file formats are LoopX's (effect_runtime_io.ts, file_lock.py), since LoopX and this program must
// understand each other's locks.
//
// LoopX removes a marker whose process id it cannot see, which is wrong across PID namespaces. But it must first
// create the marker's claim file, and it respects a file without a process id for ten seconds after its last
// change. This package therefore holds the claim as long as the marker, puts no process id in the claim, and keeps
// renewing both files. It also pins each of them: it holds an flock on the file, which shows that the owner is
// alive. It removes another process's marker only when the owner is known to be dead; see liveness.go.
package lockfile

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// Family is one of the two kinds of lock.
type Family string

// The kinds of lock.
const (
	Marker Family = "marker"
	Kernel Family = "kernel"
)

// BusyError reports that another process held the lock for the whole waiting time. Nothing was changed.
type BusyError struct {
	Target string // base name of the locked file
	Family Family
	PID    int // the holder, or 0 if unknown
	Waited time.Duration
	// Invisible says that no such process is visible, but it may run in another PID namespace.
	Invisible bool
}

// Error names family, target, holder and the time waited.
func (e *BusyError) Error() string {
	holder := "an unknown process"
	if e.PID != 0 {
		holder = fmt.Sprintf("process %d", e.PID)
	}
	return fmt.Sprintf("%s lock of %s is held by %s (waited %s)",
		e.Family, e.Target, holder, e.Waited.Round(time.Millisecond))
}

// Errors other than BusyError.
var (
	// ErrLost means that another process considered the lock abandoned and took it over, so both processes may
	// have written.
	ErrLost = errors.New("the lock was taken over by another process")
	// ErrUnsafe means that the lock's path is not a regular file with exactly one hard link. Whatever is there is
	// left untouched.
	ErrUnsafe = errors.New("the lock's path holds something that is not a lock file")
)

// Lock is an acquired lock. It is held until Release or the end of the process.
type Lock struct {
	once       sync.Once
	check      func() error
	release    func() error
	releaseErr error
}

var heldLocks atomic.Int64

// Holding reports whether this process holds any lock.
func Holding() bool { return heldLocks.Load() > 0 }

// Check fails with ErrLost if another process has removed or replaced the lock.
func (l *Lock) Check() error { return l.check() }

// Release releases the lock. A second call returns the result of the first. An error does not mean that the lock
// is still held; ErrLost means that it was lost before the call.
func (l *Lock) Release() error {
	l.once.Do(func() {
		l.releaseErr = l.release()
		heldLocks.Add(-1)
	})
	return l.releaseErr
}

// The results of an attempt to lock, other than success and real errors.
var (
	errTaken    = errors.New("taken")           // another process holds the lock: wait and retry
	errChanged  = errors.New("changed, retry")  // the lock may be free now: retry at once, even after the deadline
	errReplaced = errors.New("not what we saw") // the path now refers to another file
)

// waiter retries a lock until it is acquired or the waiting time has passed.
type waiter struct {
	family   Family
	target   string
	wait     time.Duration
	interval time.Duration // between two attempts, on average
	attempt  func() (*Lock, error)
	holder   func() (liveness, int)
}

func (w waiter) acquire(ctx context.Context) (*Lock, error) {
	if err := makeParentDir(w.target); err != nil {
		return nil, w.wrapError(err)
	}
	start := time.Now()
	for taken := false; ; {
		switch err := context.Cause(ctx); {
		case err != nil && taken: // the context ended right after a pause
			return nil, fmt.Errorf("%w: %w", w.busyError(start), err)
		case err != nil:
			return nil, w.wrapError(err)
		}
		lock, err := w.attempt()
		switch {
		case err == nil:
			heldLocks.Add(1)
			return lock, nil
		case errors.Is(err, errChanged):
			continue
		case !errors.Is(err, errTaken):
			return nil, w.wrapError(err)
		}
		taken = true
		left := w.wait - time.Since(start)
		if left <= 0 {
			return nil, w.busyError(start)
		}
		turn := w.interval/2 + rand.N(w.interval) // jitter, to avoid lockstep with a holder that relocks at once
		if err := Pause(ctx, min(left, turn)); err != nil {
			return nil, fmt.Errorf("%w: %w", w.busyError(start), err)
		}
	}
}

func (w waiter) busyError(start time.Time) *BusyError {
	state, pid := w.holder()
	return &BusyError{Target: filepath.Base(w.target), Family: w.family, PID: pid, Invisible: state == invisible, Waited: time.Since(start)}
}

func (w waiter) wrapError(err error) error {
	return fmt.Errorf("%s lock of %s: %w", w.family, filepath.Base(w.target), err)
}

// Pause sleeps for d, or returns the context's cause if the context ends first. It is the pause for any retry loop
// that waits for another process, not only for locks.
func Pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}

// makeParentDir creates the lock's directory if it is missing, as LoopX does, since a target that does not exist
// yet can be locked. Locks do not survive a power loss, so nothing is synced.
func makeParentDir(target string) error {
	dir := filepath.Dir(target)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return faultio.MkdirAll(dir, 0o700)
}
