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
	case seen.Copied && (p.A.served || p.B.served || p.restored()):
		return LeadCopy
	case !leading.served || !glance.Asked || glance.Err != nil || glance.Lead == seen.Root.ID && seen.Root.ID != "":
		return p.Lead
	case glance.Lead == "":
		return LeadNobody
	}
	return LeadAnother
}

// closedElsewhere reports whether the root that leads the Goal closed it in its server: it takes it elsewhere.
func (p Position) closedElsewhere() bool { return p.Lead == LeadAnother && p.Fence == FenceOurs }

// Newest is the newest commit of a Goal that is live in a store, the zero value for any other.
func (p Position) Newest() manifest.Seen {
	if s := p.leading(); (s.served || s.mark != "") && p.Live() {
		return manifest.Seen{Identity: s.has, Cursor: s.end, Mark: s.mark}
	}
	return manifest.Seen{}
}

// ifGone points to the one command that is never printed, since it is safe only if that root never runs again.
const ifGone = "; if that runtime root is gone, take ownership as docs/backup.md describes"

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
				ways := []Way{way(commandStatus, live).once("go to the host that owns the Goal: " + p.root.Name + ifGone)}
				if p.open() && (p.A.served || p.Leg == LegBack || p.Reached >= ReachedOpened) {
					return ways // what is begun can be ended there alone
				}
				alone := way(CommandAdopt, live).accepting(hold.LedElsewhere, p.root.ID)
				alone.Do.Detach = true
				return append(ways, alone.once("make sure that this is a test copy, and that the original still exists"))
			}},
		{ID: "adopt_interrupted", Name: "adopt interrupted",
			Means: "adopt was interrupted while it switched stores",
			Ways:  "`adopt`",
			when:  func(p Position) bool { return p.conflict == adopting },
			ways:  func(Position) []Way { return []Way{way(CommandAdopt, "")} }},
		{ID: "restore_detected", Name: "restored from before the last step in the server",
			Means: "this runtime root and PostgreSQL disagree about the migration: one of them was restored, or a standby took over",
			Ways:  "`adopt` continues with the store that has every commit; add --detach in a clone",
			when:  func(p Position) bool { return p.conflict == outOfStep },
			ways: func(p Position) []Way {
				alone := way(CommandAdopt, "").accepting(hold.LedElsewhere, p.root.ID)
				alone.Do.Detach = true
				return []Way{way(CommandAdopt, ""), alone.once("make sure that this is a clone, and that the original still exists")}
			}},
		{ID: "server_has_goal", Name: "the server has this Goal from another root",
			Means: "PostgreSQL has this Goal from another runtime root: this root is an older backup, a new host, or an unrelated project",
			Ways:  "take ownership after a restore, then `status`; `adopt` with --to joins, with --detach stays separate",
			when:  func(p Position) bool { return p.conflict == unclaimed },
			ways: func(p Position) []Way {
				join, alone := way(CommandAdopt, authority.KindPostgreSQL), way(CommandAdopt, p.leading().Kind)
				join.Do.To, alone.Do.Detach = p.join, true
				ways := []Way{way(commandStatus, "").once("go to the host that owns the Goal" + ifGone)}
				if p.Record == RecordNone && p.join.Tenant != "" {
					ways = append(ways, join.once("make sure that this is a new host with no work of its own"))
				}
				return append(ways, alone.once("make sure that this is a test copy or an unrelated Goal"))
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
			when:  func(p Position) bool { return p.lacks != 0 && p.leading().served },
			ways: func(p Position) []Way {
				kind := p.leading().Kind
				return []Way{way(CommandAdopt, kind), way(commandStatus, kind).once("bring back the server that has them")}
			}},
		{ID: "commits_missing", Name: "the store lacks commits that were seen",
			Means: "an older copy of the store was restored, and agents may hold receipts for missing commits",
			Ways:  "restore the newer store, then `status`; or `adopt`",
			when:  func(p Position) bool { return p.lacks != 0 },
			ways: func(p Position) []Way {
				return []Way{way(CommandAdopt, ""), way(commandStatus, p.leading().Kind).once("restore the store that has the missing commits")}
			}},
		{ID: "seen_unreadable", Name: "seen.json unreadable",
			Means: "seen.json is damaged, so missing commits cannot be detected",
			Ways:  "`adopt` records the current head",
			when:  func(p Position) bool { return p.blind && p.takes() && p.Record != RecordUnreadable },
			ways:  func(p Position) []Way { return []Way{way(CommandAdopt, p.leading().Kind)} }},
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
