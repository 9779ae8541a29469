package states

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
)

// statesBeforePromotion returns the states of a migration that has not published the target yet.
// The source is live, or an abort would make it live again.
func statesBeforePromotion() []Row {
	// If the selector was lost before the manifest recorded the freeze, this migration cannot
	// restore it, and these states do not apply.
	forward := func(p Position) bool {
		return p.Leg == Forward && p.Reached < StagePublished && (p.freezeRecorded || p.Leads != RoleNone)
	}
	rows := []Row{
		{ID: RowSourceUnavailable, Name: "A cannot be given back",
			Means:   "{source lost}",
			Ways:    "restore the source, then `abort`, `resume` or `status`; or `adopt`",
			applies: func(p Position) bool { return p.A.isUnusable() },
			nextSteps: func(p Position) []NextStep {
				if p.Leads == RoleSource && !p.hasNoAuthority() {
					return p.A.addAdoptIfCommitsLost(newNextStep(commandStatus, p.A.Kind).withPrerequisite(p.A.recoveryAdvice()))
				}
				return p.A.addAdoptIfCommitsLost(p.adviseUndo().withPrerequisite(p.A.recoveryAdvice()))
			}},
		{ID: "abort_interrupted", Name: "a step died while being undone",
			Means:     "an abort of the migration was interrupted",
			Ways:      "`resume`",
			applies:   func(p Position) bool { return p.Walk == InterruptedInUndo },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseResume()} }},
		{ID: "freeze_lost", Name: "frozen selector gone or unreadable, forward",
			Means: "the Goal should be frozen, but the frozen selector is missing or unreadable",
			Ways:  "`abort`; `resume` if the target may have been published",
			applies: func(p Position) bool {
				lost := p.Selector == SelectorUnreadable || p.Selector == SelectorGone
				return lost || p.inDowntime() && p.Selector != SelectorFrozen
			},
			nextSteps: func(p Position) []NextStep {
				if p.Reached == StageInstalled && p.hasNoAuthority() && p.interrupted != "" {
					return p.adviseResumeOrAbort()
				}
				return []NextStep{p.adviseAbort()}
			}},
		{ID: "source_written", Name: "A written behind the fence",
			Means:     "something wrote to {source} after the freeze",
			Ways:      "`abort`, which keeps that write",
			applies:   func(p Position) bool { return p.inDowntime() && p.A.How == StoreLonger },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseAbort()} }},
	}
	rows = append(append(rows, statesBlockedByTarget()...), statesOfPausedMigration()...)
	return restrictRows(rows, forward)
}

// statesBlockedByTarget returns the states in which the source is intact, but a problem with the
// target blocks the migration.
func statesBlockedByTarget() []Row {
	return []Row{
		{ID: "privilege_missing", Name: "the server refuses a right",
			Means:   "the database role lacks a privilege that the next step needs",
			Ways:    "grant it, then `cutover`, `import`, `compare`, `promote` or `resume`; or `abort`",
			applies: func(p Position) bool { return p.B.missingPrivilege != "" },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{
					p.adviseContinuing().withPrerequisite("grant the missing privilege (" + p.B.missingPrivilege + ")"),
					p.adviseAbort(),
				}
			}},
		{ID: RowTargetUnreachable, Name: "server away, B never selected",
			Means:   "{target unreachable}, and the Goal has not moved",
			Ways:    "`abort` leaves the copy behind; or reconnect, then `cutover`, `import`, `compare`, `promote` or `resume`",
			applies: func(p Position) bool { return p.B.How == StoreUnreachable },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{p.adviseAbort(), p.adviseContinuing().withPrerequisite(p.B.recoveryAdvice())}
			}},
		{ID: "target_foreign", Name: "the Goal at B's place is open and another's",
			Means: "the Goal in {target} is not the copy that this migration made",
			Ways:  "`abort` leaves it untouched",
			// A candidate in PostgreSQL stays fenced until it is published, and the source is retired
			// before that. So if the target is unfenced while the source is still in place, this
			// migration did not make it.
			applies: func(p Position) bool {
				open := p.B.inServer && p.B.writable && p.A.Where == WhereHome
				return p.B.Where == WhereHome && (open || !p.B.seemsIntact() && !p.B.Damaged)
			},
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseAbort()} }},
		{ID: "target_location_taken", Name: "something foreign at the candidate's place",
			Means:   "another file is at the target's location, and it will not be overwritten",
			Ways:    "`abort`; or move it away, then `import`, `compare`, `promote` or `resume`",
			applies: func(p Position) bool { return p.B.Where == WhereTwo && (p.inDowntime() || p.interrupted != "") },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{p.adviseAbort(), p.adviseContinuing()}
			}},
	}
}

