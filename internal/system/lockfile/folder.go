package lockfile

import (
	"context"
	"errors"
	"path/filepath"
	"runtime"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// AcquireFolderOf takes a kernel lock on the folder that contains target. It creates no file, so a reading command
// leaves nothing behind, whichever user runs it. Where a folder cannot be locked, as on Windows and NFS, it is
// [AcquireKernel].
func AcquireFolderOf(ctx context.Context, target string, wait time.Duration, operation string) (*Lock, error) {
	return waiter{
		family:   Kernel,
		target:   target,
		wait:     wait,
		interval: kernelInterval,
		attempt:  func() (*Lock, error) { return tryFolderLock(target, operation) },
		holder:   func() (liveness, int) { return alive, 0 },
	}.acquire(ctx)
}

func tryFolderLock(target, operation string) (*Lock, error) {
	if runtime.GOOS == "windows" {
		return tryKernelLock(target+kernelSuffix, operation)
	}
	folder, err := system.Open(filepath.Dir(target))
	if err != nil {
		return nil, err
	}
	isFree, err := system.TryLock(folder.Fd())
	if isFree {
		return &Lock{
			check:   func() error { return nil },
			release: func() error { return errors.Join(system.Unlock(folder.Fd()), folder.Close()) },
		}, nil
	}
	folder.Close()
	if err != nil {
		return tryKernelLock(target+kernelSuffix, operation)
	}
	return nil, errTaken
}
