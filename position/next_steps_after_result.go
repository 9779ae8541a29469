package position

import (
	"cmp"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// commandResult is a request together with the reason code and the holds that it ended with.
type commandResult struct {
	request Request
	reason  string
	holds   []manifest.Hold
}

// After returns the position with the result of a command attached: the request, the reason code of
// its refusal (manifest.Done for a success), and the holds that were reported. [Position.Ways] then
// bases its next steps on that result, and falls back to those of the Goal's state.
func (p Position) After(r Request, reason string, holds ...manifest.Hold) Position {
	r.Execute, r.OperationID, r.PlanDigest, r.Through = false, "", "", 0 // a suggested retry starts with a new preview
	p.lastResult = &commandResult{request: r, reason: reason, holds: holds}
	return p
}

// ReasonReplayed is the reason to pass to [Position.After] if a repeated command returned its
// stored outcome, whether success or failure. A stored outcome never changes, so the next step is a
// new preview.
const ReasonReplayed = "replayed"

// Reason codes of a command whose downtime would exceed, or did exceed, its limit.
const (
	stallTooLong  = "stall_too_long"
	stallExceeded = "stall_exceeded"
)

// nextStepsAfterCommand returns the next steps that follow from a command's result, or nil if those
// of the Goal's state apply.
func (p Position) nextStepsAfterCommand(result commandResult) []Way {
	advice := reason.Advise(result.reason)
	retry := Way{Do: result.request, Ends: p.writableStoreAfter(result.request)}
	if result.reason == hold.ModeUnsaid || slices.ContainsFunc(result.holds, func(h manifest.Hold) bool { return h.Code == hold.ModeUnsaid }) {
		retry.Do.HandoffMode = p.newMigration.HandoffMode
	}
	if result.reason == stallTooLong || result.reason == stallExceeded { // a retry with the same limit would fail again
		retry.Do.MaxStall = max(4*retry.Do.MaxStall, time.Second)
		if result.request.Command == CommandRollback && result.request.MaxStall == 0 { // the default limit applied: 30 s without progress
			retry.Do.MaxStall = 10 * time.Minute
		}
	}
	switch {
	case p.interrupted != "" && (p.interrupted == CommandAbort || result.request.Command != CommandAbort):
		retry = p.adviseResume() // no new command can begin while the manifest records an unfinished one
	case p.isWritableAndIdle() && result.request.Command == CommandResume && !resumeUndidMove(result):
		retry = newNextStep(commandStatus, p.authorityStore().Kind)
	case p.interrupted == "" && result.request.Command == CommandResume: // resume undid the command, so nothing is left to resume
		retry = p.Row().nextSteps(p)[0]
	}
	// If a store is damaged or commits could be lost, return nil: the next steps of the Goal's state
	// say how to save the commits. The exceptions are adopt and restore, which are themselves the
	// recovery.
	recovers := result.request.Command == CommandAdopt || result.request.Command == commandRestore && len(result.holds) > 0
	if !recovers && (result.reason == hold.CommitsLost || p.damagedStore().Damaged || p.inProgress() && (p.A.Damaged || p.B.Damaged)) {
		return nil
	}
	headCommands := []string{CommandUpgradeHead, CommandRebind} // these change the head, but do not move the Goal
	switch {
	case advice.Command == commandGrants, result.reason == manifest.Done && result.request.Principal != "":
		return []Way{newNextStep(commandGrants, p.authorityStore().Kind)}
	case result.reason == manifest.Done && slices.Contains(headCommands, result.request.Command), result.reason == "already_authority":
		return []Way{newNextStep(commandStatus, p.authorityStore().Kind)}
	case slices.Contains([]string{hold.NotLed, hold.Outdated, hold.Unsealed}, result.reason) && (p.A.inServer || p.B.inServer) && result.request.Command != CommandAdopt:
		return []Way{newNextStep(CommandAdopt, p.authorityStore().Kind)}
	case len(result.holds) > 0 && recovers: // adopt and restore can run even if another command is unfinished
		return []Way{Way{Do: result.request}.adjustedForHolds(result.holds)}
	case result.reason == "insufficient_evidence" && p.Reached <= ReachedAhead && p.Leads == EndA:
		follow := newNextStep(CommandImport, p.A.Kind).adjustedForHolds(p.holds)
		follow.Do.Follow = true
		return []Way{follow, retry}
	case result.reason == "source_not_frozen":
		return p.adviseCutoverOrFreeze(result.request.To)
	case result.reason == "acceptance_without_hold":
		retry.Do.Accept = nil
		return []Way{retry}
	case advice.Step == reason.Abort && p.inProgress():
		return []Way{p.adviseUndo()}
	case len(result.holds) > 0 && p.interrupted != "":
		return []Way{p.adviseUndo()} // the holds appeared after the preview, and would block resume as well
	case len(result.holds) > 0 && p.inProgress():
		return []Way{retry.adjustedForHolds(result.holds), p.adviseAbort()}
	case slices.ContainsFunc(hold.Standing(result.holds), func(h manifest.Hold) bool { return h.Code == hold.ConsumerBehind }):
		return []Way{retry.adjustedForHolds(result.holds), newNextStep(commandProject, p.authorityStore().Kind)}
	case len(result.holds) > 0:
		return []Way{retry.adjustedForHolds(result.holds)}
	case advice.Need != "":
		return []Way{retry.withPrerequisite(advice.Need)}
	case advice.Step == reason.Retry, result.reason == ReasonReplayed:
		return []Way{retry}
	case result.reason != manifest.Done && p.isWritableAndIdle():
		return p.nextStepsExceptMigrations(result, advice)
	}
	return nil
}

// isWritableAndIdle reports whether agents can write and no migration, rollback or other command is
// unfinished.
func (p Position) isWritableAndIdle() bool {
	return p.seemsWritable() && !p.inProgress() && p.interrupted == ""
}

// resumeUndidMove reports whether the result of resume means that it undid the interrupted migration
// or rollback instead of finishing it.
func resumeUndidMove(result commandResult) bool {
	return len(result.holds) > 0 || slices.Contains([]string{"cutover_undone", "rollback_undone", stallTooLong, stallExceeded}, result.reason)
}

// nextStepsExceptMigrations returns the next steps after a command failed on a writable Goal with
// no migration in progress. The steps of such a state include starting a migration or a rollback.
// They are left out here, because a failure is no reason to move the Goal.
func (p Position) nextStepsExceptMigrations(result commandResult, advice reason.Advice) []Way {
	steps := slices.DeleteFunc(p.Row().nextSteps(p), func(w Way) bool {
		completes := result.reason == "target_required" && w.Do.Command == result.request.Command
		return !completes && slices.Contains([]string{CommandCutover, CommandFreeze, CommandRollback}, w.Do.Command)
	})
	if len(steps) > 0 || advice.Step == reason.Help { // do not suggest status: it could fail on the same bad argument
		return steps
	}
	return []Way{newNextStep(cmp.Or(advice.Command, commandStatus), p.authorityStore().Kind)}
}
