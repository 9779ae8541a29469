package states

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/downtime"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// commandResult is a request together with the reason code and the holds that it ended with.
type commandResult struct {
	request request.Request
	reason  string
	holds   []manifest.Hold
	advice  advice.Advice
	policy  reason.Policy
	found   Findings
}

func (r commandResult) failed() bool { return r.reason != manifest.Done && r.reason != ReasonReplayed }

// After returns the position with the result of a command attached: the request, the reason code of
// its refusal (manifest.Done for a success), and the holds that were reported. [Position.NextSteps] then
// bases its next steps on that result, and falls back to those of the Goal's state.
func (p Position) After(r request.Request, reason string, holds ...manifest.Hold) Position {
	return p.AfterRefusal(r, &failure.Refusal{Reason: reason, Holds: holds})
}

// AfterRefusal is like After, and also takes the remedy from the refusal's cause.
func (p Position) AfterRefusal(r request.Request, refusal *failure.Refusal) Position {
	p.lastResult = &commandResult{
		request: asPreview(r),
		reason:  refusal.Reason,
		holds:   refusal.Holds,
		advice:  advice.For(refusal),
		policy:  reason.Of(refusal.Reason).Policy,
	}
	if ended, is := errors.AsType[*advice.EndedRollbackError](refusal); is {
		p.lastResult.found.Origin = ended.Destination
	}
	return p
}

// asPreview returns the request without what executes a plan, since a retry starts with a new preview.
func asPreview(r request.Request) request.Request {
	r.Execute = false
	r.OperationID = ""
	r.PlanDigest = ""
	r.Through = 0
	return r
}

// ReasonReplayed is the reason to pass to [Position.After] if a repeated command returned its
// stored outcome, whether success or failure. A stored outcome never changes, so the next step is a
// new preview.
const ReasonReplayed = "replayed"

// adviseRetry returns the step that gets the command done: the command itself, with corrected flags where the right
// values are known, or resume if it is unfinished.
func (p Position) adviseRetry(result commandResult) NextStep {
	typed := result.request.Command
	switch {
	case p.interrupted != "" && (p.interrupted == request.CommandAbort || typed != request.CommandAbort):
		return p.adviseResume() // no new command can begin while the manifest records an unfinished one
	case typed == request.CommandResume && p.isWritableAndIdle() && !resumeUndidMove(result):
		return newNextStep(commandStatus, p.authorityStore().Kind)
	case typed == request.CommandResume && p.Row().ID == RowTargetUnreachable:
		return p.adviseContinuing()
	case typed == request.CommandResume: // it undid the command, so nothing is left to resume
		return p.Row().nextSteps(p)[0]
	}
	retry := NextStep{Do: result.request, Ends: p.writableStoreAfter(result.request)}
	if result.reason == hold.ModeUnsaid || result.hasHold(hold.ModeUnsaid) {
		retry.Do.HandoffMode = p.newMigration.HandoffMode
	}
	if result.hasHold(hold.RehearsalOutdated) || result.hasHold(hold.RehearsalMissing) && retry.Do.Demand.Required {
		retry.Do.Demand.File = "FILE" // the hold's remedy says how to make it
		retry.Do.Demand.Rehearsed = nil
	}
	retry.Do = withCorrection(retry.Do, result.policy.Correction)
	return retry
}

// withCorrection returns the request with the flags that a failure calls for.
func withCorrection(r request.Request, correction reason.Correction) request.Request {
	switch correction {
	case reason.RaiseStallLimit:
		if r.Command == request.CommandRollback && r.MaxStall == 0 { // the default limit applied: 30 s without progress
			r.MaxStall = 10 * time.Minute
		} else {
			r.MaxStall = downtime.LimitFor(r.MaxStall) // the downtime is known to be at least that long
		}
	case reason.DropAcceptances:
		r.Accept = nil
	case reason.DropFlagsWithoutEffect:
		r.UpgradeJournal = false
		r.WritersStopped = false
		r.HandoffMode = ""
	case reason.DropTargetPath:
		r.To.Path = ""
	}
	return r
}

func (r commandResult) hasHold(code string) bool {
	return slices.ContainsFunc(hold.Blocking(r.holds), func(h manifest.Hold) bool { return h.Code == code })
}

// recovers reports whether the command is itself the recovery from damage or a loss.
func (r commandResult) recovers() bool {
	return r.request.Command == request.CommandAdopt || r.request.Command == commandRestore && len(r.holds) > 0
}