// statesOfPausedMigration returns the states of a migration that waits for its next command or was
// interrupted, and the state in which its candidate is lost.
func statesOfPausedMigration() []Row {
	return []Row{
		{ID: "candidate_lost", Name: "candidate gone",
			Means: "the copy in {target} is missing, damaged or changed",
			Ways:  "`import` recreates a missing copy; or `abort`",
			// An abort that could not save the manifest may have quarantined the candidate. The
			// advice is then to finish that abort.
			applies: func(p Position) bool {
				return p.Reached >= StageCopied && (p.B.isUnusable() || p.B.Where == WhereAside) || p.B.Damaged
			},
			nextSteps: func(p Position) []NextStep {
				if p.interrupted != "" || p.B.Damaged || p.B.Where == WhereAside {
					return []NextStep{p.adviseAbort()}
				}
				return []NextStep{newNextStep(request.CommandImport, ""), p.adviseAbort()}
			}},
		{ID: "migration_interrupted", Name: "a step died before the selector moved",
			Means:     "{command} was interrupted before the Goal moved",
			Ways:      "`resume` or `abort`",
			applies:   func(p Position) bool { return p.interrupted != "" },
			nextSteps: func(p Position) []NextStep { return p.adviseResumeOrAbort() }},
		{ID: "copying_elsewhere", Name: "live, copy begun elsewhere",
			Means:   "agents work on {source}; the copy is at a custom location and cannot be promoted",
			Ways:    "`import`, `compare` or `abort`",
			applies: func(p Position) bool { return p.B.Where == WhereOther },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{
					newNextStep(request.CommandImport, p.A.Kind).adjustedForHolds(p.holds),
					newNextStep(request.CommandCompare, p.A.Kind),
					p.adviseAbort(),
				}
			}},
		{ID: "copying", Name: "live, copy begun",
			Means:     "the move to {target} is unfinished, and the Goal is still in {source}",
			Ways:      "`cutover`, `freeze` or `abort`",
			applies:   func(p Position) bool { return p.Reached <= StagePreCopied && p.Leads == RoleSource },
			nextSteps: func(p Position) []NextStep { return append(p.adviseCutoverOrFreeze(request.Target{}), p.adviseAbort()) }},
		{ID: "promotion_held", Name: "proved, not rehearsed",
			Means:     "{target} is verified, but a hold blocks its promotion",
			Ways:      "`promote`, accepting the hold; or `abort`",
			applies:   func(p Position) bool { return p.Reached >= StageCompared && p.Holds == HeldAcceptable },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseContinuing(), p.adviseAbort()} }},
		{ID: "frozen", Name: "frozen, at a stop",
			Means:     "the move to {target} is waiting for its next command",
			Ways:      "`import`, `compare` or `promote`; or `abort`",
			applies:   func(p Position) bool { return p.inDowntime() },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseContinuing(), p.adviseAbort()} }},
	}
}

