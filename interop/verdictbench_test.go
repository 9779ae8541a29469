//go:build interop

package interop

import "testing"

// BenchmarkInteropStatus compares status with the dry run that it makes, both with LoopX's background
// process running. "x" is how many times as long status takes.
func BenchmarkInteropStatus(b *testing.B) {
	g := newGoal(b, goalV1)
	g.forward()
	dryRun := g.loopxLine("todo", "add", "--goal-id", goalID, "--dry-run", "--role", "agent", "--task-class", "advancement_task", "--text", "[P4] A dry run")
	status := []string{program(b, built), "--registry", g.registry(), "--goal-id", goalID, "--output=json", "status"}
	command(b, nil, dryRun...).done(b)
	var ours, alone spent
	for b.Loop() {
		ours.on(b, func() { command(b, nil, status...).done(b).saysOfLoopX(b, "compatible", "dry run") })
		alone.on(b, func() { command(b, nil, dryRun...).done(b) })
	}
	ours.report(b, "status")
	alone.report(b, "dry-run")
	b.ReportMetric(ours.clock.Seconds()/alone.clock.Seconds(), "x")
}