// commitsAreAtRisk reports whether a store is damaged or commits could be lost. The steps of the Goal's state then say
// how to save them, whatever was typed.
func (p Position) commitsAreAtRisk(result commandResult) bool {
	// A copy that ran out of space cannot be read, but the source has every commit, and resume completes the copy.
	copyLacksSpace := result.reason == "no_space" && p.Leg == Forward && p.Reached < StageCopied
	moveHasDamage := p.inProgress() && (p.A.Damaged || p.B.Damaged && !copyLacksSpace)
	return result.reason == hold.CommitsLost || p.damagedStore().Damaged || moveHasDamage || p.conflict == storeOutdated
}

// copyIsNotInDatabase reports whether an open migration's target has no tables any more, as after it was recreated.
func (p Position) copyIsNotInDatabase() bool {
	return p.B.cause.Condition == diagnosis.NoSchema && p.Row().ID == RowTargetUnreachable
}

func (p Position) nextStepsAfterHolds(result commandResult) []NextStep {
	retry := p.adviseRetry(result).adjustedForHolds(result.holds)
	switch {
	case p.interrupted != "":
		return []NextStep{p.adviseUndo()} // the holds appeared after the preview, and would block resume as well
	case p.inProgress():
		return []NextStep{retry, p.adviseAbort()}
	case slices.ContainsFunc(result.holds, func(h hold.Hold) bool { return h.Remedy == reason.NoRollbackRemedy }):
		return []NextStep{p.adviseOtherStore()}
	case result.hasHold(hold.ConsumerBehind):
		return []NextStep{retry, newNextStep(commandProject, p.authorityStore().Kind)}
	}
	return []NextStep{retry}
}

// nextStepsIfNothingIsOpen returns the ways back after an abort or a rollback that had nothing to undo. status comes
// first, so that a script which runs the next command does not move a healthy Goal.
func (p Position) nextStepsIfNothingIsOpen(result commandResult) []NextStep {
	steps := []NextStep{newNextStep(commandStatus, p.authorityStore().Kind)}
	for _, way := range p.WaysBack(result.found) {
		if way.Do.Command != result.request.Command {
			steps = append(steps, way.withPrerequisite("make sure that you want to undo that finished migration"))
		}
	}
	return steps
}

// adviseOtherStore returns the step that leaves the present store without a rollback.
func (p Position) adviseOtherStore() NextStep {
	other := authority.KindSQLite
	if p.authorityStore().Kind == other {
		other = authority.KindFile
	}
	move := p.adviseMoveTo(other)
	return move.withPrerequisite("decide that the Goal is to move to another store instead")
}

// withEndOfDowntime returns a step, followed by abort if agents are stopped and that loses nothing.
func (p Position) withEndOfDowntime(first NextStep) []NextStep {
	steps := p.Row().nextSteps(p)
	abort := slices.IndexFunc(steps, NextStep.abortsWithoutLoss)
	if abort < 0 || !p.inProgress() || !p.hasNoAuthority() || first.Do.Command == request.CommandAbort {
		return []NextStep{first}
	}
	return []NextStep{first, steps[abort]}
}

func (w NextStep) abortsWithoutLoss() bool {
	return w.Do.Command == request.CommandAbort && len(w.Do.Accept) == 0
}

// isWritableAndIdle reports whether agents can write and no migration, rollback or other command is
// unfinished.
func (p Position) isWritableAndIdle() bool {
	return p.seemsWritable() && !p.inProgress() && p.interrupted == ""
}

// resumeUndidMove reports whether the result of resume means that it undid the interrupted migration
// or rollback instead of finishing it.
func resumeUndidMove(result commandResult) bool {
	return len(result.holds) > 0 || result.policy.Undone
}

// nextStepsExceptMigrations returns the next steps after a command failed on a writable Goal with
// no migration in progress. The steps of such a state include starting a migration or a rollback.
// They are left out here, because a failure is no reason to move the Goal.
func (p Position) nextStepsExceptMigrations(result commandResult) []NextStep {
	steps := slices.DeleteFunc(p.Row().nextSteps(p), func(w NextStep) bool {
		completes := result.policy.Correction == reason.AddTarget && w.Do.Command == result.request.Command
		return !completes && slices.Contains([]string{request.CommandCutover, request.CommandFreeze, request.CommandRollback}, w.Do.Command)
	})
	if len(steps) > 0 || result.advice.Step == reason.Help { // do not suggest status: it could fail on the same bad argument
		return steps
	}
	return []NextStep{newNextStep(cmp.Or(result.advice.Command, commandStatus), p.authorityStore().Kind)}
}
