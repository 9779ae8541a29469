package agent

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/fleet"
	"github.com/loopx-project/loopx-migrate/fleet/child"
	"github.com/loopx-project/loopx-migrate/hold"
)

// look brings a request as far as it comes now. It returns after which pause to look again. Try counts the
// attempts of its job, from 1.
func (a *agent) look(ctx context.Context, id string, try int) time.Duration {
	if a.ledger.speaks(a.until) != nil {
		return soon // the next agent goes on
	}
	item, plan, err := a.ledger.Item(ctx, id)
	for ; away(err) && a.until.Err() == nil && ctx.Err() == nil; item, plan, err = a.ledger.Item(ctx, id) {
		a.pause(ctx, soon) // River gives up a job that it cannot put off
	}
	switch {
	case away(err):
		return soon
	case err != nil:
		a.Log.Warn("a request cannot be read", "request", id, "cause", cause(err))
		return never
	case item.Health.Pending:
		return a.observe(ctx, item, plan)
	case item.Closed != nil || item.Health.Failed:
		return never
	}
	s, err := a.shelf.load(item)
	if err != nil {
		a.Log.Error("the state folder cannot be read", "error", err)
		return patient
	}
	s.try, s.destination = try, a.destination(item, plan)
	g, known := a.goal(item.Registry, item.Goal)
	if !known {
		p := said(s, fleet.Held, noRegistry)
		return a.tell(ctx, &p, never)
	}
	g.busy.Lock()
	defer g.busy.Unlock()
	if out := s.Outcome; out != nil && !heard(item.Progress, *out) {
		a.tell(ctx, out, never) // it came about while the database was away
		item.Progress = *out
	}
	if !s.begun() && item.Progress.State != fleet.Moved {
		s.Bytes = a.seen.size(g.key)
		if item.Verb == fleet.Cutover {
			s.Target = plan.Target
			s.Expected = a.seen.expected(s.route())
		}
		if !immediate(item, plan) {
			s.Limit = plan.Limits.Stall
		}
	}
	if item.Released == nil {
		return a.draft(ctx, g, s, item, plan)
	}
	return a.advance(ctx, g, s, item, plan)
}

var noRegistry = child.Answer{Exit: int(hold.KindRefused), Code: "registry_unknown", Sentence: "the agent of this host has no registry of this name"}

// heard reports whether the database has an outcome, or what came after it.
func heard(known, outcome fleet.Progress) bool {
	return known.Operation == outcome.Operation && (known.State == fleet.Moved || known.State.Over())
}

// draft previews a request that may not move yet.
func (a *agent) draft(ctx context.Context, g goal, s *saved, item fleet.Item, plan fleet.Plan) time.Duration {
	answer, line := a.preview(ctx, g, item, plan)
	state, pause := fleet.Ready, never
	if line == nil {
		state, pause = a.outlook(ctx, g, s, answer)
	}
	p := said(s, state, answer)
	return a.tell(ctx, &p, pause)
}

// advance moves a released request, or goes on with one that moved.
func (a *agent) advance(ctx context.Context, g goal, s *saved, item fleet.Item, plan fleet.Plan) time.Duration {
	switch item.Progress.State {
	case fleet.Moved:
		return a.settle(ctx, g, item, plan)
	case fleet.Incident:
		return a.rescue(ctx, g, s, item.Progress)
	case fleet.Settled, fleet.Returned, fleet.Differs:
		return never
	}
	begun := false // what was begun is finished, whatever the plan says now
	if s.begun() {
		status := g.Run(ctx, "status")
		if status.Facts.Running != nil || ctx.Err() != nil { // a command outlived its agent, and the saved line will print its outcome
			return soon
		}
		begun = status.Frozen() || s.moved(status)
	}
	if pause := opens(item, plan, a.ledger.Now()); pause != 0 && !begun {
		if item.Progress.State == fleet.Running { // its command ended before it had changed anything
			item.Progress.State = fleet.Ready
			return a.tell(ctx, &item.Progress, pause)
		}
		return pause
	}
	if s.Outcome != nil { // it was held, and a person has been at it since
		s.Line, s.Outcome = nil, nil
		a.keep(s)
	}
	if !s.begun() {
		if p, pause := a.begin(ctx, g, s, item, plan); p != nil {
			return a.tell(ctx, p, pause)
		}
	}
	if !begun { // a Goal that is frozen does not wait for the database
		running := said(s, fleet.Running, child.Answer{})
		if a.ledger.speaks(a.until) != nil {
			return soon
		}
		if a.ledger.Say(ctx, a.host, running) != nil { // nothing begins that is not on record
			return a.tell(ctx, &running, soon)
		}
		// A preview takes long enough for a surprise or a person to stop the plan.
		now, plan, err := a.ledger.Item(ctx, item.ID)
		if err != nil || now.Closed != nil || opens(now, plan, a.ledger.Now()) != 0 {
			return soon // the next look says why
		}
	}
	p, pause := a.conclude(ctx, g, s)
	if p.State == fleet.Incident { // a survey goes on with it while the database is away
		g.busy.Unlock()
		defer g.busy.Lock()
	}
	again := a.tell(ctx, p, pause)
	if p.State != fleet.Moved || item.Verb == fleet.Rollback || a.until.Err() != nil { // other Goals have to come back first
		return again
	}
	item.Progress = *p
	return a.settle(ctx, g, item, plan)
}

// rescue looks at a Goal that could be neither finished nor given back, again and again until it is.
func (a *agent) rescue(ctx context.Context, g goal, s *saved, p fleet.Progress) time.Duration {
	if g.Run(ctx, "status").Frozen() && !a.free(ctx, g, s.Request) {
		return patient
	}
	status := g.Run(ctx, "status")
	if !status.Seen() {
		return patient
	}
	if len(s.Line) > 0 && s.moved(status) {
		done, pause := a.conclude(ctx, g, s)
		return a.tell(ctx, done, pause)
	}
	a.account(s)
	p.State, p.Stalls, s.Outcome = fleet.Returned, s.stalls(), &p
	a.keep(s)
	return a.tell(ctx, &p, never)
}

// immediate reports whether a request is a rollback without a plan of its own. It has no limits and waits for nothing,
// since it is asked for when something is wrong.
func immediate(item fleet.Item, plan fleet.Plan) bool {
	return item.Verb == fleet.Rollback && plan.Reverts == ""
}

// opens is how long a released request has to wait for its plan, 0 where it may begin.
func opens(item fleet.Item, plan fleet.Plan, now time.Time) time.Duration {
	switch {
	case immediate(item, plan):
		return 0
	case plan.Phase == fleet.Paused:
		return patient
	case plan.Phase != fleet.Moving && item.Progress.State == fleet.Held: // nobody makes a new job for what may solve itself
		return longest
	case plan.Phase != fleet.Moving:
		return never // whoever lets the plan go on makes a new job
	}
	return min(plan.Limits.Opens(now), longest)
}

// tell stores how far a request is, and waits for a database that is away. It returns the pause.
func (a *agent) tell(ctx context.Context, p *fleet.Progress, pause time.Duration) time.Duration {
	for {
		err := a.ledger.Say(context.WithoutCancel(ctx), a.host, *p)
		if err == nil {
			return pause
		}
		if a.until.Err() != nil || !away(err) { // the next agent tells it, or nobody can
			a.Log.Warn("the database takes no report", "request", p.Request, "state", p.State, "cause", cause(err))
			return patient
		}
		a.pause(ctx, soon)
	}
}
