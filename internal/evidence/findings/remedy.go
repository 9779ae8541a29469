package findings

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// ChooseRemedy returns what to do about a failed rehearsal.
func ChooseRemedy(r *evidence.Rehearsal, names reason.OptionNames) string {
	all, lostTurns := separateLostTurns(r)
	if len(all) > 0 {
		return all[0].blame(r.Plan.SourceKind).remedy + "; `" + names.Keep + "` leaves the copies for inspection"
	}
	if slices.ContainsFunc(r.Phases, OfSource) {
		return "find out what else writes to the Goal's files, and stop it before you rehearse again"
	}
	if lostTurns != nil && r.Plan.SourceKind != authority.KindLegacy {
		return "if `status` shows a fault of the Goal, repair it; otherwise " + changeLoopX
	}
	if lostTurns != nil {
		return "preview `cutover`, whose hold " + reason.NoTurn + " says what to repair, and then rehearse again"
	}
	return reportIt
}
