package states

import "github.com/loopx-project/loopx-migrate/manifest"

// Fix is a repair by which resume makes the manifest and the selector agree with the stores. Resume
// makes one when no command was interrupted, but the selector was lost, a fence was left behind, or
// an older manifest was restored.
type Fix string

// The repairs.
const (
	FixNothing   Fix = ""
	FixFence     Fix = "lift the fence that was left inside the store which the selector names"
	FixManifest  Fix = "close the record: the source takes writes again, and the record is from before that"
	FixPromotion Fix = "read both stores, and update the record to the promotion that the selector shows"
	FixFrozen    Fix = "give the goal back to the store that had it before it was frozen"
	FixSelector  Fix = "publish the selector again, if the store that it has to name holds what was bound"
)

// NeededFix returns the repair that resume would make, or FixNothing.
func (p Position) NeededFix() Fix {
	outdated := p.Record == ManifestBehind
	lost := p.Leads == RoleNone || p.Selector == SelectorGone || p.selectsFormerStore()
	switch {
	case p.Fence == FenceOurs && !p.inProgress() && !p.selectsFormerStore():
		return FixFence
	case outdated && p.Leads == RoleSource:
		return FixManifest
	case p.Leads == RoleTarget && (outdated || p.Leg == Forward && p.Reached == StagePublished && p.interrupted == ""):
		return FixPromotion // also if an earlier resume was interrupted during this repair
	case outdated:
		return FixFrozen
	case p.inProgress() || p.Record != ManifestGood || p.Selector == SelectsThird || !lost:
		return FixNothing
	case p.authorityInManifest().Where == WhereAside || p.authorityInManifest().seemsIntact():
		return FixSelector
	}
	return FixNothing
}

// AuthorityBinding returns the kind and the expected identity of the authority, or the zero value if there
// is no authority.
func (p Position) AuthorityBinding() manifest.Binding {
	return manifest.Binding{Kind: p.authorityStore().Kind, Identity: p.authorityStore().expectedID}
}
