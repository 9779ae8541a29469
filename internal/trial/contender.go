package trial

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/lockfile"
)

const (
	contendArgument = "__contend"
	answerExcluded  = "excluded"
)

// canStartSelf is set in a program whose main calls Serve. Any other program must not be started again,
// so it contends through a second open file.
var canStartSelf atomic.Bool

// Serve acts as the trial's second process if args ask for that, and reports whether they did.
func Serve(args []string, out io.Writer) bool {
	canStartSelf.Store(true)
	if len(args) != 2 || args[0] != contendArgument {
		return false
	}
	_, _ = io.WriteString(out, tryHeldLocks(context.Background(), args[1])) // no answer fails the trial
	return true
}

var lockKinds = []func(context.Context, string) (*lockfile.Lock, error){
	func(ctx context.Context, target string) (*lockfile.Lock, error) {
		return lockfile.AcquireMarker(ctx, target, 0)
	},
	func(ctx context.Context, target string) (*lockfile.Lock, error) {
		return lockfile.AcquireKernel(ctx, target, 0, "loopx-migrate trial")
	},
}

func tryHeldLocks(ctx context.Context, target string) string {
	for _, acquire := range lockKinds {
		lock, err := acquire(ctx, target)
		if err == nil {
			err = errors.Join(errors.New("a lock was granted twice"), lock.Release())
		}
		if _, busy := errors.AsType[*lockfile.BusyError](err); !busy {
			return err.Error()
		}
	}
	return answerExcluded
}

// checkLockExclusion holds both locks against a contender. Releasing the marker renames an open file.
func checkLockExclusion(ctx context.Context, target string) (err error) {
	for _, acquire := range lockKinds {
		lock, failed := acquire(ctx, target)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, lock.Release()) }()
	}
	answer, err := runContender(ctx, target)
	if err == nil && answer != answerExcluded {
		return fmt.Errorf("the second process answered %q", answer)
	}
	return err
}

func runContender(ctx context.Context, target string) (string, error) {
	// Linux treats two open files of one process as it treats two processes.
	if !canStartSelf.Load() || runtime.GOOS == "linux" && os.Getenv(Variable) != "1" {
		return tryHeldLocks(ctx, target), nil
	}
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	answer, err := exec.CommandContext(ctx, self, contendArgument, target).Output()
	return string(answer), err
}
