package states

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// resultRule is one row in the table that chooses the next steps from a command's result.
type resultRule struct {
	name    string
	applies func(Position, commandResult) bool
	// steps is nil if the steps of the Goal's state apply.
	steps func(Position, commandResult) []NextStep
}

// nextStepsAfterCommand returns the next steps that follow from a command's result, or nil if those
// of the Goal's state apply. The first rule that applies decides.
func (p Position) nextStepsAfterCommand(result commandResult) []NextStep {
	rules := slices.Concat(rulesBeforeAnyRetry(), rulesForMigrationStages(), rulesForRetries())
	i := slices.IndexFunc(rules, func(rule resultRule) bool { return rule.applies(p, result) })
	if i < 0 || rules[i].steps == nil {
		return nil
	}
	return rules[i].steps(p, result)
}

// rulesBeforeAnyRetry returns the rules for results after which something else matters more than the typed command.
func rulesBeforeAnyRetry() []resultRule {
	return []resultRule{
		{name: "commits are at risk",
			applies: func(p Position, r commandResult) bool { return !r.recovers() && p.commitsAreAtRisk(r) }},
		{name: "the user may not move the Goal",
			applies: func(_ Position, r commandResult) bool {
				return r.reason == hold.Denied && isMigrationCommand(r.request.Command)
			},
			steps: func(p Position, r commandResult) []NextStep {
				return []NextStep{p.adviseRetry(r).withPrerequisite(cmp.Or(r.advice.Need, r.policy.Advice.Need))}
			}},
		{name: "the command concerns grants",
			applies: func(_ Position, r commandResult) bool {
				return r.advice.Command == commandGrants || r.reason == manifest.Done && r.request.Principal != ""
			},
			steps: adviseOnly(commandGrants)},
		{name: "nothing remains to be done",
			applies: func(_ Position, r commandResult) bool {
				changesHead := r.request.Command == request.CommandUpgradeHead || r.request.Command == request.CommandRebind
				return changesHead && r.reason == manifest.Done || r.policy.Fulfilled && r.advice.Command == commandStatus
			},
			steps: adviseOnly(commandStatus)},
		{name: "the server's Goal must be adopted",
			applies: func(p Position, r commandResult) bool {
				return r.policy.OfAdoption && (p.A.inServer || p.B.inServer) && r.request.Command != request.CommandAdopt
			},
			steps: adviseOnly(request.CommandAdopt)},
		{name: "a recovery is held", // adopt and restore can run even if another command is unfinished
			applies: func(_ Position, r commandResult) bool { return len(r.holds) > 0 && r.recovers() },
			steps: func(_ Position, r commandResult) []NextStep {
				return []NextStep{NextStep{Do: r.request}.adjustedForHolds(r.holds)}
			}},
	}
}

