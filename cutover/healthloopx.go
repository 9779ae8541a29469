package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/position"
)

// installation examines the project's LoopX. A check that was just made replaces what is on record.
func (x examination) installation(ctx context.Context, checked *loopx.Report) {
	h := &x.Health
	if x.f.LoopX == nil {
		return
	}
	known := x.f.knownLoopX(ctx, x.now)
	if h.LoopX = known; checked != nil {
		if h.LoopX = checked; checked.Status != loopx.NotChecked {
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
	case known.Status == loopx.NotChecked:
		if known.Doubt != "" && h.lower(unknown, known.Reason, known.Doubt) && known.Version != "" && h.err == nil {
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

// adviseLoopX names the next step for a LoopX that cannot work on the Goal.
func (x examination) adviseLoopX(report *loopx.Report, recheck Request) {
	ways := x.Position.Ways()
	if report.Reason == loopx.LegacyReadOnly || report.Reason == loopx.JournalOutdated {
		x.Next = ways // a migration is the remedy
		return
	}
	x.advise("repair or upgrade LoopX", recheck)
	if i := slices.IndexFunc(ways, func(w Way) bool { return w.Do.Command == CommandRollback }); i >= 0 && len(x.Next) == 1 {
		x.Next = append(x.Next, ways[i])
	}
}