// statesOfUnfinishedPromotion returns the states of a migration that has published the target but
// has not closed the manifest.
func statesOfUnfinishedPromotion() []Row {
	rows := []Row{
		{ID: "revert_interrupted", Name: "B published, a step died while being undone",
			Means:     "{target} was published, and reverting that was interrupted",
			Ways:      "`resume`",
			applies:   func(p Position) bool { return p.Walk == InterruptedInUndo },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseResume()} }},
		{ID: "target_failed_with_commits", Name: "B found wrong, frozen again, with commits",
			Means:   "{target} was published, accepted commits, and then failed verification",
			Ways:    "`adopt` keeps those commits; `abort`, accepting the loss, if none verifies",
			applies: func(p Position) bool { return p.Incident && p.B.How == StoreLonger },
			nextSteps: func(p Position) []NextStep {
				return p.adviseAdoptOrAcceptLoss(p.B)
			}},
		{ID: "target_failed", Name: "B found wrong, frozen again",
			Means:     "{target} was published and failed verification before any new commit",
			Ways:      "`abort` returns to the source",
			applies:   func(p Position) bool { return p.Incident },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseAbort()} }},
		{ID: "published_target_lost", Name: "B selected and gone before it was settled",
			Means:   "{target} was published and is now missing or lacks commits",
			Ways:    "restore it, then `resume`; or `adopt`",
			applies: func(p Position) bool { return p.Leads != RoleSource && p.B.isUnusable() },
			// abort is not offered, because it cannot yet undo a migration while the selector names
			// the target.
			nextSteps: func(p Position) []NextStep {
				resume := newNextStep(request.CommandResume, p.B.Kind).withPrerequisite(p.B.recoveryAdvice())
				if p.B.isMissing() {
					return []NextStep{resume, newNextStep(request.CommandAdopt, "")}
				}
				return p.B.addAdoptIfCommitsLost(resume)
			}},
		{ID: "verification_interrupted", Name: "B selected, died before settled",
			Means:     "{target} is published, but the final verification was interrupted",
			Ways:      "`resume`; afterwards `rollback` reverses the migration",
			applies:   func(Position) bool { return true },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseResume()} }},
	}
	return restrictRows(rows, func(p Position) bool { return p.Leg == Forward && p.Reached == StagePublished })
}

// statesOfUnfinishedRollback returns the states of an unfinished rollback. Until the source is
// published, the target is live, or an abort would make it live again.
func statesOfUnfinishedRollback() []Row {
	rows := []Row{
		{ID: "rollback_failed_with_commits", Name: "way back: A selected, second reading differs, with commits",
			Means:   "the rollback published {source}, which accepted commits and then failed verification",
			Ways:    "`adopt` keeps those commits; `abort`, accepting the loss, if none verifies",
			applies: func(p Position) bool { return p.Incident && p.Walk != InterruptedInUndo && p.A.How == StoreLonger },
			nextSteps: func(p Position) []NextStep {
				return p.adviseAdoptOrAcceptLoss(p.A)
			}},
		{ID: "rollback_failed", Name: "way back: A selected, second reading differs",
			Means:     "the rollback published {source}, which failed verification before any new commit",
			Ways:      "`abort` returns to the target; `resume` if interrupted",
			applies:   func(p Position) bool { return p.Incident },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseUndo()} }},
		{ID: "rollback_source_lost", Name: "way back: A selected and gone before it was settled",
			Means: "the rollback published {source}, and that store is now missing or lacks commits",
			Ways:  "restore it, then `resume`; or `adopt` or `abort`, accepting the loss",
			applies: func(p Position) bool {
				return p.Reached == StagePublished && p.Walk != InterruptedInUndo && p.A.isUnusable()
			},
			nextSteps: func(p Position) []NextStep {
				resume := newNextStep(request.CommandResume, p.A.Kind).withPrerequisite(p.A.recoveryAdvice())
				if p.Leads == RoleSource && p.A.How == StoreShorter { // abort never takes a Goal away from its authority
					return p.A.addAdoptIfCommitsLost(resume)
				}
				return []NextStep{resume, p.adviseAbort().withAcceptedHold(hold.CommitsLost, p.A.lastCursorText())}
			}},
		{ID: "rollback_verification_interrupted", Name: "way back: A selected, died before settled",
			Means:   "the rollback published {source}, but the final verification was interrupted",
			Ways:    "`resume`",
			applies: func(p Position) bool { return p.Reached == StagePublished && p.Walk != InterruptedInUndo },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{p.withPrerequisiteToClearLocation(newNextStep(request.CommandResume, p.A.Kind), p.A)}
			}},
		{ID: "rollback_target_unavailable", Name: "way back: B cannot be read",
			Means: "the rollback cannot read {target}: it is missing, damaged or unreachable",
			Ways:  "restore it, then `abort` or `resume`; or `adopt`",
			applies: func(p Position) bool {
				return p.B.isUnusable() && (p.Reached < StageInstalled || p.B.How == StoreUnreachable)
			},
			nextSteps: func(p Position) []NextStep {
				return p.B.addAdoptIfCommitsLost(p.adviseUndo().withPrerequisite(p.B.recoveryAdvice()))
			}},
	}
	rows = append(rows, statesBeforeRollbackPublishes()...)
	return restrictRows(rows, func(p Position) bool { return p.Leg == Backward && p.inProgress() })
}

