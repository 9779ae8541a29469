package states

// Agents says what agents can currently do with a Goal.
type Agents string

// The kinds of access that agents have. While the selector is frozen, LoopX refuses reads as well
// as writes.
const (
	AgentsWork    Agents = "read and write"
	AgentsRead    Agents = "read"
	AgentsNothing Agents = "nothing"
	AgentsUnknown Agents = "unknown"
)

// Agents returns the access that agents have to the Goal, even in a state in which they should not
// use it.
func (p Position) Agents() Agents {
	switch {
	case p.Live():
		return AgentsWork
	case p.unreachable:
		return AgentsUnknown
	case p.Authority.Blocked || p.Leads == RoleNone || p.authorityStore().isRemoved():
		return AgentsNothing
	case p.fencedByOwner():
		return AgentsNothing // LoopX is refused reads too, because the rows in the server may be outdated
	case p.Fence == FenceOurs, p.Fence == FenceForeign:
		return AgentsRead
	case p.seemsWritable() && p.Fence == FenceNone:
		return AgentsWork
	}
	return AgentsUnknown
}

// Complete reports whether a Goal that is frozen for a migration or a rollback is known to have lost
// no commit. For that, the store that the Goal is leaving must be verified and end with exactly the
// recorded commit. The other store must never have been published.
func (p Position) Complete() bool {
	oldStore, _ := p.oldAndNewStore()
	return p.inProgress() && p.hasNoAuthority() && !p.Incident && !p.hasConflict() &&
		p.Reached < StagePublished && oldStore.pinned && oldStore.verified && oldStore.How == StoreMatches
}
