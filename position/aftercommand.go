package position

import (
	"cmp"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// commandResult is what a command was told.
type commandResult struct {
	request Request
	reason  string
	holds   []manifest.Hold
}

// After is the position as it is for somebody who was just told something there: the request,
// the reason code of the refusal (manifest.Done for none), and the holds that came with it. Its
// ways are those of the position, unless the answer itself says better.
func (p Position) After(r Request, reason string, holds ...manifest.Hold) Position {
	r.Execute, r.OperationID, r.PlanDigest, r.Through = false, "", "", 0 // a new preview
	p.lastResult = &commandResult{request: r, reason: reason, holds: holds}
	return p
}

// ReasonReplayed is what a retry is told whose outcome was stored, whatever that was: it stays
// decided, and a new preview says what holds today.
const ReasonReplayed = "replayed"

// Answers of a command that kept writers waiting for longer than it may, or would have.
const (
	stallTooLong  = "stall_too_long"
	stallExceeded = "stall_exceeded"
)

// stepsAfterResult are the ways that follow from an answer, nil where the position says all.
func (p Position) stepsAfterResult(result commandResult) []Way {
	advice := reason.Advise(result.reason)
	retry := Way{Do: result.request, Ends: p.writableAfter(result.request)}
	if result.reason == hold.ModeUnsaid || slices.ContainsFunc(result.holds, func(h manifest.Hold) bool { return h.Code == hold.ModeUnsaid }) {
		retry.Do.HandoffMode = p.newMigration.HandoffMode
	}
	if result.reason == stallTooLong || result.reason == stallExceeded { // the same limit would end it again
		retry.Do.MaxStall = max(4*retry.Do.MaxStall, time.Second)
		if result.request.Command == CommandRollback && result.request.MaxStall == 0 { // it had the default of 30 s without progress
			retry.Do.MaxStall = 10 * time.Minute
		}
	}
	switch {
	case p.interrupted != "" && (p.interrupted == CommandAbort || result.request.Command != CommandAbort):
		retry = p.resumeStep() // the step stands in the record, and no new one can begin
	case p.atRest() && result.request.Command == CommandResume && !moveWasUndone(result):
		retry = newStep(commandStatus, p.authorityStore().Kind)
	case p.interrupted == "" && result.request.Command == CommandResume: // it was taken back
		retry = p.Row().nextSteps(p)[0]
	}
	// The position knows what a damaged store leaves to do, and how commits can be kept.
	recovers := result.request.Command == CommandAdopt || result.request.Command == commandRestore && len(result.holds) > 0
	if !recovers && (result.reason == hold.CommitsLost || p.damagedStore().Damaged || p.inProgress() && (p.A.Damaged || p.B.Damaged)) {
		return nil
	}
	headCommands := []string{CommandUpgradeHead, CommandRebind} // they change the head, and no leg
	switch {
	case advice.Command == commandGrants, result.reason == manifest.Done && result.request.Principal != "":
		return []Way{newStep(commandGrants, p.authorityStore().Kind)}
	case result.reason == manifest.Done && slices.Contains(headCommands, result.request.Command), result.reason == "already_authority":
		return []Way{newStep(commandStatus, p.authorityStore().Kind)}
	case slices.Contains([]string{hold.NotLed, hold.Outdated, hold.Unsealed}, result.reason) && (p.A.inServer || p.B.inServer) && result.request.Command != CommandAdopt:
		return []Way{newStep(CommandAdopt, p.authorityStore().Kind)}
	case len(result.holds) > 0 && recovers: // whatever died, it goes on from what is there
		return []Way{Way{Do: result.request}.resolvingHolds(result.holds)}
	case result.reason == "insufficient_evidence" && p.Reached <= ReachedAhead && p.Leads == EndA:
		follow := newStep(CommandImport, p.A.Kind).resolvingHolds(p.holds)
		follow.Do.Follow = true
		return []Way{follow, retry}
	case result.reason == "source_not_frozen":
		return p.startSteps(result.request.To)
	case result.reason == "acceptance_without_hold":
		retry.Do.Accept = nil
		return []Way{retry}
	case advice.Step == reason.Abort && p.inProgress():
		return []Way{p.undoStep()}
	case len(result.holds) > 0 && p.interrupted != "":
		return []Way{p.undoStep()} // they came up since the plan was made, and resume would meet them again
	case len(result.holds) > 0 && p.inProgress():
		return []Way{retry.resolvingHolds(result.holds), p.abortStep()}
	case slices.ContainsFunc(hold.Standing(result.holds), func(h manifest.Hold) bool { return h.Code == hold.ConsumerBehind }):
		return []Way{retry.resolvingHolds(result.holds), newStep(commandProject, p.authorityStore().Kind)}
	case len(result.holds) > 0:
		return []Way{retry.resolvingHolds(result.holds)}
	case advice.Need != "":
		return []Way{retry.withPrerequisite(advice.Need)}
	case advice.Step == reason.Retry, result.reason == ReasonReplayed:
		return []Way{retry}
	case result.reason != manifest.Done && p.atRest():
		return p.stepsWithoutMoves(result, advice)
	}
	return nil
}

// atRest reports whether agents can write and no move is under way.
func (p Position) atRest() bool { return p.seemsWritable() && !p.inProgress() && p.interrupted == "" }

// moveWasUndone reports whether a command undid the move that the operator asked for.
func moveWasUndone(result commandResult) bool {
	return len(result.holds) > 0 || slices.Contains([]string{"cutover_undone", "rollback_undone", stallTooLong, stallExceeded}, result.reason)
}

// stepsWithoutMoves is the advice after a failure on a Goal at rest. Its state offers a migration or a
// rollback to whoever wants one; a failure is no reason for either.
func (p Position) stepsWithoutMoves(result commandResult, advice reason.Advice) []Way {
	steps := slices.DeleteFunc(p.Row().nextSteps(p), func(w Way) bool {
		completes := result.reason == "target_required" && w.Do.Command == result.request.Command
		return !completes && slices.Contains([]string{CommandCutover, CommandFreeze, CommandRollback}, w.Do.Command)
	})
	if len(steps) > 0 || advice.Step == reason.Help { // status could fail on the same argument
		return steps
	}
	return []Way{newStep(cmp.Or(advice.Command, commandStatus), p.authorityStore().Kind)}
}
