package states

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
)

// statesOfManifestProblems returns the states in which the manifest is missing, unreadable or does
// not match the selector and the stores, and the state in which the authority is unreachable.
func statesOfManifestProblems() []Row {
	return []Row{
		{ID: "frozen_without_manifest", Name: "frozen, record missing or unreadable",
			Means:     "the Goal is frozen, and its manifest is missing or damaged",
			Ways:      "restore the migration folder, then `status`; or `abort` with --without-record",
			applies:   func(p Position) bool { return p.Selector == SelectorForeign },
			nextSteps: nextStepsWithoutManifest},
		{ID: "manifest_unreadable", Name: "record unreadable",
			Means:   "the manifest of the last migration is damaged; the selector still names the authority",
			Ways:    "restore the migration folder, then `status`",
			applies: func(p Position) bool { return p.Record == ManifestUnreadable },
			nextSteps: func(p Position) []NextStep {
				status := newNextStep(commandStatus, "")
				if p.seemsWritable() {
					status.Ends = p.authorityStore().Kind
				}
				return []NextStep{status.withPrerequisite("restore the migration folder from a backup")}
			}},
		{ID: RowAuthorityUnreachable, Name: "the authority is away",
			Means:   "{unreachable}",
			Ways:    "make it reachable, then `status` or `resume`; `rollback` gives up a lost server",
			applies: func(p Position) bool { return p.unreachable },
			nextSteps: func(p Position) []NextStep {
				next := newNextStep(commandStatus, p.selectedStore().Kind)
				if p.interrupted != "" {
					next = p.adviseResume()
				}
				unreachable := StoreState{Kind: p.selectedStore().Kind, How: StoreUnreachable, cause: p.cause}
				steps := []NextStep{next.withPrerequisite(unreachable.recoveryAdvice())}
				if p.Selector == SelectsTarget && p.Reached == StageFinished &&
					p.Leg == Forward && !p.B.inServer && p.cause.What != "" && p.cause.Remedy == "" {
					rollback := p.adviseRollback().losing(losesSinceMigration)
					steps = append(steps, rollback.withPrerequisite("if "+p.B.location+" stays unreadable, move it away"))
				}
				return append(steps, p.adviseFollowingOwner()...)
			}},
		{ID: "third_store_selected", Name: "the selector names a third store, a step is open",
			Means:     "a third store was made the authority during the migration",
			Ways:      "`abort` closes the manifest and changes no store",
			applies:   func(p Position) bool { return p.Leads == RoleOther && p.inProgress() },
			nextSteps: func(p Position) []NextStep { return []NextStep{newNextStep(request.CommandAbort, p.A.Kind)} }},
		{ID: "manifest_before_rollback", Name: "record from before a rollback, A live again",
			Means:     "the manifest names {target}, but the Goal is back in {source}: LoopX moved it, or older files were put back",
			Ways:      "`resume` closes the manifest",
			applies:   func(p Position) bool { return p.Record == ManifestBehind && p.Leads == RoleSource },
			nextSteps: func(p Position) []NextStep { return []NextStep{newNextStep(request.CommandResume, p.A.Kind)} }},
		{ID: "manifest_outdated", Name: "record older than selector or fence",
			Means:   "an older manifest was restored, and the migration has gone further than it records",
			Ways:    "`resume` updates it from the stores; `abort` while frozen",
			applies: func(p Position) bool { return p.Record == ManifestBehind },
			nextSteps: func(p Position) []NextStep {
				if p.Leads == RoleTarget {
					return []NextStep{newNextStep(request.CommandResume, p.B.Kind)}
				}
				oldStore, _ := p.oldAndNewStore()
				return []NextStep{newNextStep(request.CommandResume, oldStore.Kind), p.adviseAbort()}
			}},
	}
}

