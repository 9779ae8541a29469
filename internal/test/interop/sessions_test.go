//go:build interop && linux

package interop

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// sessions has one session for each LoopX, which all Goals share as those of a machine do.
var sessions = struct {
	sync.Mutex
	byPath map[string]*loopx.Session
}{byPath: map[string]*loopx.Session{}}

func closeSessions() (err error) {
	for _, s := range sessions.byPath {
		err = errors.Join(err, s.Close())
	}
	return err
}

// sharedSession uses the same background process as the commands of a testHost.
func sharedSession(t testing.TB, program string) *loopx.Session {
	sessions.Lock()
	defer sessions.Unlock()
	if sessions.byPath[program] == nil {
		sessions.byPath[program] = newSession(t, program, append(testHost(t).Env, "LOOPX_EFFECT_RUNTIME_IDLE_MS=600000")...)
	}
	return sessions.byPath[program]
}

// newSession runs commands as forks of one Python, which takes a third of the time.
func newSession(t testing.TB, program string, env ...string) *loopx.Session {
	installation := (&loopx.Installation{Program: program, Timeout: patience}).In(installed.home)
	found, err := installation.Find(t.Context())
	clitest.Must(t, err)
	s, err := installation.Session(found, nil)
	clitest.Must(t, err)
	s.Env = slices.Concat(s.Env, []string{runMark + "=" + installed.mark}, env)
	s.ShareImports()
	return s
}

// withoutSelfScan gives an earlier release's quota command an empty folder to scan for private material. By default
// it scans LoopX's own source, which takes several seconds and does not depend on the Goal.
func withoutSelfScan(program string, args []string) []string {
	isEarlier := strings.HasPrefix(program, environmentOf(newest)+"-")
	if !isEarlier || !slices.Contains(args, "quota") {
		return args
	}
	return append(slices.Clone(args), "--scan-root", filepath.Join(installed.home, "empty"))
}

// runLoopX runs a command of LoopX that names its Goal by flags. An unchanged release runs as a fork, except in
// benchmarks. Wrappers and private copies start a new Python, as do the commands of users and hosts.
func runLoopX(t testing.TB, argv []string) clitest.Result {
	t.Helper()
	if _, isBenchmark := t.(*testing.B); isBenchmark || !strings.HasPrefix(argv[0], environmentOf(newest)) {
		return testHost(t).RunJSON(argv...)
	}
	installation := (&loopx.Installation{Timeout: patience}).In(t.TempDir())
	args := withoutSelfScan(argv[0], argv[1:])
	stdout, stderr, exit, err := sharedSession(t, argv[0]).For(installation).Output(context.Background(), args...)
	r := clitest.NewResult(argv, exit, stdout, stderr)
	if err != nil || r.Fields == nil {
		t.Fatalf("want a JSON object (%v)\n%s", err, r)
	}
	return r
}
