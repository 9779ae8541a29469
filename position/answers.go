package position

import (
	"cmp"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// answer is what a command was told.
type answer struct {
	request Request
	reason  string
	holds   []manifest.Hold
}

// After is the position as it is for somebody who was just told something there: the request,
// the reason code of the refusal (manifest.Done for none), and the holds that came with it. Its
// ways are those of the position, unless the answer itself says better.
func (p Position) After(r Request, reason string, holds ...manifest.Hold) Position {
	r.Execute, r.OperationID, r.PlanDigest, r.Through = false, "", "", 0 // a new preview
	p.told = &answer{request: r, reason: reason, holds: holds}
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

// answered are the ways that follow from an answer, nil where the position says all.
func (p Position) answered(a answer) []Way {
	advice := reason.Advise(a.reason)
	again := Way{Do: a.request, Ends: p.ends(a.request)}
	if a.reason == hold.ModeUnsaid || slices.ContainsFunc(a.holds, func(h manifest.Hold) bool { return h.Code == hold.ModeUnsaid }) {
		again.Do.HandoffMode = p.begin.HandoffMode
	}
	if a.reason == stallTooLong || a.reason == stallExceeded { // the same limit would end it again
		again.Do.MaxStall = max(4*again.Do.MaxStall, time.Second)
		if a.request.Command == CommandRollback && a.request.MaxStall == 0 { // it had the default of 30 s without progress
			again.Do.MaxStall = 10 * time.Minute
		}
	}
	switch {
	case p.died != "" && (p.died == CommandAbort || a.request.Command != CommandAbort):
		again = p.resume() // the step stands in the record, and no new one can begin
	case p.atRest() && a.request.Command == CommandResume && !undone(a):
		again = way(commandStatus, p.leading().Kind)
	case p.died == "" && a.request.Command == CommandResume: // it was taken back
		again = p.Row().ways(p)[0]
	}
	// The position knows what a damaged store leaves to do, and how commits can be kept.
	recovers := a.request.Command == CommandAdopt || a.request.Command == commandRestore && len(a.holds) > 0
	if !recovers && (a.reason == hold.CommitsLost || p.damaged().Damaged || p.open() && (p.A.Damaged || p.B.Damaged)) {
		return nil
	}
	heads := []string{CommandUpgradeHead, CommandRebind} // they change the head, and no leg
	switch {
	case advice.Command == commandGrants, a.reason == manifest.Done && a.request.Principal != "":
		return []Way{way(commandGrants, p.leading().Kind)}
	case a.reason == manifest.Done && slices.Contains(heads, a.request.Command), a.reason == "already_authority":
		return []Way{way(commandStatus, p.leading().Kind)}
	case slices.Contains([]string{hold.NotLed, hold.Outdated, hold.Unsealed}, a.reason) && (p.A.served || p.B.served) && a.request.Command != CommandAdopt:
		return []Way{way(CommandAdopt, p.leading().Kind)}
	case len(a.holds) > 0 && recovers: // whatever died, it goes on from what is there
		return []Way{Way{Do: a.request}.cleared(a.holds)}
	case a.reason == "insufficient_evidence" && p.Reached <= ReachedAhead && p.Leads == EndA:
		follows := way(CommandImport, p.A.Kind).cleared(p.holds)
		follows.Do.Follow = true
		return []Way{follows, again}
	case a.reason == "source_not_frozen":
		return p.begins(a.request.To)
	case a.reason == "acceptance_without_hold":
		again.Do.Accept = nil
		return []Way{again}
	case advice.Step == reason.Abort && p.open():
		return []Way{p.out()}
	case len(a.holds) > 0 && p.died != "":
		return []Way{p.out()} // they came up since the plan was made, and resume would meet them again
	case len(a.holds) > 0 && p.open():
		return []Way{again.cleared(a.holds), p.abort()}
	case slices.ContainsFunc(hold.Standing(a.holds), func(h manifest.Hold) bool { return h.Code == hold.ConsumerBehind }):
		return []Way{again.cleared(a.holds), way(commandProject, p.leading().Kind)}
	case len(a.holds) > 0:
		return []Way{again.cleared(a.holds)}
	case advice.Need != "":
		return []Way{again.once(advice.Need)}
	case advice.Step == reason.Retry, a.reason == ReasonReplayed:
		return []Way{again}
	case a.reason != manifest.Done && p.atRest():
		return p.withoutMoves(a, advice)
	}
	return nil
}

// atRest reports whether agents can write and no move is under way.
func (p Position) atRest() bool { return p.takes() && !p.open() && p.died == "" }

// undone reports whether a command undid the move that the operator asked for.
func undone(a answer) bool {
	return len(a.holds) > 0 || slices.Contains([]string{"cutover_undone", "rollback_undone", stallTooLong, stallExceeded}, a.reason)
}

// withoutMoves is the advice after a failure on a Goal at rest. Its state offers a migration or a
// rollback to whoever wants one; a failure is no reason for either.
func (p Position) withoutMoves(a answer, advice reason.Advice) []Way {
	ways := slices.DeleteFunc(p.Row().ways(p), func(w Way) bool {
		completes := a.reason == "target_required" && w.Do.Command == a.request.Command
		return !completes && slices.Contains([]string{CommandCutover, CommandFreeze, CommandRollback}, w.Do.Command)
	})
	if len(ways) > 0 || advice.Step == reason.Help { // status could fail on the same argument
		return ways
	}
	return []Way{way(cmp.Or(advice.Command, commandStatus), p.leading().Kind)}
}