// rulesForMigrationStages returns the rules for a command that does not fit the stage which its migration has reached.
func rulesForMigrationStages() []resultRule {
	return []resultRule{
		{name: "rollback of an unfinished migration", // a retry would be resume, which leads forward
			applies: func(p Position, r commandResult) bool {
				return r.request.Command == request.CommandRollback && p.Leg == Forward && p.inProgress()
			}},
		{name: "abort or rollback has nothing to undo",
			applies: func(p Position, r commandResult) bool {
				goesBack := r.request.Command == request.CommandAbort || r.request.Command == request.CommandRollback
				return goesBack && r.reason == "wrong_phase" && p.isAtRest()
			},
			steps: Position.nextStepsIfNothingIsOpen},
		{name: "an export would discard the newer files",
			applies: func(_ Position, r commandResult) bool {
				isExport := r.request.Command == request.CommandCutover && !storename.KeepsHistory(r.request.To.Kind)
				return isExport && r.reason == "work_outside_authority" && len(r.holds) == 0
			},
			steps: func(p Position, _ commandResult) []NextStep {
				return []NextStep{newNextStep(request.CommandRollback, p.A.Kind)}
			}},
		{name: "restore during a migration",
			applies: func(p Position, r commandResult) bool {
				isMigrating := p.Leg == Forward && p.inProgress() && p.transfer == ""
				return r.request.Command == commandRestore && r.reason == "goal_exists" && isMigrating
			},
			steps: func(p Position, _ commandResult) []NextStep {
				ways := p.WaysBack(Findings{})
				ways[0] = ways[0].withPrerequisite(reason.DecideToUndoMove)
				return ways
			}},
		{name: "too few commits were followed",
			applies: func(p Position, r commandResult) bool {
				return r.reason == "insufficient_evidence" && p.Reached <= StagePreCopied && p.Leads == RoleSource
			},
			steps: func(p Position, r commandResult) []NextStep {
				follow := newNextStep(request.CommandImport, p.A.Kind).adjustedForHolds(p.holds)
				follow.Do.Follow = true
				return []NextStep{follow, p.adviseRetry(r).afterPreviousStep()}
			}},
		{name: "the source must be frozen first",
			applies: func(_ Position, r commandResult) bool { return r.reason == "source_not_frozen" },
			steps:   func(p Position, r commandResult) []NextStep { return p.adviseCutoverOrFreeze(r.request.To) }},
		{name: "a flag must be omitted",
			applies: func(p Position, r commandResult) bool {
				c := r.policy.Correction
				return c == reason.DropAcceptances || c == reason.DropFlagsWithoutEffect ||
					c == reason.DropTargetPath && !p.inProgress()
			},
			steps: adviseOnlyRetry},
		{name: "a migration to another target is open",
			applies: func(p Position, r commandResult) bool { return r.reason == "target_differs" && p.inProgress() },
			steps: func(p Position, r commandResult) []NextStep {
				return []NextStep{p.adviseUndo(), p.adviseRetry(r).afterPreviousStep()}
			}},
		{name: "the copy is lost", // a copy has no backup, and needs none
			applies: func(p Position, r commandResult) bool {
				return r.reason == "store_not_as_bound" && p.Row().ID == "candidate_lost"
			},
			steps: func(p Position, _ commandResult) []NextStep { return []NextStep{p.adviseUndo()} }},
		{name: "the database no longer has the copy", // pg install would not bring it back
			applies: func(p Position, r commandResult) bool {
				return r.failed() && r.request.Command != request.CommandAbort && p.copyIsNotInDatabase()
			},
			steps: func(p Position, r commandResult) []NextStep {
				const need = "if the URL is wrong, name the database that has the copy"
				return []NextStep{p.adviseAbort(), p.adviseRetry(r).withPrerequisite(need)}
			}},
		{name: "the migration cannot succeed",
			applies: func(p Position, r commandResult) bool { return r.advice.Step == reason.Abort && p.inProgress() },
			steps: func(p Position, r commandResult) []NextStep {
				return []NextStep{p.adviseUndo().withPrerequisite(r.policy.Advice.Need)}
			}},
	}
}

// rulesForRetries returns the rules that lead back to the typed command, or to the Goal's state.
func rulesForRetries() []resultRule {
	return []resultRule{
		{name: "the plan is held",
			applies: func(_ Position, r commandResult) bool { return len(r.holds) > 0 },
			steps:   Position.nextStepsAfterHolds},
		{name: "a stored outcome was replayed",
			applies: func(_ Position, r commandResult) bool { return r.reason == ReasonReplayed },
			steps:   adviseOnlyRetry},
		{name: "a retry can succeed",
			applies: func(p Position, r commandResult) bool {
				return r.advice.Step == reason.Retry || r.advice.MayPass && p.isWritableAndIdle()
			},
			steps: func(p Position, r commandResult) []NextStep {
				return p.withEndOfDowntime(p.adviseRetry(r).withPrerequisite(r.advice.BeforeRetry()))
			}},
		{name: "any other failure of a Goal that takes writes",
			applies: func(p Position, r commandResult) bool { return r.failed() && p.isWritableAndIdle() },
			steps: func(p Position, r commandResult) []NextStep {
				return p.fitStepsToRequest(p.nextStepsExceptMigrations(r), r)
			}},
	}
}

// adviseOnly returns the steps of a rule that advises one command, which leaves the authority where it is.
func adviseOnly(command string) func(Position, commandResult) []NextStep {
	return func(p Position, _ commandResult) []NextStep {
		return []NextStep{newNextStep(command, p.authorityStore().Kind)}
	}
}

func adviseOnlyRetry(p Position, result commandResult) []NextStep {
	return []NextStep{p.adviseRetry(result)}
}
