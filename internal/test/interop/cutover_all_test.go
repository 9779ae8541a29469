//go:build interop && linux

package interop

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// manyGoals is a machine with Markdown Goals g0, g1, ... that LoopX 1.2.0 made, each in its own project.
type manyGoals struct {
	clitest.Host
	tmp string
}

func newManyGoals(t testing.TB, count int) *manyGoals {
	m := &manyGoals{Host: hostWithHome(t), tmp: t.TempDir()}
	m.Env = []string{"TMPDIR=" + m.tmp}
	for i := range count {
		id := fmt.Sprint("g", i)
		project := filepath.Join(m.Home, id)
		clitest.Must(t, os.Mkdir(project, 0o700))
		testHost(t).With("HOME="+m.Home).In(project).RunJSON(earlier("1.2.0"), "--runtime-root", m.runtime(), "--format", "json",
			"bootstrap", "--project", project, "--objective", "Ship it", "--goal-id", id).OK(t)
	}
	return m
}

func (m *manyGoals) runtime() string  { return filepath.Join(m.Home, "runtime") }
func (m *manyGoals) registry() string { return filepath.Join(m.runtime(), "registry.global.json") }

func (m *manyGoals) argv(words ...string) []string {
	return append([]string{program(m.T, built), "--registry", m.registry(), "--output=json", lockWait}, words...)
}

func (m *manyGoals) cutover(target string, flags ...string) []string {
	return m.argv(append(cutoverTo(target, "--all", "--writers-stopped", "--handoff-mode=soft_claim", "--yes"), flags...)...)
}

// wrap puts a script before LoopX. It runs in $HOME for a listing, and $goal names the Goal.
func (m *manyGoals) wrap(script string) {
	path := filepath.Join(m.Home, "bin", "loopx")
	clitest.Must(m.T, os.MkdirAll(filepath.Dir(path), 0o700))
	clitest.Must(m.T, os.WriteFile(path, fmt.Appendf(nil, `#!/bin/sh
real='%s'
case " $* " in " --version "|*" quota "*) exec "$real" "$@";; esac
for word; do goal=${word#--goal-id=}; done
cd "$HOME"
await() { until [ -e "$1" ]; do sleep 0.05; done; }
%s
exec "$real" "$@"
`, installed.loopx, script), 0o700))
	// Two processors allow two Goals at a time.
	m.Env = append(m.Env, "PATH="+filepath.Dir(path)+":"+os.Getenv("PATH"), "GOMAXPROCS=2")
}

// nodeStarts has each Node.js log its start. It returns the variable for that, and what counts the
// background processes of LoopX and the other starts.
func nodeStarts(t testing.TB) (variable string, count func() (background, other int)) {
	script := filepath.Join(t.TempDir(), "log.cjs")
	clitest.Must(t, os.WriteFile(script, []byte(`if (require("node:worker_threads").isMainThread)
  require("node:fs").appendFileSync(__filename + ".log", process.argv.includes("--info") ? "b" : "o");`), 0o600))
	return "NODE_OPTIONS=--require=" + script, func() (int, int) {
		log, _ := os.ReadFile(script + ".log") // it is missing before the first start
		return bytes.Count(log, []byte("b")), bytes.Count(log, []byte("o"))
	}
}

func statusesOf(a clitest.Result) string {
	var statuses []string
	rows, _ := a.At("facts", "goals").([]any)
	for _, row := range rows {
		fields, _ := row.(map[string]any)
		goal := clitest.Result{Fields: fields}
		statuses = append(statuses, strings.TrimSuffix(goal.Str("status")+":"+goal.Str("facts", "loopx", "status"), ":"))
	}
	return strings.Join(statuses, " ")
}

func nothingIsLeft(t testing.TB, tmp string) {
	t.Helper()
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("temporary files: %v, %v", left, err)
	}
	for _, process := range processes() {
		if env, err := os.ReadFile(filepath.Join(process, "environ")); err == nil && bytes.Contains(env, []byte("TMPDIR="+tmp)) {
			args, _ := os.ReadFile(filepath.Join(process, "cmdline"))
			t.Errorf("still running: %q", args)
		}
	}
}

// The check of g1 fails, but only after g2 has been moved and listed.
func TestAllChecksBesideLaterMoves_Slow(t *testing.T) {
	t.Parallel()
	m := newManyGoals(t, 4)
	m.wrap(`case $goal in
g0) "$real" "$@"; ls runtime/authority/provider-*.json >moved-with-g0; exit;;
g1) await g2-listed; echo '{"ok":false,"error_code":"store_locked"}'; exit 1;;
g2) "$real" "$@" && exec touch g2-listed;;
esac`)
	logging, starts := nodeStarts(t)
	a := m.With(logging).RunJSON(m.cutover("sqlite")...)
	if got := statusesOf(a); a.Exit != 6 || a.Reason() != "loopx_check_failed" || got != "done:checked failed:failed done:checked ready:compatible" ||
		!slices.Contains(a.Next(t), "--goal-id=g1") {
		t.Errorf("%s\n%s", got, a)
	}
	if moved, err := os.ReadFile(filepath.Join(m.Home, "moved-with-g0")); bytes.Count(moved, []byte("\n")) != 1 {
		t.Errorf("a second Goal moved before the first had passed: %s, %v", moved, err)
	}
	// All Goals share one background process. The failed check is repeated in another, which its question about a turn starts.
	if background, other := starts(); background != 2 || other != 1 {
		t.Errorf("want 2 starts of Node.js by LoopX and 1 for its version, got %d and %d", background, other)
	}
	nothingIsLeft(t, m.tmp)
}

