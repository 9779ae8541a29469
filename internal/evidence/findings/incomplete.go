package findings

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

// WhyIncomplete returns the first reason why a rehearsal is incomplete.
func WhyIncomplete(report *evidence.Rehearsal) string {
	hasFailedPhase := slices.ContainsFunc(report.Phases, func(p evidence.Phase) bool { return p.Failed })
	outcomes := report.Workload.Outcomes
	switch {
	case hasFailedPhase || outcomes == nil || outcomes.Applied > 0:
		return report.Reasons[0]
	case outcomes.Refused > 0:
		return "the workload committed nothing; its refusals were " + Refusals(report.Workload)
	}
	return "the workload committed nothing"
}
