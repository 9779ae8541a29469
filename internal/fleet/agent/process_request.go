package agent

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
)

// processRequest advances a request as far as it can now, and returns the delay before it is processed again. try
// is the job's attempt number, from 1.
func (a *agent) processRequest(ctx context.Context, id string, try int) time.Duration {
	if a.ledger.ensureClaim(a.runCtx) != nil {
		return delayShort // the next agent continues
	}
	item, plan, err := a.ledger.Item(ctx, id)
	for ; isUnreachable(err) && a.runCtx.Err() == nil && ctx.Err() == nil; item, plan, err = a.ledger.Item(ctx, id) {
		a.pause(ctx, delayShort) // wait here: River cannot snooze a job while the database is unreachable
	}
	switch {
	case isUnreachable(err):
		return delayShort
	case err != nil:
		a.Log.Warn("a request cannot be read", "request", id, "cause", oneLineError(err))
		return delayForever
	case item.Health.Pending:
		return a.runHealthCheck(ctx, item, plan)
	case item.Closed != nil || item.Health.Failed:
		return delayForever
	}
	s, err := a.requests.load(item)
	if err != nil {
		a.Log.Error("the state folder cannot be read", "error", err)
		return delayMedium
	}
	s.try, s.destination = try, a.destination(item, plan)
	g, known := a.findGoal(item.Registry, item.Goal)
	if !known {
		p := progressFromAnswer(s, fleet.Held, noRegistry)
		return a.reportProgress(ctx, &p, delayForever)
	}
	g.busy.Lock()
	defer g.busy.Unlock()
	if out := s.Outcome; out != nil && !outcomeWasReported(item.Progress, *out) {
		a.reportProgress(ctx, out, delayForever) // the outcome was reached while the database was unreachable
		item.Progress = *out
	}
	if !s.inProgress() && item.Progress.State != fleet.Moved {
		s.Bytes = a.inventory.storeSize(g.key)
		if item.Verb == fleet.Cutover {
			s.Target = plan.Target
			s.Expected = a.inventory.expectedStall(s.goalAndTargetKey())
		}
		if !isImmediateRollback(item, plan) {
			s.Limit = plan.Limits.Stall
		}
	}
	if item.Released == nil {
		return a.previewUnreleasedRequest(ctx, g, s, item, plan)
	}
	return a.advanceReleasedRequest(ctx, g, s, item, plan)
}

var noRegistry = child.Answer{Exit: int(failure.KindRefused), Code: "registry_unknown", Sentence: "the agent of this host has no registry of this name"}

// outcomeWasReported reports whether the database already has this outcome, or a later state of the same operation.
func outcomeWasReported(known, outcome fleet.Progress) bool {
	return known.Operation == outcome.Operation && (known.State == fleet.Moved || known.State.Over())
}

// previewUnreleasedRequest previews a request that may not move yet, and reports the result.
func (a *agent) previewUnreleasedRequest(ctx context.Context, g goal, s *savedRequest, item fleet.Item, plan fleet.Plan) time.Duration {
	answer, line := a.preview(ctx, g, item, plan)
	state, pause := fleet.Ready, delayForever
	isOverLimit := answer.Code == "stall_too_long"
	switch holds := answer.Standing(); {
	case isOverLimit && len(holds) == 0: // the forecast counts it by its estimate, and the plan cannot start
		answer = child.Answer{Facts: answer.Facts}
	case isOverLimit: // the fleet has added a hold of its own
		answer.Code = holds[0].Code
		state, pause = fleet.Held, heldRecheckDelay(answer)
	case line == nil:
		state, pause = a.classifyRefusedPreview(ctx, g, s, answer)
	}
	p := progressFromAnswer(s, state, answer)
	if state == fleet.Ready { // any other state's findings count as holds
		p.Findings = append(p.Findings, findChanges(answer)...)
	}
	if estimate := answer.Facts.ExpectedStall; estimate != nil && (p.Expected == nil || *estimate > *p.Expected) {
		p.Expected = estimate
	}
	return a.reportProgress(ctx, &p, pause)
}

