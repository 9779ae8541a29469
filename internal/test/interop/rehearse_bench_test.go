//go:build interop && linux

package interop

import (
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// smallGoal is made by LoopX, in SQLite, with two agents and one Todo.
func smallGoal(b *testing.B) goal {
	g := goal{b, b.TempDir(), fixture.SHA256([]byte(goalID))}
	g.bootstrapSmall(installed.loopx)
	return g
}

func (g goal) bootstrapSmall(loopx string) {
	project := filepath.Join(g.root, "project")
	clitest.Must(g.t, os.Mkdir(project, 0o700))
	for _, words := range [][]string{
		{"bootstrap", "--project", project, "--objective", "Ship it"},
		{"register-agent", "--agent-id", "ana", "--execute"},
		{"register-agent", "--agent-id", "ben", "--execute"},
		{"todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", "[P2] Paint the crane"},
	} {
		runLoopX(g.t, g.releaseArgv(loopx, words...)).OK(g.t)
	}
}

func (g goal) rehearsal(program, arms string) *exec.Cmd {
	cmd := exec.Command(program, "--registry", g.registry(), "--goal-id", goalID, "rehearse", "--arms", arms)
	cmd.Env = append(os.Environ(), "NODE_COMPILE_CACHE=") // users have none
	return cmd
}

func (g goal) timeRehearsal(program, arms string) perf.Cost {
	cost, err := perf.Run(g.rehearsal(program, arms))
	clitest.Must(g.t, err)
	return cost
}

// BenchmarkInteropRehearsal compares the default rehearsal with that of release 0.6.0. "x" is the share of its time.
func BenchmarkInteropRehearsal(b *testing.B) {
	for _, arms := range []string{"file,sqlite", "file,sqlite,postgresql"} {
		b.Run(arms, func(b *testing.B) {
			g, now, then := smallGoal(b), program(b, built), released.Program(b, "d93e460b", "loopx-migrate")
			var ours, earlier spent // not perf.Run, whose watch of the memory takes a share of a busy processor
			for b.Loop() {
				ours.on(b, func() { clitest.Must(b, g.rehearsal(now, arms).Run()) })
				earlier.on(b, func() { clitest.Must(b, g.rehearsal(then, arms).Run()) })
			}
			b.ReportMetric(ours.clock.Seconds()/float64(b.N), "s")
			b.ReportMetric(earlier.clock.Seconds()/float64(b.N), "s-0.6.0")
			b.ReportMetric(ours.clock.Seconds()/earlier.clock.Seconds(), "x")
		})
	}
}

// BenchmarkInteropRehearsalGrowth compares a history of 5,000 commits with one of 500. The memory is that of loopx-migrate alone.
func BenchmarkInteropRehearsalGrowth(b *testing.B) {
	short, long := smallGoal(b), smallGoal(b)
	short.repeatLastCommit(500)
	long.repeatLastCommit(5000)
	for b.Loop() {
		costs := []perf.Cost{short.timeRehearsal(program(b, built), "file,sqlite"), long.timeRehearsal(program(b, built), "file,sqlite")}
		for i, name := range []string{"short", "long"} {
			b.ReportMetric(costs[i].Wall.Seconds(), "s-"+name)
			b.ReportMetric(float64(costs[i].Peak)/1e6, "MB-"+name)
		}
		b.ReportMetric(costs[1].Wall.Seconds()/costs[0].Wall.Seconds(), "x-time")
		b.ReportMetric(float64(costs[1].Peak)/float64(costs[0].Peak), "x-memory")
	}
}

// BenchmarkInteropRehearsalSpace compares a rehearsal's peak disk space with the Goal's 30 MiB of run reports. The target is 3.
// "other" has the same files in a folder that the copies cannot share, like the store and the logs.
func BenchmarkInteropRehearsalSpace(b *testing.B) {
	for _, folder := range []string{"runs", "other"} {
		b.Run(folder, func(b *testing.B) { measureRehearsalSpace(b, folder) })
	}
}

func measureRehearsalSpace(b *testing.B, folder string) {
	const reports, reportSize = 480, 64 << 10
	g := smallGoal(b)
	dir := filepath.Join(g.runtime(), "goals", goalID, folder)
	clitest.Must(b, os.MkdirAll(dir, 0o700))
	for i := range reports {
		clitest.Must(b, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%04d.md", i)), []byte(strings.Repeat("x", reportSize)), 0o600))
	}
	var peakKiB float64
	for b.Loop() {
		tmp := b.TempDir()
		rehearsal := testHost(b).With("TMPDIR="+tmp, "NODE_COMPILE_CACHE=").Start(g.rehearsal(program(b, built), "file,sqlite").Args...)
		clitest.Await(b, "the rehearsal ends", func() bool {
			var usedKiB float64
			_, err := fmt.Sscan(testHost(b).Run("du", "-sk", tmp).Stdout, &usedKiB) // du prints a total even if files vanish
			clitest.Must(b, err)
			peakKiB = max(peakKiB, usedKiB)
			return rehearsal.HasEnded()
		})
		rehearsal.Wait().OK(b)
	}
	b.ReportMetric(peakKiB*1024/(reports*reportSize), "x")
}

// repeatLastCommit lengthens the history of a Goal in SQLite.
func (g goal) repeatLastCommit(length authority.Cursor) {
	ctx := g.t.Context()
	s, err := stores.Opener{}.Open(ctx, driver.Ref{Kind: authority.KindSQLite, Goal: goalID, Path: g.database(), Access: driver.AccessWrite})
	clitest.Must(g.t, err)
	head, err := s.Load(ctx)
	clitest.Must(g.t, err)
	page, err := s.Scan(ctx, head.Cursor-1, 1)
	clitest.Must(g.t, err)
	last := page.Transactions[0]
	for at := (authority.Applied{Cursor: head.Cursor, Revision: head.Revision}); at.Cursor < length; {
		at, err = s.Commit(ctx, authority.CommitRequest{Expected: at.Revision, OperationID: fmt.Sprint("again-", at.Cursor),
			Events: last.Events, Projection: last.Projection, Receipts: last.Receipts})
		clitest.Must(g.t, err)
	}
	clitest.Must(g.t, s.Close())
}

// BenchmarkInteropRehearsalProbes compares the processor time of README's rehearsal with that of release 0.13.0, which
// sent no probes. The targets for "x" and "x-strict" are 1.4 and 2.2. "x-0.16.0" compares it with a release that gave
// LoopX's commands short values; its target is 1.05. No agent has left a compile cache.
func BenchmarkInteropRehearsalProbes(b *testing.B) {
	g := goal{b, b.TempDir(), fixture.SHA256([]byte(goalID))}
	g.bootstrapSmall(earlier("1.2.0"))
	measure := func(program string, flags ...string) float64 {
		cmd := g.rehearsal(program, "file,sqlite")
		cmd.Args = slices.Concat(cmd.Args, []string{"--operations=24"}, flags)
		cmd.Env = append(cmd.Env, "LOOPX_MIGRATE_LONG=1", "TMPDIR="+b.TempDir())
		return measureProcessTree(b, cmd).Seconds()
	}
	now, then := program(b, built), released.Program(b, "770f89a0", "loopx-migrate")
	withShortValues := released.Program(b, "712dc128", "loopx-migrate")
	var before, short, ordinary, strict float64
	for b.Loop() {
		ordinary += measure(now)
		short += measure(withShortValues)
		before += measure(then)
		strict += measure(now, "--strict")
	}
	b.ReportMetric(before/float64(b.N), "cpu-s-0.13.0")
	b.ReportMetric(ordinary/before, "x")
	b.ReportMetric(strict/before, "x-strict")
	b.ReportMetric(ordinary/short, "x-0.16.0")
}

// BenchmarkInteropRehearsalLauncher compares the processor time of README's rehearsal behind the launcher of a checkout
// with that of the installed package. The target for "x" is 1.2. An agent has left Node.js's compile cache.
func BenchmarkInteropRehearsalLauncher(b *testing.B) {
	g := goal{b, b.TempDir(), fixture.SHA256([]byte(goalID))}
	g.bootstrapSmall(earlier("1.2.0"))
	measure := func(loopx string, flags ...string) float64 {
		env := []string{"LOOPX_MIGRATE_LONG=1", "TMPDIR=" + b.TempDir(), "NODE_COMPILE_CACHE="}
		agent := testHost(b).With(env...).With("LOOPX_EFFECT_RUNTIME_IDLE_MS=1000")
		agent.RunJSON(g.releaseArgv(loopx, "todo", "list")...).OK(b)
		clitest.Await(b, "LoopX has written its compile cache", func() bool {
			cached, _ := filepath.Glob(strings.TrimPrefix(env[1], "TMPDIR=") + "/*/compile-cache/*/*")
			return len(cached) > 0
		})
		cmd := g.rehearsal(program(b, built), "file,sqlite")
		cmd.Args = slices.Concat(cmd.Args, []string{"--operations=24", "--loopx", loopx}, flags)
		cmd.Env = append(cmd.Env, env...)
		return measureProcessTree(b, cmd).Seconds()
	}
	launcher := newCheckout(b).addLauncher(b, filepath.Join(environmentOf(packaged), "bin", "python"))
	var packaged, launched, strict float64
	for b.Loop() {
		packaged += measure(installed.loopx)
		launched += measure(launcher)
		strict += measure(installed.loopx, "--strict")
	}
	b.ReportMetric(packaged/float64(b.N), "cpu-s")
	b.ReportMetric(strict/float64(b.N), "cpu-s-strict")
	b.ReportMetric(launched/packaged, "x")
}

// measureProcessTree returns the processor time of a command and all its descendants. Resource usage would miss
// LoopX's forks and its background process, for which nobody waits.
func measureProcessTree(b *testing.B, cmd *exec.Cmd) time.Duration {
	runtime.LockOSThread() // only this thread's children inherit the counter
	defer runtime.UnlockOSThread()
	clock := unix.PerfEventAttr{
		Type:   unix.PERF_TYPE_SOFTWARE,
		Config: unix.PERF_COUNT_SW_TASK_CLOCK,
		Bits:   unix.PerfBitInherit,
	}
	descriptor, err := unix.PerfEventOpen(&clock, 0, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
	clitest.Must(b, err)
	counter := os.NewFile(uintptr(descriptor), "task clock")
	defer counter.Close()
	if screen, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, screen)
	}
	var nanoseconds int64
	clitest.Must(b, binary.Read(counter, binary.NativeEndian, &nanoseconds))
	return time.Duration(nanoseconds)
}
