//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// onBothMachines runs a benchmark where LoopX has its compile cache, which its background process writes
// when it first ends, and where it has none yet. The variables give the machine its temporary directory,
// in which LoopX's background process is running. The processor time of this program leaves out the
// background process that it starts and ends itself.
func onBothMachines(b *testing.B, run func(b *testing.B, env []string)) {
	for _, name := range []string{"used", "fresh"} {
		b.Run(name, func(b *testing.B) {
			g, tmp := newGoal(b, goalV1), b.TempDir()
			env := []string{"TMPDIR=" + tmp, "NODE_COMPILE_CACHE="}
			list := g.loopxArgv("todo", "list", "--goal-id", goalID)
			if name == "used" {
				testHost(b).With(append(env, "LOOPX_EFFECT_RUNTIME_IDLE_MS=3000")...).RunJSON(list...).OK(b)
				clitest.Await(b, "LoopX's background process ends", func() bool {
					locators, err := filepath.Glob(filepath.Join(tmp, "loopx-effect-runtime-*", "runtime-*.json"))
					return err == nil && len(locators) == 0
				})
			}
			testHost(b).With(env...).RunJSON(list...).OK(b)
			run(b, env)
		})
	}
}

// BenchmarkInteropCutoverAll moves 15 small Goals with their checks. The yardstick lists them in turn
// with a running LoopX, and "x" is how many times as long the move takes. "x-0.6.0" compares it with that release.
func BenchmarkInteropCutoverAll(b *testing.B) { benchmarkMovesFromMarkdown(b, 15) }

// BenchmarkInteropCutoverMarkdown is the same for one Goal.
func BenchmarkInteropCutoverMarkdown(b *testing.B) { benchmarkMovesFromMarkdown(b, 1) }

func benchmarkMovesFromMarkdown(b *testing.B, count int) {
	m := newManyGoals(b, count)
	for i := range count {
		for n := range 3 {
			testHost(b).With("HOME="+m.Home).RunJSON(earlier("1.2.0"), "--registry", m.registry(), "--format", "json", "todo", "add", "--goal-id", fmt.Sprint("g", i),
				"--role", "agent", "--task-class", "advancement_task", "--text", fmt.Sprint("[P2] Work ", n)).OK(b)
		}
	}
	before, argv := filepath.Join(b.TempDir(), "home"), m.cutover("sqlite")
	copyTree(b, m.Home, before)
	programs := []string{argv[0], released.Program(b, "d93e460b", "loopx-migrate")}
	onBothMachines(b, func(b *testing.B, env []string) {
		env = append(env, "HOME="+m.Home)
		var moves [2]spent
		var listing spent
		for b.Loop() {
			for i, path := range programs {
				clitest.Must(b, os.RemoveAll(m.Home))
				copyTree(b, before, m.Home)
				moves[i].on(b, func() {
					if a := testHost(b).With(env...).RunJSON(append([]string{path}, argv[1:]...)...).OK(b); strings.Count(statusesOf(a), "done:checked") != count {
						b.Fatalf("want every Goal moved and checked\n%s", a)
					}
				})
			}
			listing.on(b, func() {
				for i := range count {
					testHost(b).With(env...).RunJSON(installed.loopx, "--registry", m.registry(), "--format", "json", "todo", "list", "--goal-id", fmt.Sprint("g", i)).OK(b)
				}
			})
		}
		moves[0].report(b, "ours")
		listing.report(b, "listing")
		b.ReportMetric(moves[0].clock.Seconds()/listing.clock.Seconds(), "x")
		b.ReportMetric(moves[0].clock.Seconds()/moves[1].clock.Seconds(), "x-0.6.0")
	})
}

// BenchmarkInteropCutover moves a journal of 231 commits to SQLite: this program with preview and check,
// and a running LoopX by its own plan and migration. "x" is how many times as fast this program is.
// "x-0.6.0" is how many times as long it takes as that release.
func BenchmarkInteropCutover(b *testing.B) {
	programs := []string{program(b, built), released.Program(b, "d93e460b", "loopx-migrate")}
	onBothMachines(b, func(b *testing.B, env []string) {
		var moves [2]spent
		var loopx, dryRun spent
		for b.Loop() {
			for i, path := range programs {
				g := newGoal(b, goalV1)
				moves[i].on(b, func() {
					wantLoopXReport(b, testHost(b).With(env...).RunJSON(append([]string{path, "--registry", g.registry(), "--runtime-root", g.runtime(), "--goal-id", goalID, "--output=json"},
						cutoverTo("sqlite", "--yes")...)...).OK(b), "checked", newest)
				})
				if i == 0 {
					dryRun.on(b, func() { testHost(b).With(env...).RunJSON(append(g.addArgv("measured"), "--dry-run")...).OK(b) })
				}
			}
			theirs, plan := newGoal(b, goalV1), filepath.Join(b.TempDir(), "plan.json")
			loopx.on(b, func() {
				planned := testHost(b).With(env...).RunJSON(theirs.loopxArgv("authority-archive", "plan-migration", "--goal-id", goalID, "--plan", plan, "--provider", "sqlite")...).OK(b)
				testHost(b).With(env...).RunJSON(theirs.loopxArgv("authority-archive", "migrate", "--goal-id", goalID, "--plan", plan,
					"--plan-sha256", planned.Str("plan_sha256"), "--execute")...).OK(b)
			})
		}
		moves[0].report(b, "ours")
		moves[1].report(b, "0.6.0")
		dryRun.report(b, "dry-run")
		loopx.report(b, "loopx")
		b.ReportMetric(loopx.clock.Seconds()/moves[0].clock.Seconds(), "x")
		b.ReportMetric(moves[0].clock.Seconds()/moves[1].clock.Seconds(), "x-0.6.0")
	})
}
