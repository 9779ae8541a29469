package position

import "github.com/loopx-project/loopx-migrate/manifest"

// Mend is what resume does where no command died, and one of the things around a Goal was lost, or
// was restored from an older copy: it brings record and selector in line with the stores.
type Mend string

// What is mended, as a preview says it.
const (
	MendNothing   Mend = ""
	MendFence     Mend = "lift the fence that was left inside the store which the selector names"
	MendRecord    Mend = "close the record: the source takes writes again, and the record is from before that"
	MendPromotion Mend = "read both stores, and update the record to the promotion that the selector shows"
	MendFrozen    Mend = "give the goal back to the store that had it before it was frozen"
	MendSelector  Mend = "publish the selector again, if the store that it has to name holds what was bound"
)

// Mends says what there is to mend.
func (p Position) Mends() Mend {
	outdated, lost := p.Record == RecordBehind, p.Leads == EndNone || p.Selector == SelectorGone
	switch {
	case p.Fence == FenceOurs && !p.inProgress():
		return MendFence
	case outdated && p.Leads == EndA:
		return MendRecord
	case p.Leads == EndB && (outdated || p.Leg == LegForward && p.Reached == ReachedOpened && p.interrupted == ""):
		return MendPromotion // also one that died while it was brought up
	case outdated:
		return MendFrozen
	case p.inProgress() || p.Record != RecordGood || p.Selector == SelectsThird || !lost:
		return MendNothing
	case p.recordedAuthority().Where == WhereAside || p.recordedAuthority().seemsIntact():
		return MendSelector
	}
	return MendNothing
}

// Leading is the authority as far as it is known here, the zero value while nobody is.
func (p Position) Leading() manifest.Binding {
	return manifest.Binding{Kind: p.authorityStore().Kind, Identity: p.authorityStore().expectedID}
}
