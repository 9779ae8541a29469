package hook

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// ServeWord is the argument that makes the exec-gateway command serve the hook until its input is closed.
const ServeWord = "serve"

const (
	watchInterval = 100 * time.Millisecond
	// A program that does not start may still be being copied, so it is tried again.
	trialInterval = 2 * time.Second
	trialTimeout  = 30 * time.Second
)

// WhileCurrent returns a context for the hook's gateway. It ends when the hook is removed, so that no connection stays
// open. It also ends when the hook gets another URL or program, for which the hook starts a new gateway.
func (u User) WhileCurrent(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := context.WithCancel(ctx)
	first, err := u.readSettings()
	if err != nil {
		return ctx, stop
	}
	running, _ := os.Stat(first.Program) // if it is gone, any program replaces it
	go func() {
		defer stop()
		u.awaitOtherServer(ctx, first.Postgres)
	}()
	go func() {
		defer stop()
		u.awaitOtherProgram(ctx, running)
	}()
	return ctx, stop
}

// awaitOtherServer returns once the hook is removed or has another URL.
func (u User) awaitOtherServer(ctx context.Context, url string) {
	for lockfile.Pause(ctx, watchInterval) == nil {
		now, err := u.readSettings()
		isRemoved := errors.Is(err, fs.ErrNotExist)
		if isRemoved || (err == nil && now.Postgres != url) {
			return
		}
	}
}

// awaitOtherProgram returns once the hook would start another program than the running one, and that one starts.
func (u User) awaitOtherProgram(ctx context.Context, running fs.FileInfo) {
	for pause := watchInterval; lockfile.Pause(ctx, pause) == nil; {
		pause = watchInterval
		now, _ := u.readSettings() // without them there is no program
		found, err := os.Stat(now.Program)
		if err != nil || isSameProgram(found, running) {
			continue
		}
		if u.canServe(ctx, now.Program) {
			return
		}
		pause = trialInterval
	}
}

// isSameProgram also compares the time, since some systems let a running program be overwritten.
func isSameProgram(found, running fs.FileInfo) bool {
	return running != nil && os.SameFile(found, running) && found.ModTime().Equal(running.ModTime())
}

// canServe starts a gateway whose input is closed, so that it prints its socket and ends. Like any other, it first
// installs its own release's hook files.
func (u User) canServe(ctx context.Context, program string) bool {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	out, err := u.commandAsHook(ctx, program, "exec-gateway", ServeWord).Output()
	return err == nil && strings.HasSuffix(string(out), ".sock\n")
}

// commandAsHook prepares a program as plain.cjs starts it.
func (u User) commandAsHook(ctx context.Context, program string, args ...string) *exec.Cmd {
	child := exec.CommandContext(ctx, program, args...)
	child.Env = []string{"HOME=" + u.Home, "LOOPX_MIGRATE_CONFIG=off"}
	child.Dir = "/"
	child.WaitDelay = time.Second
	return child
}

// DescribeOutdatedGateway says why the agents' gateway may not be the running program, or returns "".
//
// The hook keeps the path that it was installed from, so an upgrade to another path does not reach it. At the same
// path, each gateway installs its own files; those of releases up to 0.15.0 do not end when their program is replaced.
func (u User) DescribeOutdatedGateway(running string) string {
	s, errSettings := u.readSettings()
	own, errOwn := os.Stat(running)
	started, errStarted := os.Stat(s.Program)
	switch {
	case errors.Join(errSettings, errOwn, errStarted) != nil: // the check of the hook reports a missing program
		return ""
	case !os.SameFile(own, started):
		return "the hook starts " + s.Program + " for agents, and this program is " + running
	case slices.ContainsFunc(hookFiles(), s.lacks):
		return "agents may still use an earlier release's gateway"
	}
	return ""
}
