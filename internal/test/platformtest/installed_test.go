//go:build faultinject && installed

package platformtest

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func (g goal) loopx(words ...string) result {
	g.Helper()
	return g.exec(append([]string{"loopx", "--registry", g.registry(), "--runtime-root", g.path("runtime"), "--format", "json"}, append(words, "--goal-id", g.id)...)...)
}

func (g goal) add(text string) result {
	g.Helper()
	return g.loopx("todo", "add", "--role", "agent", "--text", text, "--task-class", "advancement_task")
}

func (g goal) besideLoopX() goal {
	return g.with("PATH="+os.Getenv("PATH"), "LOOPX_USAGE_PING=0", "LOOPX_EFFECT_RUNTIME_IDLE_MS=60000")
}

func TestPlatformLoopXWorksThroughout(t *testing.T) {
	for kind, source := range sources {
		t.Run(kind, func(t *testing.T) {
			g := source(t, "g").besideLoopX()
			g.previewAndExecute(g.cutover()...)
			g.expect(g.add("Added in SQLite"), 0, "sqlite")
			g.previewAndExecute(g.rollback()...)
			g.requireLiveOn(kind)
			if kind == "file" { // LoopX 2.1 only reads Markdown
				g.expect(g.add("Added afterwards"), 0)
			}
			g.expect(g.loopx("todo", "list"), 0, "Added in SQLite")
		})
	}
}

const holdWithLoopX = `
import pathlib, sys
from loopx import file_lock
with getattr(file_lock, sys.argv[1])(pathlib.Path(sys.argv[2]), timeout_seconds=0.2):
    print("held", flush=True)
    sys.stdin.read()
`

func TestPlatformLoopXsOwnLocks(t *testing.T) {
	// Python finds its virtual environment by its own path, and the Goal's PATH lacks that folder.
	python, err := exec.LookPath("python")
	require.NoError(t, err)
	for _, function := range []string{"exclusive_file_lock", "exclusive_mutation_file_lock"} {
		t.Run(function, func(t *testing.T) {
			g := journalGoal(t, "g")
			argv := []string{python, "-c", holdWithLoopX, function, g.stateFile()}
			cutover, holder := g.preview(g.cutover("--lock-timeout=50ms")...), g.command(argv...)
			input, err := holder.StdinPipe()
			require.NoError(t, err)
			output, err := holder.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, holder.Start())
			_, err = bufio.NewReader(output).ReadString('\n')
			require.NoError(t, err)
			g.expect(g.exec(cutover...), 7, "lock_timeout")
			require.NoError(t, input.Close())
			require.NoError(t, holder.Wait())

			stall := g.gate(selector, 1)
			finish := stall.hold(stall.command(g.preview(g.cutover()...)...))
			refused, want := g.exec(argv...), "LockAcquireTimeoutError"
			if strings.Contains(refused.text, "[Errno 0]") { // Wine 8 refuses the lock without setting errno
				want = "msvcrt.LK_NBLCK"
			}
			g.expect(refused, 1, want)
			g.expect(finish(), 0)
		})
	}
}

func TestPlatformPostgreSQL(t *testing.T) {
	server := os.Getenv("LM_TEST_POSTGRES")
	g := journalGoal(t, "g").with("LOOPX_MIGRATE_POSTGRES="+server, "LOOPX_MIGRATE_TENANT=platform")
	before := g.read(g.journal())
	g.previewAndExecute("pg", "install")
	g.previewAndExecute(g.accepting([]string{"cutover", "--to", server, "--max-stall", "10m"}, "gateway_unsupported", "needs_service_runtime", "rehearsal_missing")...)
	g.requireLiveOn("postgresql")
	g.previewAndExecute("rollback")
	if g.read(g.journal()) != before {
		t.Error("the journal differs after the rollback")
	}
}

func TestPlatformRehearsalAndReport(t *testing.T) {
	g := journalGoal(t, "g")
	out := tempDir(t)
	g.expect(g.run("rehearse", "--arms", "file,sqlite", "--out", filepath.Join(out, "rehearsal.json")), 0)
	g.previewAndExecute(g.cutover()...)
	g.expect(g.run("report", "--to", filepath.Join(out, "bundle")), 0)
}
