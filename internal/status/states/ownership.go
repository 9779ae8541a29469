package states

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// classifyOwner says which runtime root owns the Goal and may move it. Only a Goal in PostgreSQL
// can have an owner other than this root.
func (p Position) classifyOwner(seen Facts) Owner {
	store, glance := p.authorityStore(), seen.A
	if p.Leads == RoleTarget {
		glance = seen.B
	}
	switch {
	case seen.Copied && (p.A.inServer || p.B.inServer || p.hasConflict()):
		return OwnerOriginal
	case !store.inServer || !glance.Asked || glance.Err != nil || glance.Lead == seen.Root.ID && seen.Root.ID != "":
		return p.Lead
	case glance.Lead == "":
		return OwnerNobody
	}
	return OwnerAnother
}

// fencedByOwner reports whether another runtime root owns the Goal and has fenced it in PostgreSQL
// in order to move it to another store.
func (p Position) fencedByOwner() bool { return p.Lead == OwnerAnother && p.Fence == FenceOurs }

// Newest returns the newest commit of a live Goal, which the caller records to detect a later loss
// of commits. It returns the zero value if the Goal is not live, or is in Markdown files or another
// local store that reports no digest.
func (p Position) Newest() manifest.Seen {
	if s := p.authorityStore(); (s.inServer || s.lastDigest != "") && p.Live() {
		return manifest.Seen{Identity: s.actualID, Cursor: s.lastCursor, Mark: s.lastDigest}
	}
	return manifest.Seen{}
}

// takeOwnershipHint refers to the manual instead of printing the command, because taking ownership
// is safe only if the previous owner never runs again.
const takeOwnershipHint = "; if that runtime root is gone, take ownership as docs/recovery.md describes"

// statesOfOwnershipProblems returns the states in which this runtime root cannot move the Goal,
// because it is not the owner, disagrees with PostgreSQL, or has an unfinished adopt.
func statesOfOwnershipProblems() []Row {
	return []Row{
		{ID: "root_copied", Name: "this runtime root is a copy",
			Means:   "this runtime root was copied, moved or restored, so it does not own the Goal in PostgreSQL",
			Ways:    "`status` on the owning host; `adopt` with --detach for a test copy; take ownership if the original is gone",
			applies: func(p Position) bool { return p.Lead == OwnerOriginal },
			nextSteps: func(p Position) []NextStep {
				live := authority.Kind("")
				if p.seemsWritable() {
					live = p.authorityStore().Kind
				}
				goToOwner := "go to the host that owns the Goal: " + p.root.Name + takeOwnershipHint
				steps := []NextStep{newNextStep(commandStatus, live).withPrerequisite(goToOwner)}
				if p.inProgress() && (p.A.inServer || p.Leg == Backward || p.Reached >= StagePublished) {
					return steps // only the owner can finish or abort this migration
				}
				detach := newNextStep(request.CommandAdopt, live).withAcceptedHold(hold.LedElsewhere, p.root.ID)
				detach.Do.Detach = true
				return append(steps, detach.withPrerequisite("make sure that this is a test copy, and that the original still exists"))
			}},
		{ID: "adopt_interrupted", Name: "adopt interrupted",
			Means:     "adopt was interrupted while it switched stores",
			Ways:      "`adopt`",
			applies:   func(p Position) bool { return p.conflict == adoptInterrupted },
			nextSteps: func(Position) []NextStep { return []NextStep{newNextStep(request.CommandAdopt, "")} }},
		{ID: "restore_detected", Name: "restored from before the last step in the server",
			Means:   "this runtime root and PostgreSQL disagree about the migration: one of them was restored, or a standby took over",
			Ways:    "`adopt` continues with the store that has every commit; add --detach in a clone",
			applies: func(p Position) bool { return p.conflict == rootOrServerRestored },
			nextSteps: func(p Position) []NextStep {
				detach := newNextStep(request.CommandAdopt, "").withAcceptedHold(hold.LedElsewhere, p.root.ID)
				detach.Do.Detach = true
				return []NextStep{
					newNextStep(request.CommandAdopt, ""),
					detach.withPrerequisite("make sure that this is a clone, and that the original still exists"),
				}
			}},
		{ID: "server_has_goal", Name: "the server has this Goal from another root",
			Means:   "PostgreSQL has this Goal from another runtime root: this root is an older backup, a new host, or an unrelated project",
			Ways:    "take ownership after a restore, then `status`; `adopt` with --to joins, with --detach stays separate",
			applies: func(p Position) bool { return p.conflict == ownedByOtherRoot },
			nextSteps: func(p Position) []NextStep {
				join, detach := newNextStep(request.CommandAdopt, authority.KindPostgreSQL), newNextStep(request.CommandAdopt, p.authorityStore().Kind)
				join.Do.To, detach.Do.Detach = p.joinTarget, true
				const need = "if that Goal is unrelated, choose another --tenant; otherwise go to the host that owns the Goal"
				steps := []NextStep{newNextStep(commandStatus, "").withPrerequisite(need + takeOwnershipHint)}
				if p.Record == ManifestNone && p.joinTarget.Tenant != "" {
					steps = append(steps, join.withPrerequisite("make sure that this is a new host with no work of its own"))
				}
				return append(steps, detach.withPrerequisite("make sure that this is a test copy or an unrelated Goal"))
			}},
		{ID: "moved_by_owner", Name: "taken out of the server from another root",
			Means:   "the owning host moved the Goal out of PostgreSQL, or is moving it, so this host's agents are refused",
			Ways:    "`status` on the owning host; `adopt` removes this host's selector",
			applies: Position.fencedByOwner,
			nextSteps: func(p Position) []NextStep {
				return []NextStep{
					newNextStep(commandStatus, "").withPrerequisite("go to the host that owns the Goal: " + p.root.Name),
					newNextStep(request.CommandAdopt, ""),
				}
			}},
		{ID: "host_left", Name: "this host left a Goal that was taken out of its server",
			Means: "this host left a shared Goal that moved out of PostgreSQL, so its agents are refused",
			Ways:  "`status` on the owning host; `adopt` with --to once the Goal is back",
			applies: func(p Position) bool {
				return p.leftServer.Tenant != "" && p.Record == ManifestNone && p.Selector == SelectorGone
			},
			nextSteps: func(p Position) []NextStep {
				rejoin := newNextStep(request.CommandAdopt, authority.KindPostgreSQL)
				rejoin.Do.To = request.Target{Kind: rejoin.Ends, Server: p.leftServer.Server, Tenant: p.leftServer.Tenant}
				return []NextStep{
					newNextStep(commandStatus, "").withPrerequisite("go to the host that owns the Goal: " + p.leftServer.Name),
					rejoin.withPrerequisite("ask the owner to move the Goal back to PostgreSQL"),
				}
			}},
	}
}

