package position

// Agents is what agents can do with a Goal now.
type Agents string

// What agents can do. Behind a frozen selector LoopX refuses reads as well as writes.
const (
	AgentsWork    Agents = "read and write"
	AgentsRead    Agents = "read"
	AgentsNothing Agents = "nothing"
	AgentsUnknown Agents = "unknown"
)

// Agents says what agents can do with the Goal, whether or not they should.
func (p Position) Agents() Agents {
	switch {
	case p.Live():
		return AgentsWork
	case p.unreachable:
		return AgentsUnknown
	case p.Authority.Blocked || p.Leads == EndNone || p.authorityStore().isRemoved():
		return AgentsNothing
	case p.fencedByOwner():
		return AgentsNothing // the gateway serves no rows that may be outdated
	case p.Fence == FenceOurs, p.Fence == FenceForeign:
		return AgentsRead
	case p.seemsWritable() && p.Fence == FenceNone:
		return AgentsWork
	}
	return AgentsUnknown
}

// Complete reports whether nothing was lost although a migration, or its way back, keeps writers out: the store
// that it leaves was verified and ends with the very commit that was bound, and the other one was never open.
func (p Position) Complete() bool {
	oldStore, _ := p.oldAndNewStore()
	return p.inProgress() && p.hasNoAuthority() && !p.Incident && !p.hasConflict() && p.Reached < ReachedOpened && oldStore.pinned && oldStore.verified && oldStore.How == HowBound
}
