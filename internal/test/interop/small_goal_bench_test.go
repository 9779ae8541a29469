//go:build interop && linux

package interop

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// smallGoalCommands run in this order. The Goal gets its history after the first.
var smallGoalCommands = []struct{ name, command string }{
	{"from-Markdown", "cutover --to sqlite --yes" + leavingMarkdown},
	{"project", "project --yes"},
	{"status", "status"},
	{"to-Markdown", "rollback --yes" + toMarkdown},
	{"next-cutover", "cutover --to file --yes --max-stall 1m" + leavingMarkdown},
	{"to-SQLite", "cutover --to sqlite --yes"},
	{"rollback", "rollback --yes"},
	{"rehearsal", readmeRehearsal},
}

// BenchmarkSmallGoal reports how many times as long each command takes as in release 0.11.0, without LoopX.
func BenchmarkSmallGoal(b *testing.B) {
	const todos, commits = 20, 100
	programs := []string{program(b, built), released.Program(b, "7e91d283", "loopx-migrate")}
	costs := make([][2]spent, len(smallGoalCommands))
	for b.Loop() {
		goals := []*referenceGoal{newGeneratedGoal(b, programs[0], todos), newGeneratedGoal(b, programs[1], todos)}
		for i, c := range smallGoalCommands {
			for build, g := range goals {
				costs[i][build].on(b, func() { g.Run(g.argv(c.command + " --loopx none")...).OK(b) })
				if i == 0 {
					g.commit(authority.KindSQLite, commits-1)
				}
			}
		}
	}
	for i, c := range smallGoalCommands {
		b.ReportMetric(costs[i][0].clock.Seconds()/costs[i][1].clock.Seconds(), "x-"+c.name)
	}
}