// statesBeforeRollbackPublishes returns the states of a rollback in which the target is intact, and
// the source is not published yet or the rollback is being aborted.
func statesBeforeRollbackPublishes() []Row {
	return []Row{
		{ID: "rollback_abort_interrupted", Name: "way back: a step died while being undone",
			Means:     "an abort of the rollback was interrupted",
			Ways:      "`resume`",
			applies:   func(p Position) bool { return p.Walk == InterruptedInUndo },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseResume()} }},
		{ID: "rollback_location_taken", Name: "way back: something foreign at A's place",
			Means:   "another file is at the source's location, and it will not be overwritten",
			Ways:    "`abort`; or move it away, then `resume`",
			applies: func(p Position) bool { return p.A.Where == WhereTwo },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{p.adviseAbort(), p.adviseResume()}
			}},
		{ID: "rollback_source_changed", Name: "way back: retired A was written to",
			Means:     "the retired source has changed, so the rollback cannot append to it",
			Ways:      "`abort`; the next `rollback` names the hold to accept",
			applies:   func(p Position) bool { return p.cannotAppendToSource() && p.sourceIsUntouchedByRollback() },
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseAbort()} }},
		{ID: "rollback_copy_unusable", Name: "way back: the copy of A cannot be used",
			Means:     "the rollback's copy in {source} is unreachable, incomplete or discarded; {target} has every commit",
			Ways:      "`abort`, then `rollback` again",
			applies:   Position.cannotAppendToSource,
			nextSteps: func(p Position) []NextStep { return []NextStep{p.adviseAbort()} }},
		{ID: "rollback_freeze_lost", Name: "way back: frozen selector gone",
			Means: "the Goal should be frozen for the rollback, but the frozen selector is missing",
			Ways:  "`abort`; `resume` if nothing could write",
			applies: func(p Position) bool {
				return p.Selector != SelectorFrozen && (p.inDowntime() || p.Selector != SelectsTarget)
			},
			nextSteps: func(p Position) []NextStep {
				if !p.inDowntime() || !p.hasNoAuthority() {
					return []NextStep{p.adviseAbort()}
				}
				return p.adviseResumeOrAbort()
			}},
		{ID: "rollback_interrupted", Name: "way back: a step died before the selector moved",
			Means:     "the rollback was interrupted before the Goal left {target}",
			Ways:      "`resume` or `abort`",
			applies:   func(Position) bool { return true },
			nextSteps: func(p Position) []NextStep { return p.adviseResumeOrAbort() }},
	}
}

// cannotAppendToSource reports whether the source is not in the state that the rollback needs next.
func (p Position) cannotAppendToSource() bool {
	return p.A.isUnusable() || p.A.How == StoreLonger && p.Reached < StageCompared
}

// sourceIsUntouchedByRollback reports whether the status in p.A is that of the retired source before
// the rollback wrote to it. Any change found there was then made by someone else. Once the rollback
// has begun to write, p.A shows the rollback's own commits.
func (p Position) sourceIsUntouchedByRollback() bool {
	extended := p.A.inServer && p.A.How == StoreLonger && p.Reached >= StageFrozen && !p.A.writable
	return p.Reached < StageCompared && p.A.How != StoreUnreachable && !extended
}

// isMissing reports whether the store was found at none of its possible locations.
func (s StoreState) isMissing() bool { return s.Where == WhereNowhere }

// isUnusable reports whether the store is missing, unreachable, damaged or replaced, or lacks
// recorded commits.
func (s StoreState) isUnusable() bool { return s.isMissing() || !s.seemsIntact() }

// seemsUnchanged reports whether no change or damage is known in a store that must not be written
// to, such as the retired source.
func (s StoreState) seemsUnchanged() bool {
	return !s.Damaged && (s.How == StoreNotQueried || s.How == StoreMatches || s.How == StoreUnreachable)
}

// recoveryAdvice tells the operator how to recover a store that is unreachable, missing or damaged.
func (s StoreState) recoveryAdvice() string {
	if s.How == StoreUnreachable {
		return cmp.Or(s.cause.Remedy, "make "+s.Kind.Called()+" reachable")
	}
	return "put " + s.Kind.Called() + " back as it was, from a backup"
}

// lastCursorText returns the store's newest cursor as it appears in an acceptance such as
// commits_lost:N.
func (s StoreState) lastCursorText() string { return s.lastCursor.String() }
