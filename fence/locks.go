package fence

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Held is a set of LoopX's locks that are released together.
type Held struct{ locks []*lockfile.Lock }

// Release releases the locks in reverse order. It continues after a failure and returns all errors, joined.
func (h *Held) Release() error {
	var errs []error
	for i := len(h.locks) - 1; i >= 0; i-- {
		errs = append(errs, h.locks[i].Release())
	}
	h.locks = nil
	return errors.Join(errs...)
}

// Check fails if another process has removed or replaced one of the locks. h may be nil.
func (h *Held) Check() error {
	if h == nil {
		return nil
	}
	for _, lock := range h.locks {
		if err := lock.Check(); err != nil {
			return err
		}
	}
	return nil
}

// LockTargets lists the paths that LoopX's writers lock for a Goal. stateFile may be empty.
func LockTargets(place authority.Place, stateFile string) []string {
	var targets []string
	for _, step := range lockOrder(place, LockRequest{StateFile: stateFile, Legacy: &LegacyLocks{}}) {
		targets = append(targets, step.target)
	}
	return targets
}

// LockRequest says which of LoopX's writers to keep out.
type LockRequest struct {
	StateFile string // resolved path of the state file; empty if unknown
	Wait      time.Duration
	Operation string // written to the holder record of kernel locks
	// Legacy is set if the Markdown files are the authority or are about to become it.
	Legacy *LegacyLocks
}

// LegacyLocks requests the additional locks for Markdown files: that of the lease folder (even if the
// folder does not exist yet), that of the registry (which LoopX never waits for), and that of the writer
// fence.
type LegacyLocks struct {
	Registry string // the registry's path; empty if unknown
}

// Lock takes the locks of LoopX's writers in LoopX's order: maintenance, Todo writers, state file, lease
// writers, leases, then for Markdown files the registry and the writer fence, and last the journal. Where a
// path has both a marker lock and a kernel lock, the marker is taken first. After a failure no lock is
// held.
//
// For a write to a store, LoopX 2.1.1 takes only the maintenance and journal locks. The others keep out
// older writers and updates of the state file (docs/formats.md, "Locks").
func Lock(ctx context.Context, place authority.Place, request LockRequest) (*Held, error) {
	if err := checkPlace(place); err != nil {
		return nil, err
	}
	for end := time.Now().Add(request.Wait); ; {
		held, failed, err := lockAll(ctx, lockOrder(place, request), request)
		if _, busy := errors.AsType[*lockfile.BusyError](err); !busy || !failed.noWait || time.Now().After(end) {
			return held, err
		}
		// The migration of another Goal may hold the registry's lock. Wait for it without holding this
		// Goal's locks, which cannot deadlock and does not block the Goal's writers.
		failed.noWait = false
		remaining := LockRequest{Wait: time.Until(end), Operation: request.Operation}
		if held, _, err = lockAll(ctx, []lockStep{failed}, remaining); err != nil {
			return nil, err
		}
		if err := held.Release(); err != nil {
			return nil, err
		}
	}
}

// lockAll takes all locks or none. With an error, it returns the step that failed.
func lockAll(ctx context.Context, steps []lockStep, request LockRequest) (*Held, lockStep, error) {
	held := &Held{}
	for _, step := range steps {
		if err := held.acquire(ctx, step, request); err != nil {
			return nil, step, errors.Join(err, held.Release())
		}
	}
	return held, lockStep{}, nil
}

type lockStep struct {
	target string
	kernel bool // take a kernel lock as well as the marker lock
	noWait bool // never waited for while other locks are held
}

func lockOrder(place authority.Place, request LockRequest) []lockStep {
	steps := []lockStep{
		{target: place.MaintenanceLock()},
		{target: place.TodoWriterLock(), kernel: true},
	}
	// A move between stores must not recreate the folder of a project that was renamed.
	_, err := os.Stat(filepath.Dir(request.StateFile))
	hasFolder := !os.IsNotExist(err)
	if request.StateFile != "" && (hasFolder || request.Legacy != nil) {
		steps = append(steps, lockStep{target: request.StateFile, kernel: true})
	}
	steps = append(steps, lockStep{target: place.LeaseWriterLock(), kernel: true})
	if _, err := os.Stat(place.LeaseDir()); err == nil || request.Legacy != nil {
		steps = append(steps, lockStep{target: place.LeaseLock(), kernel: true})
	}
	if request.Legacy != nil {
		if registry := request.Legacy.Registry; registry != "" {
			steps = append(steps, lockStep{target: registry, kernel: true, noWait: true})
		}
		steps = append(steps, lockStep{target: place.WriterFence()})
	}
	return append(steps, lockStep{target: place.Journal()})
}

func (h *Held) acquire(ctx context.Context, step lockStep, request LockRequest) error {
	if err := atomicfile.MkdirAll(filepath.Dir(step.target), 0o700); err != nil {
		return fmt.Errorf("make the folder of a lock: %w", err)
	}
	wait := request.Wait
	if step.noWait {
		wait = 0
	}
	marker, err := lockfile.AcquireMarker(ctx, step.target, wait)
	if err != nil {
		return err
	}
	h.locks = append(h.locks, marker)
	if !step.kernel {
		return nil
	}
	kernel, err := lockfile.AcquireKernel(ctx, step.target, wait, request.Operation)
	if err != nil {
		return err
	}
	h.locks = append(h.locks, kernel)
	return nil
}
