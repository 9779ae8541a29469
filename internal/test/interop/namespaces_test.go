//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// asInit runs a command as process 1 of a new PID namespace, as a container's entry point runs.
func asInit(argv []string) []string {
	return append([]string{"unshare", "--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"}, argv...)
}

// inNamespace runs a command in a new PID namespace, with process ids that the host is unlikely to use.
func inNamespace(argv []string) []string {
	const script = `echo $(($(cat /proc/sys/kernel/pid_max) - 500)) >/proc/sys/kernel/ns_last_pid && "$@"; exit $?`
	return asInit(append([]string{"sh", "-c", script, "sh"}, argv...))
}

func onHost(argv []string) []string { return argv }

var placements = map[string]struct{ tool, loopx func([]string) []string }{
	"tool in a container":  {asInit, onHost},
	"LoopX in a container": {onHost, inNamespace},
	"two containers":       {inNamespace, inNamespace},
}

// pauseBeforeCommit blocks LoopX's runtime between writing a new journal and renaming it.
const pauseBeforeCommit = `
const fs = require("node:fs"), rename = fs.promises.rename, gate = %q;
fs.promises.rename = (from, to) => {
  if (to === %q) {
    fs.writeFileSync(gate + ".reached", "");
    while (!fs.existsSync(gate)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  }
  return rename(from, to);
};
require("node:module").syncBuiltinESMExports();
`

// namespaceArgv previews a command without LoopX as its prober, and returns the one that executes it.
func (g goal) namespaceArgv(words ...string) []string {
	g.t.Helper()
	line := []string{program(g.t, broken), "--registry", g.registry(), "--goal-id", goalID, "--output=json", "--lock-timeout=300ms"}
	return testHost(g.t).With(withoutLoopX...).RunJSON(append(line, words...)...).OK(g.t).Next(g.t)
}

// withoutLoopX spares these tests the check of the installed LoopX, and declares nothing about namespaces.
var withoutLoopX = []string{"PATH=/usr/bin:/bin", "LOOPX_MIGRATE_SHARED_PIDS="}

func TestInteropPausedCommitSurvivesAnotherNamespace(t *testing.T) {
	t.Parallel()
	for name, in := range placements {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, dir := newGoal(t, goalV1), t.TempDir()
			gate, hook := filepath.Join(dir, "gate"), filepath.Join(dir, "pause.cjs")
			clitest.Must(t, os.WriteFile(hook, fmt.Appendf(nil, pauseBeforeCommit, gate, g.journal()), 0o600))
			words := []string{"cutover", "--to", "sqlite:", "--max-stall", "10m"}
			cutover := g.namespaceArgv(words...)
			add := testHost(t).With("TMPDIR="+dir, "NODE_OPTIONS=--require "+hook).Start(in.loopx(g.addArgv("paused"))...)
			add.AwaitPause(gate)
			refused := testHost(t).With(withoutLoopX...).RunJSON(in.tool(cutover)...)
			clitest.Must(t, os.WriteFile(gate, nil, 0o600))
			added := add.WaitJSON().OK(t)
			if refused.Exit != 7 || refused.Reason() != "lock_timeout" || name == "tool in a container" && !strings.Contains(refused.Text, "--pid=host") {
				t.Fatalf("the cutover ended with %d\n%s", refused.Exit, refused)
			}
			testHost(t).With(withoutLoopX...).RunJSON(in.tool(g.namespaceArgv(words...))...).OK(t)
			if list := g.list().OK(t); !strings.Contains(list.Text, "Work for paused") {
				t.Errorf("LoopX answered %s, and the Todo is gone", added.Text)
			}
		})
	}
}

// tryMarker takes a marker lock with LoopX's TypeScript, and prints whether it got it.
const tryMarker = `
const [io, target, wait] = process.argv.slice(1);
const { withFileMutationLock } = await import(io);
const got = await withFileMutationLock(target, async () => "granted", Number(wait)).catch((e) => e.constructor.name);
console.log(JSON.stringify({ got }));
`

func TestInteropOurLocksHoldAndExpireInAnotherNamespace(t *testing.T) {
	t.Parallel()
	io, err := filepath.Glob(filepath.Join(installed.loopx, "../../lib/*/site-packages/loopx/control_plane/effect_runtime_io.ts"))
	if err != nil || len(io) == 0 {
		t.Fatalf("LoopX's lock module was not found: %v", err)
	}
	for name, in := range placements {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, gate := newGoal(t, goalV1), filepath.Join(t.TempDir(), "gate")
			try := func(milliseconds string) string {
				return testHost(t).RunJSON(in.loopx([]string{"node", "--input-type=module", "-e", tryMarker, io[0], g.journal(), milliseconds})...).OK(t).Str("got")
			}
			env := slices.Concat(withoutLoopX, []string{"LM_FAULT_MATCH=provider-", "LM_PAUSE=1:" + gate})
			tool := testHost(t).With(env...).Start(in.tool(g.namespaceArgv("cutover", "--to", "sqlite:", "--max-stall", "10m"))...)
			tool.AwaitPause(gate)
			if got := try(fixture.Scale("300", "12000")); got != "EffectRuntimeLockTimeoutError" {
				t.Errorf("beside a live command: %s", got)
			}
			tool.Kill()
			tool.WaitJSON()
			if fixture.Long() || name == "tool in a container" { // takes up to ten seconds
				if got := try("30000"); got != "granted" {
					t.Errorf("after the kill: %s", got)
				}
			}
			testHost(t).With(withoutLoopX...).RunJSON(in.tool(g.namespaceArgv("resume"))...).OK(t)
		})
	}
}
