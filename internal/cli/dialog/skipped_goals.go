package dialog

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// warnOfSkippedGoals prints the work that is at risk in the Goals for which the batch had nothing to do, since the
// user may have run it to take that work over. It then leads to their status, as it does if their agents are stopped.
func (b *batch) warnOfSkippedGoals(a *output.Answer) {
	var warnings screen.Table
	var troubled []*goalRow
	for _, row := range b.rowsWithStatus(goalSkipped) {
		atRisk := health.DescribeWorkAtRisk(row.health)
		for _, warning := range atRisk {
			warnings.Add(human.WarningLabel, row.Goal+": "+warning)
		}
		if atRisk != nil || (row.health.Answer == health.No && a.Next == nil) {
			troubled = append(troubled, row)
		}
	}
	if len(troubled) == 0 {
		return
	}
	status := output.NextStep{Argv: cmdline.New("status", cmdline.On("all")).Argv()}
	if first := troubled[0]; len(troubled) == 1 {
		line := cmdline.New("status")
		if first.command.Line.Has("registry") && !b.Typed.Has("registry") { // a restore has chosen it
			line = line.WithGlobal("registry", first.command.Line.Value("registry"))
		}
		status.Argv = first.commandForGoal(line)
	}
	if len(warnings.Rows) > 0 {
		a.Show(warnings)
		status.Need = "read the warning before agents write again"
	}
	steps := a.Ways
	if steps == nil && a.Next != nil {
		steps = []output.NextStep{{Argv: a.Next}}
	}
	a.SetNext(append(slices.Clone(steps), status)...) // the other Goals still need what the user has asked for
}
