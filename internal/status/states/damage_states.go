package states

import (
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
)

// Repair says how much of a damaged Goal adopt can rebuild from its copies. It is empty if the
// copies were not verified, or if no commit verifies.
type Repair string

// The results of a repair.
const (
	RepairWhole   Repair = "whole"   // every commit verifies in some copy
	RepairPartial Repair = "partial" // the newest commits verify in no copy
	RepairAsIs    Repair = "as is"   // a commit verifies in no copy, but LoopX can continue with the damaged database
)

// damagedStore returns the damaged store that the Goal depends on, or the zero value if there is
// none. With no move in progress that is the authority. During a move it is the store whose damage
// prevents both abort and resume.
func (p Position) damagedStore() StoreState {
	oldStore, newStore := p.oldAndNewStore()
	published := p.Reached >= StagePublished || p.Incident
	switch {
	case p.Leads == RoleOther:
		oldStore = p.A
	case !p.inProgress():
		oldStore = p.authorityInManifest()
	// Abort cannot tell whether this migration made the file.
	case newStore.Damaged && newStore.How == StoreDamaged && newStore.Where == WhereHome,
		newStore.Damaged && published && !p.Incident && p.Walk != InterruptedInUndo:
		return newStore
	case published && !p.Incident && p.Walk != InterruptedInUndo:
		return StoreState{} // the old store is no longer needed
	}
	if !oldStore.Damaged {
		return StoreState{}
	}
	return oldStore
}

// statesOfDamagedStore returns the state in which a store does not verify although it is the
// authority, or would become the authority again after an abort.
func statesOfDamagedStore() []Row {
	return []Row{{ID: RowStoreDamaged, Name: "a store does not verify",
		Means:   "{damaged} is damaged: it does not verify, or is not the history that was recorded",
		Ways:    "`adopt` rebuilds it from the commits that verify; or put it back, then `status`; or `restore`",
		applies: func(p Position) bool { return p.damagedStore().Damaged },
		nextSteps: func(p Position) []NextStep {
			return p.waysFromDamagedStore(p.damagedStore())
		}}}
}

// adviseAdoptOrAcceptLoss returns the next step for a store that took commits and then failed
// verification: adopt if it can save any commit, and otherwise an abort that accepts their loss.
func (p Position) adviseAdoptOrAcceptLoss(s StoreState) []NextStep {
	if p.repair != "" {
		return []NextStep{newNextStep(request.CommandAdopt, "")}
	}
	return []NextStep{p.adviseAbort().withAcceptedHold(hold.CommitsLost, s.lastCursorText())}
}
