package position

import "github.com/loopx-project/loopx-migrate/manifest"

// Mend is a repair by which resume makes the manifest and the selector agree with the stores. Resume
// makes one when no command was interrupted, but the selector was lost, a fence was left behind, or
// an older manifest was restored.
type Mend string

// The repairs.
const (
	MendNothing   Mend = ""
	MendFence     Mend = "lift the fence that was left inside the store which the selector names"
	MendRecord    Mend = "close the record: the source takes writes again, and the record is from before that"
	MendPromotion Mend = "read both stores, and update the record to the promotion that the selector shows"
	MendFrozen    Mend = "give the goal back to the store that had it before it was frozen"
	MendSelector  Mend = "publish the selector again, if the store that it has to name holds what was bound"
)

// Mends returns the repair that resume would make, or MendNothing.
func (p Position) Mends() Mend {
	outdated := p.Record == RecordBehind
	lost := p.Leads == EndNone || p.Selector == SelectorGone || p.selectsFormerStore()
	switch {
	case p.Fence == FenceOurs && !p.inProgress() && !p.selectsFormerStore():
		return MendFence
	case outdated && p.Leads == EndA:
		return MendRecord
	case p.Leads == EndB && (outdated || p.Leg == LegForward && p.Reached == ReachedOpened && p.interrupted == ""):
		return MendPromotion // also if an earlier resume was interrupted during this repair
	case outdated:
		return MendFrozen
	case p.inProgress() || p.Record != RecordGood || p.Selector == SelectsThird || !lost:
		return MendNothing
	case p.authorityInManifest().Where == WhereAside || p.authorityInManifest().seemsIntact():
		return MendSelector
	}
	return MendNothing
}

// Leading returns the kind and the expected identity of the authority, or the zero value if there
// is no authority.
func (p Position) Leading() manifest.Binding {
	return manifest.Binding{Kind: p.authorityStore().Kind, Identity: p.authorityStore().expectedID}
}
