package agent

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/fleet"
	"github.com/loopx-project/loopx-migrate/fleet/child"
	"github.com/loopx-project/loopx-migrate/hold"
)

// processRequest brings a request as far as it comes now. It returns after which pause to look again. Try counts the
// attempts of its job, from 1.
func (a *agent) processRequest(ctx context.Context, id string, try int) time.Duration {
	if a.ledger.ensureClaim(a.runCtx) != nil {
		return delayShort // the next agent goes on
	}
	item, plan, err := a.ledger.Item(ctx, id)
	for ; isUnreachable(err) && a.runCtx.Err() == nil && ctx.Err() == nil; item, plan, err = a.ledger.Item(ctx, id) {
		a.pause(ctx, delayShort) // River gives up a job that it cannot put off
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
		a.reportProgress(ctx, out, delayForever) // it came about while the database was away
		item.Progress = *out
	}
	if !s.inProgress() && item.Progress.State != fleet.Moved {
		s.Bytes = a.inventory.storeSize(g.key)
		if item.Verb == fleet.Cutover {
			s.Target = plan.Target
			s.Expected = a.inventory.expectedStall(s.route())
		}
		if !isImmediateRollback(item, plan) {
			s.Limit = plan.Limits.Stall
		}
	}
	if item.Released == nil {
		return a.previewUnreleased(ctx, g, s, item, plan)
	}
	return a.advanceReleased(ctx, g, s, item, plan)
}

var noRegistry = child.Answer{Exit: int(hold.KindRefused), Code: "registry_unknown", Sentence: "the agent of this host has no registry of this name"}

// outcomeWasReported reports whether the database has an outcome, or what came after it.
func outcomeWasReported(known, outcome fleet.Progress) bool {
	return known.Operation == outcome.Operation && (known.State == fleet.Moved || known.State.Over())
}

// previewUnreleased previews a request that may not move yet.
func (a *agent) previewUnreleased(ctx context.Context, g goal, s *savedRequest, item fleet.Item, plan fleet.Plan) time.Duration {
	answer, line := a.preview(ctx, g, item, plan)
	state, pause := fleet.Ready, delayForever
	if line == nil {
		state, pause = a.classifyRefusedPreview(ctx, g, s, answer)
	}
	p := progressFromAnswer(s, state, answer)
	return a.reportProgress(ctx, &p, pause)
}

// advanceReleased moves a released request, or goes on with one that moved.
func (a *agent) advanceReleased(ctx context.Context, g goal, s *savedRequest, item fleet.Item, plan fleet.Plan) time.Duration {
	switch item.Progress.State {
	case fleet.Moved:
		return a.runPostMoveChecks(ctx, g, item, plan)
	case fleet.Incident:
		return a.recoverIncident(ctx, g, s, item.Progress)
	case fleet.Settled, fleet.Returned, fleet.Differs:
		return delayForever
	}
	begun := false // what was begun is finished, whatever the plan says now
	if s.inProgress() {
		status := g.Run(ctx, "status")
		if status.Facts.Running != nil || ctx.Err() != nil { // a command outlived its agent, and the saved line will print its outcome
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
	if s.Outcome != nil { // it was held, and a person has been at it since
		s.Line, s.Outcome = nil, nil
		a.saveOrLog(s)
	}
	if !s.inProgress() {
		if p, pause := a.prepareCommand(ctx, g, s, item, plan); p != nil {
			return a.reportProgress(ctx, p, pause)
		}
	}
	if !begun { // a Goal that is frozen does not wait for the database
		running := progressFromAnswer(s, fleet.Running, child.Answer{})
		if a.ledger.ensureClaim(a.runCtx) != nil {
			return delayShort
		}
		if a.ledger.Say(ctx, a.host, running) != nil { // nothing begins that is not on record
			return a.reportProgress(ctx, &running, delayShort)
		}
		// A preview takes long enough for a surprise or a person to stop the plan.
		now, plan, err := a.ledger.Item(ctx, item.ID)
		if err != nil || now.Closed != nil || delayUntilAllowed(now, plan, a.ledger.Now()) != 0 {
			return delayShort // the next look says why
		}
	}
	p, pause := a.executeSaved(ctx, g, s)
	if p.State == fleet.Incident { // a survey goes on with it while the database is away
		g.busy.Unlock()
		defer g.busy.Lock()
	}
	again := a.reportProgress(ctx, p, pause)
	if p.State != fleet.Moved || item.Verb == fleet.Rollback || a.runCtx.Err() != nil { // other Goals have to come back first
		return again
	}
	item.Progress = *p
	return a.runPostMoveChecks(ctx, g, item, plan)
}

// recoverIncident looks at a Goal that could be neither finished nor given back, again and again until it is.
func (a *agent) recoverIncident(ctx context.Context, g goal, s *savedRequest, p fleet.Progress) time.Duration {
	if g.Run(ctx, "status").Frozen() && !a.unfreeze(ctx, g, s.Request) {
		return delayMedium
	}
	status := g.Run(ctx, "status")
	if !status.Seen() {
		return delayMedium
	}
	if len(s.Line) > 0 && s.hasMoved(status) {
		done, pause := a.executeSaved(ctx, g, s)
		return a.reportProgress(ctx, done, pause)
	}
	a.updateFreezes(s)
	p.State, p.Stalls, s.Outcome = fleet.Returned, s.stalls(), &p
	a.saveOrLog(s)
	return a.reportProgress(ctx, &p, delayForever)
}

// isImmediateRollback reports whether a request is a rollback without a plan of its own. It has no limits and waits for nothing,
// since it is asked for when something is wrong.
func isImmediateRollback(item fleet.Item, plan fleet.Plan) bool {
	return item.Verb == fleet.Rollback && plan.Reverts == ""
}

// delayUntilAllowed is how long a released request has to wait for its plan, 0 where it may begin.
func delayUntilAllowed(item fleet.Item, plan fleet.Plan, now time.Time) time.Duration {
	switch {
	case isImmediateRollback(item, plan):
		return 0
	case plan.Phase == fleet.Paused:
		return delayMedium
	case plan.Phase != fleet.Moving && item.Progress.State == fleet.Held: // nobody makes a new job for what may solve itself
		return delayLong
	case plan.Phase != fleet.Moving:
		return delayForever // whoever lets the plan go on makes a new job
	}
	return min(plan.Limits.Opens(now), delayLong)
}

// reportProgress stores how far a request is, and waits for a database that is away. It returns the pause.
func (a *agent) reportProgress(ctx context.Context, p *fleet.Progress, pause time.Duration) time.Duration {
	for {
		err := a.ledger.Say(context.WithoutCancel(ctx), a.host, *p)
		if err == nil {
			return pause
		}
		if a.runCtx.Err() != nil || !isUnreachable(err) { // the next agent tells it, or nobody can
			a.Log.Warn("the database takes no report", "request", p.Request, "state", p.State, "cause", oneLineError(err))
			return delayMedium
		}
		a.pause(ctx, delayShort)
	}
}
