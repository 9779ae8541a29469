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

// damaged is the store whose damage neither abort nor resume gets past, or the zero value.
func (p Position) damaged() Spot {
	old, entering := p.leg()
	published := p.Reached >= ReachedOpened || p.Incident
	switch {
	case p.Leads == EndOther:
		old = p.A
	case !p.open():
		old = p.settled()
	case entering.Damaged && entering.How == HowDamaged && entering.Where == WhereHome, // abort cannot tell whose it is
		entering.Damaged && published && !p.Incident && p.Walk != WalkTurning:
		return entering
	case published && !p.Incident && p.Walk != WalkTurning:
		return Spot{} // the old store is no longer needed
	}
	if !old.Damaged {
		return Spot{}
	}
	return old
}

// damageRows: a store that has, or has to take back, the Goal does not verify.
func damageRows() []Row {
	return []Row{{ID: "store_damaged", Name: "a store does not verify",
		Means: "{damaged} is damaged: it does not verify, or is not the history that was recorded",
		Ways:  "`adopt` rebuilds it from the commits that verify; or restore it, then `status`",
		when:  func(p Position) bool { return p.damaged().Damaged },
		ways: func(p Position) []Way {
			s := p.damaged()
			adopt, restore := way(CommandAdopt, ""), way(commandStatus, "").once(s.orRestored())
			switch {
			case p.repair == "", p.Lead == LeadAnother, p.repair == RepairAsIs && !p.nobody() && !p.closed() && p.died == "":
				return []Way{restore}
			case p.repair == RepairWhole && (s.How != HowDamaged || p.closed() && !p.Incident): // else its end is unknown
				return []Way{adopt}
			}
			return []Way{restore, adopt}
		}}}
}

// parting is the way out of a store that was found wrong after it had taken commits.
func (p Position) parting(s Spot) []Way {
	if p.repair != "" {
		return []Way{way(CommandAdopt, "")}
	}
	return []Way{p.abort().accepting(hold.CommitsLost, s.endsAt())}
}
