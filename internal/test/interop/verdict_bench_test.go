//go:build interop && linux

package interop

import "testing"

// BenchmarkInteropStatus compares status with its two commands of LoopX run side by side, both with LoopX's background
// process running. "x" is how many times as long status takes.
func BenchmarkInteropStatus(b *testing.B) {
	g := smallGoal(b)
	dryRun := g.loopxArgv("todo", "add", "--goal-id", goalID, "--dry-run", "--role", "agent", "--task-class", "advancement_task", "--text", "[P4] A dry run")
	plan := g.loopxArgv("quota", "plan", "--goal-id", goalID)
	status := []string{program(b, built), "--registry", g.registry(), "--goal-id", goalID, "--output=json", "status"}
	testHost(b).RunJSON(dryRun...).OK(b)
	var ours, alone spent
	for b.Loop() {
		ours.on(b, func() {
			wantLoopXReport(b, testHost(b).RunJSON(status...).OK(b), "compatible", "finds the Goal healthy")
		})
		alone.on(b, func() {
			beside := testHost(b).Start(plan...)
			testHost(b).RunJSON(dryRun...).OK(b)
			beside.WaitJSON().OK(b)
		})
	}
	ours.report(b, "status")
	alone.report(b, "loopx")
	b.ReportMetric(ours.clock.Seconds()/alone.clock.Seconds(), "x")
}