func TestAllInterruptedInTwoChecks_Slow(t *testing.T) {
	t.Parallel()
	m := newManyGoals(t, 4)
	m.wrap(`[ $goal = g0 ] || [ -e again ] || { touch $goal-begun; await never; }`)
	p := m.Start(m.cutover("sqlite")...)
	clitest.Await(t, "two checks run", func() bool {
		begun, err := filepath.Glob(filepath.Join(m.Home, "*-begun"))
		return err == nil && len(begun) == 2
	})
	p.Signal(os.Interrupt)
	if a := p.WaitJSON(); a.Exit != 130 || statusesOf(a) != "done:checked done done ready:compatible" {
		t.Errorf("%s\n%s", statusesOf(a), a)
	}
	nothingIsLeft(t, m.tmp)
	clitest.Must(t, os.WriteFile(filepath.Join(m.Home, "again"), nil, 0o600))
	if a := m.RunJSON(m.cutover("sqlite")...).OK(t); statusesOf(a) != "skipped skipped skipped done:checked" {
		t.Errorf("want only the last Goal moved\n%s", a)
	}
}

// This LoopX fails wherever another Goal has been listed before.
func TestAllBlamesNoGoalForASharedProcess_Slow(t *testing.T) {
	t.Parallel()
	m := newManyGoals(t, 2)
	m.wrap(`case "$*" in *--dry-run*) exec "$real" "$@";; esac; mkdir "$TMPDIR/used" || { touch failed-once; exit 1; }`)
	a := m.RunJSON(m.cutover("sqlite")...).OK(t)
	if _, err := os.Stat(filepath.Join(m.Home, "failed-once")); err != nil || statusesOf(a) != "done:checked done:checked" {
		t.Errorf("%v\n%s", err, a)
	}
	nothingIsLeft(t, m.tmp)
}

func TestAllSharesOneProcessInEachStore_Slow(t *testing.T) {
	t.Parallel()
	m, db := newManyGoals(t, 3), pgtest.New(t)
	server := []string{"--postgres", db.Cluster.Cluster.URL(db.Name, pgtest.Admin), "--tenant", "shop"}
	m.RunJSON(m.argv(append(server, "pg", "install", "--yes")...)...).OK(t)
	const checked = "done:checked done:checked done:checked"
	for _, step := range []struct {
		want string
		argv []string
	}{
		{checked, m.cutover("file")},
		{checked, m.cutover("postgres", withAccepted(server, "needs_service_runtime", "rehearsal_missing")...)},
		{"promoted:checked promoted:checked promoted:checked", m.argv(append(server, "status", "--all", "--check-loopx")...)},
		{checked, m.argv(append(server, "rollback", "--all", "--yes")...)},
	} {
		logging, starts := nodeStarts(t)
		a := m.With(logging).RunJSON(step.argv...).OK(t)
		if background, other := starts(); background != 1 || other != 1 || statusesOf(a) != step.want {
			t.Errorf("%q: %d background processes, %d other starts of Node.js: %s", step.argv, background, other, statusesOf(a))
		}
		nothingIsLeft(t, m.tmp)
	}
}

// The move is paused before it has frozen the Goal.
func TestBackgroundProcessStartsBeforeTheMoveEnds(t *testing.T) {
	t.Parallel()
	g, tmp, gate := newGoal(t, goalV1), t.TempDir(), filepath.Join(t.TempDir(), "gate")
	logging, starts := nodeStarts(t)
	p := testHost(t).With(logging, "TMPDIR="+tmp, "LM_PAUSE=1:"+gate, "LM_FAULT_MATCH=provider-").Start(append([]string{program(t, broken), "--registry", g.registry(), "--runtime-root", g.runtime(), "--goal-id", goalID, "--output=json"}, cutoverTo("sqlite", "--yes")...)...)
	clitest.Await(t, "the move waits and the background process runs", func() bool {
		_, err := os.Stat(gate + ".reached")
		background, _ := starts()
		return err == nil && background > 0
	})
	clitest.Must(t, os.WriteFile(gate, nil, 0o600))
	wantLoopXReport(t, p.WaitJSON().OK(t), "checked", newest)
	if background, other := starts(); background != 1 || other != 1 {
		t.Errorf("Node.js was started %d times by LoopX and %d times for its version", background, other)
	}
	nothingIsLeft(t, tmp)
}
