package fscheck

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

	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

const (
	contendArgument = "__contend"
	answerExcluded  = "excluded"
)

// canStartSelf is set in a program whose main calls Serve. Any other program must not be started a second time, so
// it tests the locks through a second open file instead.
var canStartSelf atomic.Bool

// Serve acts as the second process of the lock test if args ask for that, and reports whether they did.
func Serve(args []string, out io.Writer) bool {
	canStartSelf.Store(true)
	if len(args) != 2 || args[0] != contendArgument {
		return false
	}
	_, _ = io.WriteString(out, tryHeldLocks(context.Background(), args[1])) // without this output the lock test fails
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

// tryHeldLocks tries to take both kinds of lock while they are held. It returns answerExcluded if both are refused
// as busy, and otherwise the error's text.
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

// checkLockExclusion takes both kinds of lock, and checks that a contender can take neither. Releasing the marker
// lock also tests that an open file can be renamed.
func checkLockExclusion(ctx context.Context, target string) (err error) {
	for _, acquire := range lockKinds {
		lock, failed := acquire(ctx, target)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, lock.Release()) }()
	}
	answer, err := runLockContender(ctx, target)
	if err == nil && answer != answerExcluded {
		return fmt.Errorf("the second process answered %q", answer)
	}
	return err
}

func runLockContender(ctx context.Context, target string) (string, error) {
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
