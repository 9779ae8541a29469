//go:build interop && linux

package interop

import "testing"

// BenchmarkInteropStatus compares status with its two commands of LoopX run side by side, both with LoopX's background
// process running. "x" is how many times as long status takes.
func BenchmarkInteropStatus(b *testing.B) {
	g := smallGoal(b)
	dryRun := g.loopxLine("todo", "add", "--goal-id", goalID, "--dry-run", "--role", "agent", "--task-class", "advancement_task", "--text", "[P4] A dry run")
	plan := g.loopxLine("quota", "plan", "--goal-id", goalID)
	status := []string{program(b, built), "--registry", g.registry(), "--goal-id", goalID, "--output=json", "status"}
	command(b, nil, dryRun...).done(b)
	var ours, alone spent
	for b.Loop() {
		ours.on(b, func() { command(b, nil, status...).done(b).saysOfLoopX(b, "compatible", "would give a turn") })
		alone.on(b, func() {
			beside := start(b, nil, plan...)
			command(b, nil, dryRun...).done(b)
			beside.wait(b).done(b)
		})
	}
	ours.report(b, "status")
	alone.report(b, "loopx")
	b.ReportMetric(ours.clock.Seconds()/alone.clock.Seconds(), "x")
}