// advanceReleasedRequest moves the Goal of a released request, or continues the checks of one that has moved.
func (a *agent) advanceReleasedRequest(ctx context.Context, g goal, s *savedRequest, item fleet.Item, plan fleet.Plan) time.Duration {
	switch item.Progress.State {
	case fleet.Moved:
		return a.runPostMoveChecks(ctx, g, item, plan)
	case fleet.Incident:
		return a.recoverIncident(ctx, g, s, item.Progress)
	case fleet.Settled, fleet.Returned, fleet.Differs:
		return delayForever
	}
	begun := false // a move that has begun is finished even if the plan has stopped
	if s.inProgress() {
		status := g.Run(ctx, "status")
		if status.Facts.Running != nil || ctx.Err() != nil { // a command outlived its agent; repeating it later prints its outcome
			return delayShort
		}
		begun = status.Frozen() || s.hasMoved(status)
	}
	if pause := delayUntilAllowed(item, plan, a.ledger.Now()); pause != 0 && !begun {
		if item.Progress.State == fleet.Running { // its command ended before it had changed anything
			item.Progress.State = fleet.Ready
			return a.reportProgress(ctx, &item.Progress, pause)
		}
		return pause
	}
	if s.Outcome != nil { // it was held, and is now being retried
		s.Line, s.Outcome = nil, nil
		a.saveRequestOrLogError(s)
	}
	if !s.inProgress() {
		if p, pause := a.prepareCommand(ctx, g, s, item, plan); p != nil {
			return a.reportProgress(ctx, p, pause)
		}
	}
	if !begun { // a frozen Goal must not wait for the database
		running := progressFromAnswer(s, fleet.Running, child.Answer{})
		if a.ledger.ensureClaim(a.runCtx) != nil {
			return delayShort
		}
		if a.ledger.Say(ctx, a.host, running) != nil { // no move begins before the database has recorded it
			return a.reportProgress(ctx, &running, delayShort)
		}
		// A failure or an operator may have stopped the plan during the preview.
		now, plan, err := a.ledger.Item(ctx, item.ID)
		if err != nil || now.Closed != nil || delayUntilAllowed(now, plan, a.ledger.Now()) != 0 {
			return delayShort // the next attempt reports why
		}
	}
	p, pause := a.executeSavedCommand(ctx, g, s)
	if p.State == fleet.Incident { // unlock, so that a survey can keep recovering it while the database is unreachable
		g.busy.Unlock()
		defer g.busy.Lock()
	}
	again := a.reportProgress(ctx, p, pause)
	if p.State != fleet.Moved || item.Verb == fleet.Rollback || a.runCtx.Err() != nil { // after a rollback, checks wait so that other Goals are rolled back first
		return again
	}
	item.Progress = *p
	return a.runPostMoveChecks(ctx, g, item, plan)
}

// recoverIncident tries again to unfreeze a Goal whose move could be neither finished nor reverted. It is called
// repeatedly until that succeeds.
func (a *agent) recoverIncident(ctx context.Context, g goal, s *savedRequest, p fleet.Progress) time.Duration {
	if g.Run(ctx, "status").Frozen() && !a.unfreeze(ctx, g, s.Request) {
		return delayMedium
	}
	status := g.Run(ctx, "status")
	if !status.Seen() {
		return delayMedium
	}
	if len(s.Line) > 0 && s.hasMoved(status) {
		done, pause := a.executeSavedCommand(ctx, g, s)
		return a.reportProgress(ctx, done, pause)
	}
	a.updateFreezes(s)
	p.State, p.Stalls, s.Outcome = fleet.Returned, s.stalls(), &p
	a.saveRequestOrLogError(s)
	return a.reportProgress(ctx, &p, delayForever)
}

// isImmediateRollback reports whether a request is a rollback without its own plan. Such a rollback has no limits
// and waits for nothing, because it is requested when something is wrong.
func isImmediateRollback(item fleet.Item, plan fleet.Plan) bool {
	return item.Verb == fleet.Rollback && plan.Reverts == ""
}

// delayUntilAllowed returns how long a released request must wait for its plan, or 0 if it may begin now.
func delayUntilAllowed(item fleet.Item, plan fleet.Plan, now time.Time) time.Duration {
	switch {
	case isImmediateRollback(item, plan):
		return 0
	case plan.Phase == fleet.Paused:
		return delayMedium
	case plan.Phase != fleet.Moving && item.Progress.State == fleet.Held: // keep the job: no new one is made for a hold that may clear by itself
		return delayLong
	case plan.Phase != fleet.Moving:
		return delayForever // a new job is made when the plan continues
	}
	return min(plan.Limits.Opens(now), delayLong)
}

// reportProgress stores a request's progress, and retries while the database is unreachable. It returns pause, or
// a longer delay if it gave up.
func (a *agent) reportProgress(ctx context.Context, p *fleet.Progress, pause time.Duration) time.Duration {
	for {
		err := a.ledger.Say(context.WithoutCancel(ctx), a.host, *p)
		if err == nil {
			return pause
		}
		if a.runCtx.Err() != nil || !isUnreachable(err) { // leave it to the next agent, or the error is permanent
			a.Log.Warn("the database takes no report", "request", p.Request, "state", p.State, "cause", oneLineError(err))
			return delayMedium
		}
		a.pause(ctx, delayShort)
	}
}