// statesOfUnexplainedFence returns the states in which the authority has a fence that no recorded
// migration explains.
func statesOfUnexplainedFence() []Row {
	return []Row{
		{ID: "fence_left_over", Name: "our fence in a store, no record",
			Means: "a fence left over from an earlier migration makes the authority refuse writes",
			Ways:  "`abort` lifts it",
			applies: func(p Position) bool {
				return p.Fence == FenceOurs && (p.Record == ManifestNone || p.Leads == RoleOther)
			},
			nextSteps: func(p Position) []NextStep {
				return []NextStep{newNextStep(request.CommandAbort, p.authorityStore().Kind)}
			}},
		{ID: "foreign_fence", Name: "somebody else's fence in the authority",
			Means:   "another program's fence makes the authority refuse writes",
			Ways:    "have its owner lift it, then `status`",
			applies: func(p Position) bool { return p.Fence == FenceForeign },
			nextSteps: func(p Position) []NextStep {
				status := newNextStep(commandStatus, p.authorityStore().Kind)
				need := "have the program that fenced " + status.Ends.Called() + " lift its fence"
				return []NextStep{status.withPrerequisite(need)}
			}},
	}
}

// nextStepsWithoutManifest returns the next steps for a frozen Goal whose manifest is lost. The
// frozen selector contains the selector that it replaced, so abort can do without the manifest if
// the previous authority is intact and at its default location. A Goal in PostgreSQL needs the
// manifest, which records its ownership.
func nextStepsWithoutManifest(p Position) []NextStep {
	steps := []NextStep{
		newNextStep(commandStatus, "").withPrerequisite("restore the whole migration folder from a backup"),
	}
	if p.A.Kind != "" && p.A.Where == WhereHome && p.A.seemsIntact() && !p.A.inServer && !p.hasConflict() {
		abort := newNextStep(request.CommandAbort, p.A.Kind)
		abort.Do.WithoutRecord = true
		steps = append(steps, abort)
	}
	return steps
}

// statesOfLostAuthority returns the states in which no migration or rollback is in progress, but
// LoopX cannot use the store that the manifest names as the authority.
func statesOfLostAuthority() []Row {
	rows := []Row{
		{ID: "stray_target", Name: "A live by record, something at B's place",
			Means: "LoopX finds a store at the target's location, and no selector says whether to use it",
			Ways:  "move it away, then `status`",
			applies: func(p Position) bool {
				return p.Leg != Forward && p.Leads == RoleNone && p.B.Where == WhereTwo && !p.A.isUnusable()
			},
			nextSteps: func(p Position) []NextStep {
				return []NextStep{newNextStep(commandStatus, p.A.Kind).withPrerequisite("move away the file at " + p.B.location)}
			}},
		{ID: RowStoreTruncated, Name: "the selected store's rows are gone or short",
			Means: "the selected store is missing, or lacks commits that it had",
			Ways:  "`resume` or `adopt` recovers a quarantined copy; restore it, then `status`; or `rollback`, accepting the loss",
			applies: func(p Position) bool {
				return p.authorityInManifest().isMissing() || p.authorityInManifest().How == StoreShorter
			},
			nextSteps: Position.waysFromTruncatedStore},
		{ID: "store_replaced", Name: "the selected store's identity changed",
			Means:   "the selected store was restored, replaced by a copy, or given a new identity",
			Ways:    "`adopt`; or restore the right store, then `status`; `rollback` from an empty one",
			applies: func(p Position) bool { return p.authorityInManifest().How == StoreReplaced },
			nextSteps: func(p Position) []NextStep {
				s := p.authorityInManifest()
				if p.Leg == Forward && !s.inServer && s.otherIdentity && s.lastCursor == 0 {
					return p.waysFromTruncatedStore()
				}
				if s.lastCursor == 0 {
					return p.addAdoptIfServerHasCopy(s.nextStepsIfReplaced()...)
				}
				return s.nextStepsIfReplaced()
			}},
		{ID: "selector_lost", Name: "live by record, selector gone or unreadable",
			Means: "the migration has ended, but the selector is missing, unreadable or outdated",
			Ways:  "`resume` verifies the store and rewrites the selector",
			applies: func(p Position) bool {
				return p.Selector != SelectsThird && p.freezeRecorded && p.authorityInManifest().seemsIntact()
			},
			nextSteps: func(p Position) []NextStep {
				return []NextStep{newNextStep(request.CommandResume, p.authorityInManifest().Kind)}
			}},
	}
	return restrictRows(rows, func(p Position) bool { return !p.inProgress() && p.Record != ManifestNone })
}

