package position

import "github.com/loopx-project/loopx-migrate/hold"

// Repair is what adopt can make of the copies of a Goal. It is empty where they were not verified, or no commit verifies.
type Repair string

// The results of a repair.
const (
	RepairWhole   Repair = "whole"   // every commit verifies in some copy
	RepairPartial Repair = "partial" // the newest commits verify in none
	RepairAsIs    Repair = "as is"   // a commit verifies in none, but LoopX can go on with the damaged database
)

// damagedStore is the store whose damage neither abort nor resume gets past, or the zero value.
func (p Position) damagedStore() Spot {
	oldStore, newStore := p.oldAndNewStore()
	published := p.Reached >= ReachedOpened || p.Incident
	switch {
	case p.Leads == EndOther:
		oldStore = p.A
	case !p.inProgress():
		oldStore = p.recordedAuthority()
	case newStore.Damaged && newStore.How == HowDamaged && newStore.Where == WhereHome, // abort cannot tell whose it is
		newStore.Damaged && published && !p.Incident && p.Walk != WalkTurning:
		return newStore
	case published && !p.Incident && p.Walk != WalkTurning:
		return Spot{} // the old store is no longer needed
	}
	if !oldStore.Damaged {
		return Spot{}
	}
	return oldStore
}

// damageRows: a store that has, or has to take back, the Goal does not verify.
func damageRows() []Row {
	return []Row{{ID: "store_damaged", Name: "a store does not verify",
		Means:   "{damaged} is damaged: it does not verify, or is not the history that was recorded",
		Ways:    "`adopt` rebuilds it from the commits that verify; or restore it, then `status`",
		applies: func(p Position) bool { return p.damagedStore().Damaged },
		nextSteps: func(p Position) []Way {
			s := p.damagedStore()
			adopt, restore := newStep(CommandAdopt, ""), newStep(commandStatus, "").withPrerequisite(s.adviceWithRestore())
			switch {
			case p.repair == "", p.Lead == LeadAnother, p.repair == RepairAsIs && !p.hasNoAuthority() && !p.inDowntime() && p.interrupted == "":
				return []Way{restore}
			case p.repair == RepairWhole && (s.How != HowDamaged || p.inDowntime() && !p.Incident): // else its end is unknown
				return []Way{adopt}
			}
			return []Way{restore, adopt}
		}}}
}

// adoptOrAcceptLoss is the way out of a store that was found wrong after it had taken commits.
func (p Position) adoptOrAcceptLoss(s Spot) []Way {
	if p.repair != "" {
		return []Way{newStep(CommandAdopt, "")}
	}
	return []Way{p.abortStep().accepting(hold.CommitsLost, s.lastCursorText())}
}