// statesOfMissingCommitsOrUnowned returns two groups of states in which the authority answers. In the
// first, it may have lost commits that this host saw. In the second, it is in PostgreSQL and this
// runtime root is not the Goal's owner.
func statesOfMissingCommitsOrUnowned() []Row {
	idle := func(p Position) bool { return p.seemsWritable() && !p.inProgress() }
	return []Row{
		{ID: "server_commits_missing", Name: "the server lacks commits that were seen",
			Means:   "a standby took over or a backup was restored, and agents may hold receipts for missing commits",
			Ways:    "`restore` a copy, a backup or an export of the former primary; or `adopt`",
			applies: func(p Position) bool { return p.missingCommits != 0 && p.authorityStore().inServer },
			nextSteps: func(p Position) []NextStep {
				kind := p.authorityStore().Kind
				adopt := newNextStep(request.CommandAdopt, kind).losing("the missing commits")
				if p.Lead == OwnerAnother {
					const need = "have the Goal's owner restore the missing commits from a copy, a backup or the former primary"
					return []NextStep{newNextStep(commandStatus, kind).withPrerequisite(need), adopt}
				}
				file, need := reason.ChooseFileWithLostCommits(p.localCopy)
				return []NextStep{p.Remedy(need, request.Request{Command: commandRestore, Backup: file}), adopt}
			}},
		{ID: "commits_missing", Name: "the store lacks commits that were seen",
			Means:   "an older copy of the store was restored, and agents may hold receipts for missing commits",
			Ways:    "restore the newer store, then `status`; or `adopt`",
			applies: func(p Position) bool { return p.missingCommits != 0 },
			nextSteps: func(p Position) []NextStep {
				recheck := newNextStep(commandStatus, p.authorityStore().Kind)
				return []NextStep{
					newNextStep(request.CommandAdopt, ""),
					recheck.withPrerequisite("restore the store that has the missing commits"),
				}
			}},
		{ID: "seen_unreadable", Name: "seen.json unreadable",
			Means:   "seen.json is damaged, so missing commits cannot be detected",
			Ways:    "`adopt` records the current head",
			applies: func(p Position) bool { return p.seenDamaged && p.seemsWritable() && p.Record != ManifestUnreadable },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{newNextStep(request.CommandAdopt, p.authorityStore().Kind)}
			}},
		{ID: "owned_elsewhere", Name: "live in a server, led from another root",
			Means:     "agents on this host can work, but only the owning runtime root can move the Goal",
			Ways:      "`status` on the owning host lists the commands",
			Idle:      true,
			applies:   func(p Position) bool { return p.Lead == OwnerAnother && idle(p) },
			nextSteps: func(p Position) []NextStep { return []NextStep{newNextStep(commandStatus, p.authorityStore().Kind)} }},
		{ID: "unowned", Name: "live in a server, led by nobody",
			Means:   "LoopX or an earlier release put the Goal in PostgreSQL, and no runtime root owns it yet",
			Ways:    "`adopt` before a `rollback` or `freeze`",
			Idle:    true,
			applies: func(p Position) bool { return p.Lead == OwnerNobody && idle(p) },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{newNextStep(request.CommandAdopt, p.authorityStore().Kind)}
			}},
	}
}
