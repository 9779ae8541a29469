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

// sessionKey names a LoopX, and the TMPDIR in which it keeps its background process.
type sessionKey struct{ program, tmp string }

// sessions are shared by all Goals, as a machine's background process is.
var sessions = struct {
	sync.Mutex
	byKey map[sessionKey]*loopx.Session
}{byKey: map[sessionKey]*loopx.Session{}}

func closeSessions() (err error) {
	for _, s := range sessions.byKey {
		err = errors.Join(err, s.Close())
	}
	return err
}

// sharedSession uses the same background process as the commands of a testHost.
func sharedSession(t testing.TB, program string) *loopx.Session {
	return findOrStartSession(t, sessionKey{program, "tmp"})
}

// chooseSession gives authority-archive a background process of its own. While it works on a history, that process
// answers nothing else for many seconds, and LoopX gives up on most other requests after ten.
func chooseSession(t testing.TB, argv []string) *loopx.Session {
	if slices.Contains(argv, "authority-archive") {
		return findOrStartSession(t, sessionKey{argv[0], "archive-tmp"})
	}
	return sharedSession(t, argv[0])
}

func findOrStartSession(t testing.TB, key sessionKey) *loopx.Session {
	sessions.Lock()
	defer sessions.Unlock()
	if sessions.byKey[key] == nil {
		tmp := filepath.Join(installed.home, key.tmp)
		sessions.byKey[key] = newSession(t, key.program, "TMPDIR="+tmp, "LOOPX_EFFECT_RUNTIME_IDLE_MS=600000")
	}
	return sessions.byKey[key]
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
	isEarlier := strings.HasPrefix(program, environmentOf(packaged)+"-")
	if !isEarlier || !slices.Contains(args, "quota") {
		return args
	}
	return append(slices.Clone(args), "--scan-root", filepath.Join(installed.home, "empty"))
}

// runLoopX runs a command of LoopX that names its Goal by flags. An unchanged release runs as a fork, except in
// benchmarks. Wrappers and private copies start a new Python, as do the commands of users and hosts.
func runLoopX(t testing.TB, argv []string) clitest.Result {
	t.Helper()
	isUnchanged := argv[0] == installed.loopx || strings.HasPrefix(argv[0], environmentOf(packaged))
	if _, isBenchmark := t.(*testing.B); isBenchmark || !isUnchanged {
		return testHost(t).RunJSON(argv...)
	}
	installation := (&loopx.Installation{Timeout: patience}).In(t.TempDir())
	args := withoutSelfScan(argv[0], argv[1:])
	stdout, stderr, exit, err := chooseSession(t, argv).For(installation).Output(context.Background(), args...)
	r := clitest.NewResult(argv, exit, stdout, stderr)
	if err != nil || r.Fields == nil {
		t.Fatalf("want a JSON object (%v)\n%s", err, r)
	}
	return r
}
