package main

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// showWorkAtRiskIfUnchanged completes the answer of a command that has found nothing to do. h is the Goal's health.
func showWorkAtRiskIfUnchanged(a *output.Answer, h health.Health) {
	warnings := health.DescribeWorkAtRisk(h)
	if warnings == nil {
		return
	}
	isUnchanged := a.Status == "nothing_to_do" || a.Status == "replayed"
	if a.Refusal != nil {
		isUnchanged = health.FoundNothingToDo(a.Refusal)
	}
	if !isUnchanged {
		return
	}
	showWarnings(a, warnings)
	hasNoStep := len(a.Ways) == 0 || beginsWithPlainStatus(a.Ways)
	if h.Live || hasNoStep { // otherwise the steps make the Goal writable
		leadToStatus(a)
	}
}

// examineWorkAtRisk does the same for a command that has not examined the Goals' health. statusFlags select them.
func examineWorkAtRisk(ctx context.Context, a *output.Answer, flows []*cutover.Flow, statusFlags ...string) {
	var warnings []string
	for _, flow := range flows {
		status, _ := flow.Status(ctx) // a Goal that cannot be examined has no such warning
		for _, warning := range health.DescribeWorkAtRisk(status.Health) {
			warnings = append(warnings, flow.Place.GoalID()+": "+warning)
		}
	}
	if warnings != nil {
		showWarnings(a, warnings)
		leadToStatus(a, statusFlags...)
	}
}

// showWarnings also withdraws the remedy that nothing has to be done.
func showWarnings(a *output.Answer, warnings []string) {
	var t screen.Table
	for _, warning := range warnings {
		t.Add(human.WarningLabel, warning)
	}
	a.Show(t)
	if a.Refusal != nil && a.Refusal.Remedy == reason.NothingToDo {
		a.Refusal.Remedy = ""
	}
}

// leadToStatus makes status the first step.
func leadToStatus(a *output.Answer, flags ...string) {
	status := output.NextStep{
		Argv: append([]string{"status"}, flags...),
		Need: "read the warning before agents write again",
	}
	if beginsWithPlainStatus(a.Ways) {
		status.Ends = a.Ways[0].Ends
		a.Ways = a.Ways[1:]
	}
	if a.Refusal == nil { // they would only repeat the command
		a.Ways = nil
	}
	a.Idle = false
	a.SetNext(slices.Insert(a.Ways, 0, status)...)
}

// beginsWithPlainStatus reports whether the first step is status, with nothing to do before it.
func beginsWithPlainStatus(steps []output.NextStep) bool {
	return len(steps) > 0 && steps[0].Argv[0] == "status" && steps[0].Need == ""
}
