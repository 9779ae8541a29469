package position

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// lead says who may move the Goal. Only a server has more than one runtime root to choose from.
func (p Position) lead(seen Sight) Lead {
	leading, glance := p.leading(), seen.A
	if p.Leads == EndB {
		glance = seen.B
	}
	switch {
	case seen.Copied && (p.A.served || p.B.served):
		return LeadCopy
	case !leading.served || !glance.Asked || glance.Err != nil || glance.Lead == seen.Root.ID && seen.Root.ID != "":
		return p.Lead
	case glance.Lead == "":
		return LeadNobody
	}
	return LeadAnother
}

// lacking is how many commits the authority lacks at least of those that were seen there.
func (p Position) lacking(seen manifest.Seen) authority.Cursor {
	s := p.leading()
	if p.closedElsewhere() || !s.served || s.How != HowBound && s.How != HowLonger || s.id != seen.Identity || s.end >= seen.Cursor {
		return 0
	}
	return seen.Cursor - s.end
}

// closedElsewhere reports whether the root that leads the Goal closed it in its server: it takes it elsewhere.
func (p Position) closedElsewhere() bool { return p.Lead == LeadAnother && p.Fence == FenceOurs }

// restored reports whether this runtime root did more in a server than its record knows: the record or
// the whole root was put back from a backup, and nobody can tell from here which store has all commits.
// While agents work in that server nothing is wrong with it.
func (p Position) restored() bool {
	return (p.A.ahead || p.B.ahead) && !(p.leading().served && p.takes())
}

// Newest is the newest commit of a Goal that is live in a database, the zero value for any other.
func (p Position) Newest() manifest.Seen {
	if s := p.leading(); (s.served || s.mark != "") && p.Live() {
		return manifest.Seen{Identity: s.id, Cursor: s.end, Mark: s.mark}
	}
	return manifest.Seen{}
}

// leadRows: a Goal in a server that this runtime root cannot move.
func leadRows() []Row {
	return []Row{
		{ID: "root_copied", Name: "this runtime root is a copy",
			Means: "this runtime root was copied, moved or restored, so it does not own the Goal in PostgreSQL",
			Ways:  "`status` on the owning host; `adopt` with --detach for a test copy; take ownership if the original is gone",
			when:  func(p Position) bool { return p.Lead == LeadCopy },
			ways: func(p Position) []Way {
				live := authority.Kind("")
				if p.takes() {
					live = p.leading().Kind
				}
				ways := []Way{way(commandStatus, live).once("go to the host that owns the Goal: " + p.root.Name)}
				if p.open() && (p.A.served || p.Leg == LegBack || p.Reached >= ReachedOpened) {
					return ways // what is begun can be ended there alone
				}
				alone := way(CommandAdopt, live).accepting(hold.LedElsewhere, p.root.ID)
				alone.Do.Detach = true
				return append(ways, alone)
			}},
		{ID: "restore_detected", Name: "restored from before the last step in the server",
			Means: "this runtime root and PostgreSQL disagree about the migration: one of them was restored, or a standby took over",
			Ways:  "`adopt` continues with the store that has every commit; add --detach in a clone",
			when:  Position.restored,
			ways: func(p Position) []Way {
				alone := way(CommandAdopt, "").accepting(hold.LedElsewhere, p.root.ID)
				alone.Do.Detach = true
				return []Way{way(CommandAdopt, ""), alone.once("make sure that this is a clone, and that the original still exists")}
			}},
		{ID: "moved_by_owner", Name: "taken out of the server from another root",
			Means: "the owning host moved the Goal out of PostgreSQL, or is moving it, so this host's agents are refused",
			Ways:  "`status` on the owning host; `adopt` removes this host's selector",
			when:  Position.closedElsewhere,
			ways: func(p Position) []Way {
				return []Way{way(commandStatus, "").once("go to the host that owns the Goal: " + p.root.Name), way(CommandAdopt, "")}
			}},
		{ID: "host_left", Name: "this host left a Goal that was taken out of its server",
			Means: "this host left a shared Goal that moved out of PostgreSQL, so its agents are refused",
			Ways:  "`status` on the owning host; `adopt` with --to once the Goal is back",
			when: func(p Position) bool {
				return p.left.Tenant != "" && p.Record == RecordNone && p.Selector == SelectorGone
			},
			ways: func(p Position) []Way {
				again := way(CommandAdopt, authority.KindPostgreSQL)
				again.Do.To = Target{Kind: again.Ends, Server: p.left.Server, Tenant: p.left.Tenant}
				return []Way{way(commandStatus, "").once("go to the host that owns the Goal: " + p.left.Name), again.once("have the Goal moved back into the server")}
			}},
	}
}

// servedRows: a Goal in a server that agents work on, or could.
func servedRows() []Row {
	settled := func(p Position) bool { return p.takes() && !p.open() }
	return []Row{
		{ID: "server_commits_missing", Name: "the server lacks commits that were seen",
			Means: "a standby took over or a backup was restored, and agents may hold receipts for missing commits",
			Ways:  "bring back the server that has them, then `status`; or `adopt`",
			when:  func(p Position) bool { return p.lacks != 0 && !p.open() },
			ways: func(p Position) []Way {
				kind := p.leading().Kind
				return []Way{way(CommandAdopt, kind), way(commandStatus, kind).once("bring back the server that has them")}
			}},
		{ID: "owned_elsewhere", Name: "live in a server, led from another root",
			Means: "agents on this host can work, but only the owning runtime root can move the Goal",
			Ways:  "`status` on the owning host lists the commands",
			Idle:  true,
			when:  func(p Position) bool { return p.Lead == LeadAnother && settled(p) },
			ways:  func(p Position) []Way { return []Way{way(commandStatus, p.leading().Kind)} }},
		{ID: "unowned", Name: "live in a server, led by nobody",
			Means: "LoopX or an earlier release put the Goal in PostgreSQL, and no runtime root owns it yet",
			Ways:  "`adopt` before a `rollback` or `freeze`",
			Idle:  true,
			when:  func(p Position) bool { return p.Lead == LeadNobody && settled(p) },
			ways:  func(p Position) []Way { return []Way{way(CommandAdopt, p.leading().Kind)} }},
	}
}
