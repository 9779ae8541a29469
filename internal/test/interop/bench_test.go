//go:build interop && linux

package interop

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// longGoal is a Goal with a v0 journal of 200 transactions of 64 KiB, 13 MB: LoopX
// needs a minute for what is measured, and the time that either program takes to start
// is lost in it.
func longGoal(b *testing.B) goal {
	b.Helper()
	const transactions, todos, projection = 200, 40, 64 << 10
	g := newGoal(b, goalV0)
	dir := filepath.Dir(g.journal())
	clitest.Must(b, os.RemoveAll(dir))
	fixture.FileV0(b, dir, goalID, fixture.History(1, transactions, todos, projection/todos))
	return g
}

// timed runs a command line to its good end.
func timed(b *testing.B, argv []string) time.Duration {
	b.Helper()
	began := time.Now()
	testHost(b).RunJSON(argv...).OK(b)
	return time.Since(began)
}

// report gives both times and their ratio: the one number that machines agree on.
func report(b *testing.B, loopx, ours time.Duration) {
	n := float64(b.N)
	b.ReportMetric(loopx.Seconds()/n, "loopx-s/op")
	b.ReportMetric(ours.Seconds()/n, "ours-s/op")
	b.ReportMetric(loopx.Seconds()/ours.Seconds(), "x")
}

// BenchmarkInteropVerify verifies one v0 journal with both programs. LoopX 2.1.1
// reads that format in the preview of its upgrade, which verifies every revision and
// makes the v1 document, and writes nothing.
func BenchmarkInteropVerify(b *testing.B) {
	g := longGoal(b)
	mine := g.migrateArgv(program(b, built), "verify", "file:")
	var loopx, ours time.Duration
	for b.Loop() {
		loopx += timed(b, g.loopxArgv("authority-archive", "upgrade"))
		ours += timed(b, mine)
	}
	report(b, loopx, ours)
}

// BenchmarkInteropImport moves one history from a v1 journal into SQLite, verified
// before and after: LoopX by its own migration, this program by an import.
func BenchmarkInteropImport(b *testing.B) {
	g := longGoal(b)
	g.upgrade()
	before := g.save()
	var loopx, ours time.Duration
	for b.Loop() {
		b.StopTimer()
		g.restore(before)
		plan := filepath.Join(b.TempDir(), "plan.json")
		planned := g.loopx("authority-archive", "plan-migration", "--plan", plan, "--provider", "sqlite").OK(b)
		mine := g.preview(built, "import", "--from", "file:", "--to", "sqlite:"+filepath.Join(b.TempDir(), "copy.sqlite"))
		b.StartTimer()
		ours += timed(b, mine)
		loopx += timed(b, g.loopxArgv("authority-archive", "migrate", "--goal-id", goalID, "--plan", plan,
			"--plan-sha256", planned.Str("plan_sha256"), "--execute"))
	}
	report(b, loopx, ours)
}

// spent is what work takes by the clock, and of all processors: on a busy machine the second says more.
type spent struct{ clock, processors time.Duration }

// readProcessorTimes returns the processor time of each running process, such as LoopX's runtime, and one entry for
// all commands that ended.
func readProcessorTimes(b *testing.B) map[string]time.Duration {
	b.Helper()
	var r syscall.Rusage
	clitest.Must(b, syscall.Getrusage(syscall.RUSAGE_CHILDREN, &r))
	times := map[string]time.Duration{"ended": time.Duration(r.Utime.Nano() + r.Stime.Nano())}
	for _, process := range processes() {
		stat, err := os.ReadFile(filepath.Join(process, "stat"))
		if err != nil {
			continue // it ended just now
		}
		const utime, stime, tick = 11, 12, 10 * time.Millisecond // behind the name, which may hold blanks
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		for _, ticks := range []string{fields[utime], fields[stime]} {
			n, err := strconv.Atoi(ticks)
			clitest.Must(b, err)
			times[process] += time.Duration(n) * tick
		}
	}
	return times
}

func (s *spent) on(b *testing.B, work func()) {
	b.Helper()
	began, before := time.Now(), readProcessorTimes(b)
	work()
	s.clock += time.Since(began)
	// An idle runtime may have ended meanwhile. A difference of sums would subtract all its time.
	for process, after := range readProcessorTimes(b) {
		s.processors += after - before[process]
	}
}

func (s *spent) report(b *testing.B, who string) {
	b.ReportMetric(s.clock.Seconds()/float64(b.N), who+"-s/op")
	b.ReportMetric(s.processors.Seconds()/float64(b.N), who+"-cpu-s/op")
}

// BenchmarkInteropFiles takes a Goal of 2,000 Todos out of its files, preview and execution: LoopX by its own
// import, this program by a cutover. LoopX has no way back; this program's is a rollback, and counts by itself.
func BenchmarkInteropFiles(b *testing.B) {
	g := newPlainGoal(b, "0.5.2")
	var todos strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&todos, "- [ ] [P2] Inspect bolt %d of the crane and write down what it needs\n  <!-- loopx:todo todo_id=todo_bolt_%04d status=open updated_at=2026-12-01T08:00:00%%2B00:00 -->\n", i, i)
	}
	state := filepath.Join(g.root, "project", ".codex", "goals", goalID, "ACTIVE_GOAL_STATE.md")
	text, err := os.ReadFile(state)
	clitest.Must(b, err)
	clitest.Must(b, os.WriteFile(state, bytes.Replace(text, []byte("\n## Next Action"), []byte(todos.String()+"\n## Next Action"), 1), 0o600))
	line, before := ignoringLoopX(g.proposed("sqlite")), g.save()
	var loopx, there, back spent
	for b.Loop() {
		loopx.on(b, func() { g.loopxImports("sqlite", "soft_claim") })
		g.restore(before)
		there.on(b, func() { g.runAsPrinted(line) })
		home := ignoringLoopX(g.migrate("rollback").Next(b))
		back.on(b, func() { g.runAsPrinted(home) })
		g.restore(before)
	}
	loopx.report(b, "loopx")
	there.report(b, "there")
	back.report(b, "back")
	b.ReportMetric(loopx.clock.Seconds()/there.clock.Seconds(), "x-there")
	b.ReportMetric(loopx.processors.Seconds()/there.processors.Seconds(), "x-there-cpu")
	b.ReportMetric(loopx.processors.Seconds()/(there.processors+back.processors).Seconds(), "x-there-and-back-cpu")
}

// ignoringLoopX keeps a command from running LoopX as its probe and check, which BenchmarkInteropCheck times.
func ignoringLoopX(argv []string) []string {
	for i, word := range argv {
		argv[i] = strings.Replace(word, installed.loopx, "none", 1)
	}
	return argv
}
