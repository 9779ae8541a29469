package loopx

// Side effects of commands, read from LoopX's source and release notes.
var (
	leasesOnClaim        = releaseRange{since: "2.2.0"}
	archivesOnCompletion = releaseRange{since: "2.3.0"}
)

// ScopesConflictUntil is the first release in which leases of different Todos may have overlapping write scopes. From
// then on, the lease that comes with a claim has none.
const ScopesConflictUntil Release = "2.4.1"

// LeasesOnClaim reports whether an agent that claims a Todo for itself also gets its lease.
func (r Release) LeasesOnClaim() bool { return r.inRange(leasesOnClaim) }

// ArchivesOnCompletion reports whether finishing a Todo may archive finished ones in the same commit.
func (r Release) ArchivesOnCompletion() bool { return r.inRange(archivesOnCompletion) }

// DerivesPriority reports whether todo add and todo update store the priority and the title that follow from a text.
func (r Release) DerivesPriority() bool { return !r.before("1.2.0") }

// UpdatesStateFile reports whether the release is known to render a new Todo of a local store into the state file.
func (r Release) UpdatesStateFile() bool { return !r.before("1.2.0") }

// IsAfterNewest reports whether the release is later than any that has been tested.
func (r Release) IsAfterNewest() bool { return Newest.before(r) }

// UpdateNeedsLease reports whether todo update needs a lease in a store with hard leases. In Markdown files it needs
// none.
func (r Release) UpdateNeedsLease() bool { return r.before("2.0.0") }

// IsBetween reports whether the release is since or later, and earlier than until. An empty bound is no limit.
func (r Release) IsBetween(since, until Release) bool { return r.inRange(releaseRange{since, until}) }
