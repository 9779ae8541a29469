package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/position"
)

// installation examines the project's LoopX. A check that was just made replaces what is on record.
func (x examination) installation(ctx context.Context, head authority.Head, checked *loopx.Report) {
	h := &x.Health
	if x.f.LoopX == nil {
		return
	}
	known := x.f.knownLoopX(ctx, x.now, head.Projection)
	if checked == nil && x.f.LoopX.DryRuns == loopx.DryRunEachGoal && h.Answer == yes && !misfit(known) {
		checked = x.f.askLoopX(ctx, x.now)
	}
	if known != nil && known.Remedy != "" && checked != nil && checked.Status != loopx.NotChecked && !checked.Unusable() {
		h.warn(known.Reason, "agents can work only until LoopX's background process ends: "+known.Summary)
	}
	if h.LoopX = known; checked != nil {
		if h.LoopX = checked; checked.Tells() {
			known = checked
		}
	}
	if known == nil || !x.Position.Live() {
		return
	}
	recheck := Request{Command: "status", CheckLoopX: true}
	switch {
	case known.Status == loopx.Compatible || known.Status == loopx.Checked:
		h.Evidence = append(h.Evidence, known.Summary)
		return
	case h.Display.Elsewhere != "" && known.Reason == loopx.LegacyReadOnly && h.Answer == unknown: // only a symptom of the missing store
		h.Answer = ""
		h.lower(no, h.Reason, h.Cause)
	case known.Status == loopx.NotChecked:
		if known.Doubt != "" && h.lower(unknown, known.Reason, known.Doubt) && known.Version != "" && h.err == nil {
			if known.Reason == legacy.CodeStateUnreadable {
				recheck = Request{Command: "inspect"}
			}
			x.advise("", recheck)
		}
	case known.Status == loopx.Failed:
		if h.err == nil {
			h.err = hold.Refuse(hold.KindUnproved, loopx.CheckFailed, "%s", known.Summary)
		}
		fallthrough
	default:
		if h.lower(no, known.Reason, known.Summary) {
			x.adviseLoopX(known, recheck)
		}
		if h.Agents == position.AgentsWork {
			h.Agents = position.AgentsUnknown // they may use another installation
		}
	}
}

// misfit reports whether the installed release is known not to fit the Goal, so that LoopX need not be asked.
func misfit(known *loopx.Report) bool { return known.Unusable() && loopx.IsProblem(known.Reason) }

// adviseLoopX names the next step for a LoopX that cannot work on the Goal.
func (x examination) adviseLoopX(report *loopx.Report, recheck Request) {
	ways := x.Position.Ways()
	if report.Reason == loopx.LegacyReadOnly || report.Reason == loopx.JournalOutdated {
		x.Next = ways // a migration is the remedy
		return
	}
	if report.Remedy != "" { // a rollback would not help
		x.advise(report.Remedy, Request{Command: "status"})
		return
	}
	need := "repair or upgrade LoopX"
	if report.Reason == loopx.CheckFailed {
		need = "correct what LoopX reports, or repair its installation"
	}
	x.advise(need, recheck)
	if i := slices.IndexFunc(ways, func(w Way) bool { return w.Do.Command == CommandRollback }); i >= 0 && len(x.Next) == 1 {
		x.Next = append(x.Next, ways[i])
	}
}
