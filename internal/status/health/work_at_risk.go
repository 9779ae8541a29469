package health

import (
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// DescribeWorkAtRisk returns the warnings about work that the authority lacks, each after its reason code. A command
// that finds nothing to do prints them, since its user may have run it to take that work over.
func DescribeWorkAtRisk(h Health) (warnings []string) {
	if !h.Live && (h.Reason == hold.CommitsMissing || h.Reason == states.RecordOutdated) { // the state says so itself
		warnings = append(warnings, h.Reason+": "+h.Cause)
	}
	for _, w := range h.Warnings {
		if w.risksWork {
			warnings = append(warnings, w.Reason+": "+w.Summary)
		}
	}
	return warnings
}

func (h *Health) warnOfWorkAtRisk(code, summary string) {
	h.Warnings = append(h.Warnings, Warning{Reason: code, Summary: summary, risksWork: true})
}

// FoundNothingToDo reports whether a command was refused only because the Goal has nothing for it to act on.
func FoundNothingToDo(err error) bool {
	refusal, isRefusal := errors.AsType[*failure.Refusal](err)
	if !isRefusal {
		return false
	}
	lacksObject := slices.Contains([]string{"wrong_phase", "nothing_to_adopt", "goal_exists"}, refusal.Reason)
	return lacksObject || reason.Of(refusal.Reason).Fulfilled
}