// authorityInManifest returns the store that is the authority according to the manifest. It is
// meaningful only if no migration or rollback is in progress.
func (p Position) authorityInManifest() StoreState {
	if p.Leg == Forward {
		return p.B
	}
	return p.A
}

// nextStepsIfReplaced returns the next steps if the store is not the one that the selector names. It
// always suggests restoring the right store. It also suggests adopt if the store's history has
// diverged, or if a PostgreSQL database has a new identity, because adopt can look up the database's
// earlier identities.
func (s StoreState) nextStepsIfReplaced() []NextStep {
	restore := newNextStep(commandStatus, s.Kind).withPrerequisite("put back the store whose identity is " + string(s.expectedID))
	if s.inServer && s.otherIdentity || s.diverged {
		return []NextStep{newNextStep(request.CommandAdopt, s.Kind), restore}
	}
	return []NextStep{restore}
}

// addAdoptIfServerHasCopy appends adopt to the steps for a lost local store, if the Goal has left a copy in PostgreSQL.
func (p Position) addAdoptIfServerHasCopy(steps ...NextStep) []NextStep {
	offered := slices.ContainsFunc(steps, func(w NextStep) bool { return w.Do.Command == request.CommandAdopt })
	if p.formerServer == 0 || offered || p.inProgress() || p.selectedStore().inServer {
		return steps
	}
	need := "make sure that no backup is newer than the copy that the Goal left in PostgreSQL, at cursor " + p.formerServer.String()
	return append(steps, newNextStep(request.CommandAdopt, "").withPrerequisite(need))
}

// statesOfOtherwiseBlockedGoal returns the state that applies if no other does: LoopX finds no
// authority, and no migration is the cause.
func statesOfOtherwiseBlockedGoal() []Row {
	return []Row{{ID: "loopx_blocked", Name: "blocked, and not by a migration",
		Means:   "LoopX finds no authority: its selector, writer fence or store is missing or damaged",
		Ways:    "repair the reported problem, then `status`; `adopt` selects a store if no selector does",
		applies: func(Position) bool { return true },
		nextSteps: func(p Position) []NextStep {
			s := p.selectedStore()
			status := newNextStep(commandStatus, s.Kind)
			if s.inServer && s.otherIdentity || s.diverged {
				return s.nextStepsIfReplaced()
			}
			if s.Kind != "" && s.isUnusable() {
				return p.addAdoptIfServerHasCopy(s.advisePuttingBack(s.Kind))
			}
			if p.lacksSelector() {
				return p.adviseChoosingStore()
			}
			return []NextStep{status.withPrerequisite(cmp.Or(repairs[p.Authority.Reason], removeCause))}
		}}}
}

// repairs has the remedy for each file that only a backup can bring back.
var repairs = map[string]string{
	"authority_missing":   "put the runtime root's folder authority back from a backup",
	"selector_unreadable": "put the selector, provider-*.json in the runtime root's folder authority, back from a backup",
	"fence_unreadable":    "put the writer fence, in the runtime root's folder authority-transition, back from a backup",

	"selected_store_missing":  "put back the store that the selector names",
	"selected_store_mismatch": "put back the store that the selector names",
}

// lacksSelector reports whether LoopX finds a SQLite database, and no selector that says whether to use it.
func (p Position) lacksSelector() bool { return p.Authority.Reason == "selector_missing" }

// adviseChoosingStore returns the steps for a database without a selector. adopt verifies every copy, selects the one
// that has all commits, and holds anything else. The database may be moved away only if a journal would remain.
func (p Position) adviseChoosingStore() []NextStep {
	steps := []NextStep{newNextStep(request.CommandAdopt, "")}
	if !p.hasJournal {
		return steps
	}
	const need = "if that database is only a trial copy that agents never used, move it away"
	return append(steps, newNextStep(commandStatus, authority.KindFile).withPrerequisite(need))
}
