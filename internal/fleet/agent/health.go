package agent

import (
	"context"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// checkLoopX is the flag that makes status ask the installed LoopX to read the Goal.
const checkLoopX = "--check-loopx"

// runHealthCheck runs a requested health check on a Goal and reports the result.
func (a *agent) runHealthCheck(ctx context.Context, item fleet.Item, plan fleet.Plan) time.Duration {
	began := time.Now()
	status, h := noRegistry, fleet.Health{Round: item.Health.Round}
	g, known := a.findGoal(item.Registry, item.Goal)
	if known {
		if !g.busy.TryLock() { // another request may be moving it, which withdraws this check
			return delayShort
		}
		defer g.busy.Unlock()
		status, h.LoopX = a.runStatusForHealthCheck(ctx, g, item, plan)
	}
	answer := status
	if answer.Exit == 0 {
		answer = g.Run(ctx, "manifest", "verify")
	}
	h.Took = time.Since(began).Milliseconds()
	if answer.Exit != 0 {
		h.Pending, h.Failed, h.Code, h.Sentence = isInconclusive(answer), !isInconclusive(answer), answer.Code, answer.Sentence
	}
	if a.outageExceedsLimit(item.ID, h.Pending && storeIsDown(status)) {
		h.Failed = !item.Health.Failed // the database keeps the failure until a check passes
	}
	if a.ledger.ReportHealth(ctx, item.ID, h) != nil || h.Pending {
		return delayBackoff
	}
	return delayForever // the server makes a new job if the request has more to do
}

// runStatusForHealthCheck runs status for a health check, and also returns the LoopX release that was seen to read
// the Goal. Starting LoopX is slow, so the server may ask to skip it. That is done only if the Goal is healthy and
// the installed release is the one that passed the last check.
func (a *agent) runStatusForHealthCheck(ctx context.Context, g goal, item fleet.Item, plan fleet.Plan) (child.Answer, string) {
	if item.SkipLoopX {
		status := a.checkLiveInTarget(ctx, g, item, plan)
		if f := status.Facts; status.Exit == 0 && f.Health.Answer == "yes" && f.LoopX.Version == item.Health.LoopX {
			return status, item.Health.LoopX
		}
	}
	status := a.checkLiveInTarget(ctx, g, item, plan, checkLoopX)
	return status, verifiedLoopXRelease(status)
}

// verifiedLoopXRelease returns the LoopX release whose "todo list" matched the store during a command, or "" if none did.
func verifiedLoopXRelease(answer child.Answer) string {
	if answer.Facts.LoopX.Status != "checked" {
		return ""
	}
	return answer.Facts.LoopX.Version
}

// maxOutage is how long a moved Goal's store may be unusable before its check counts as failed. The check is still
// repeated after that.
const maxOutage = time.Minute

// storeIsDown reports whether status failed because of the Goal's store, rather than because of the command itself.
func storeIsDown(status child.Answer) bool {
	return status.Exit != 0 && (status.Facts.Health.Answer != "" || status.Exit == int(failure.KindUnreachable) && status.Code != "goal_running")
}

// outageExceedsLimit records whether a request's store is down, and reports whether it has been for maxOutage or longer.
func (a *agent) outageExceedsLimit(request string, down bool) bool {
	if !down {
		a.downSince.Delete(request)
		return false
	}
	since, _ := a.downSince.LoadOrStore(request, a.now())
	return a.now().Sub(since.(time.Time)) >= maxOutage
}

// checkLiveInTarget runs status on a moved Goal. The exit status is 0 only if agents can work on it in the plan's target.
func (a *agent) checkLiveInTarget(ctx context.Context, g goal, item fleet.Item, plan fleet.Plan, flags ...string) child.Answer {
	status := g.With(timeoutFlag).Run(ctx, append([]string{"status"}, flags...)...)
	a.inventory.update(g.key, status)
	switch f := status.Facts; {
	case f.Running != nil && status.Exit != 0:
		return child.Answer{Exit: int(failure.KindUnreachable), Code: "goal_running", Sentence: "another command is working on the Goal"}
	case status.Exit != 0:
	case !f.Live:
		return child.Answer{Exit: int(failure.KindUnproved), Code: "goals_not_live", Sentence: "agents cannot work on the Goal"}
	case item.Verb == fleet.Cutover && f.Authority.Kind != "" && f.Authority.Kind != plan.Target:
		// This happens after a manual rollback, or one that a restored database has forgotten.
		return child.Answer{Exit: int(failure.KindRefused), Code: "moved_elsewhere", Sentence: "the Goal is in " + f.Authority.Kind + " now, and not in " + plan.Target}
	case f.Health.Code == "loopx_check_failed": // with exit status 0 it is a missing turn, which the board shows and no gate waits for
	case f.Health.Answer == "no" && !isHoldAccepted(item, f.Health.Code):
		return child.Answer{Exit: int(failure.KindUnproved), Code: f.Health.Code, Sentence: f.Health.Summary}
	}
	return status
}

func isHoldAccepted(item fleet.Item, code string) bool {
	return slices.ContainsFunc(item.Accepted, func(f fleet.Finding) bool { return f.Code == code })
}

// isInconclusive reports whether a command failed for a reason that says nothing about the Goal. That includes an
// unknown flag, which means that loopx-migrate is older than the agent.
func isInconclusive(answer child.Answer) bool {
	switch failure.Kind(answer.Exit) {
	case failure.KindUnreachable, failure.KindConflict, failure.KindInterrupted, child.Killed:
		return true
	}
	return answer.Facts.Health.Answer == "unknown" && answer.Code == answer.Facts.Health.Code || reason.Of(answer.Code).Recheck ||
		slices.Contains([]string{codeNotUsedYet, "state_folder", "fleet_error", "unknown_flag"}, answer.Code)
}
