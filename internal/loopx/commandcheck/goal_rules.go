package commandcheck

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/verify/notchecked"
)

// explainRefusal says why a refused command was not checked, and whether a rule of the Goal calls for the refusal.
// LoopX's code alone does not show that: the head must have the rule.
func (r *runner) explainRefusal(step check.Step) (why string, isByRule bool) {
	why = step.Command + " answers " + strings.TrimSuffix(step.Refusal, ".")
	switch {
	case strings.HasPrefix(step.Code, "goal_acceptance_"):
		isByRule = hasAcceptanceChecks(r.now)
	case strings.HasPrefix(step.Code, "handoff_mode_"):
		isByRule = handoffMode(r.now) == coordination.LegacyMode
	case step.Code == "write_scope_conflict":
		isByRule = slices.ContainsFunc(r.now.Leases, r.isOwnLeaseWithScopes)
	}
	if isByRule {
		why = notchecked.ByGoalRule + why
	}
	return why, isByRule
}

func hasAcceptanceChecks(h head.Head) bool {
	return !head.Absent(h.Members["goal_acceptance"]) || !head.Absent(h.Members["goal_acceptance_lifecycle"])
}

func handoffMode(h head.Head) coordination.Mode {
	return cmp.Or(coordination.Mode(h.Members.Text("handoff_mode")), coordination.LegacyMode)
}

// isOwnLeaseWithScopes reports whether a lease is one of the Goal's own, and may keep others from a path.
func (r *runner) isOwnLeaseWithScopes(record head.Record) bool {
	lease := canonical.MapOf(record.Text)
	return !r.Samples.has(record.TodoID) && lease.Text("status") == "active" && !head.Absent(lease["write_scopes"])
}
