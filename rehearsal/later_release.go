package rehearsal

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/commandcheck"
)

// noteChangedPolicies names each policy that the probes have found changed.
func (v *verdict) noteChangedPolicies(outcomes []commandcheck.Outcome) {
	for _, o := range outcomes {
		if note := findings.ChangedPolicy + o.ChangedPolicy; o.ChangedPolicy != "" && !slices.Contains(v.Notes, note) {
			v.Notes = append(v.Notes, note)
		}
	}
}

// noteNewestTestedRelease records which release a later LoopX differs from. The result must say so itself, because
// another build may show it.
func (r *run) noteNewestTestedRelease() {
	if !loopx.Release(r.report.Environment.LoopX).IsAfterNewest() {
		return
	}
	for i, v := range r.report.Verdicts {
		if v.By == byLoopX && v.Total > v.Accepted {
			r.report.Verdicts[i].Notes = append(v.Notes, findings.NewestTested+string(loopx.Newest))
		}
	}
}
