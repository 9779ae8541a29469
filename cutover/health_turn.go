package cutover

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
)

// These checks find what keeps agents from getting a turn although the store takes writes.

const commandJoin = "join"

// markNoTurn records that LoopX would give no turn. need and then are the next step.
func (x examination) markNoTurn(reason, cause, need string, then Request) {
	h := &x.Health
	if !h.worsenAnswer(no, reason, cause) {
		return
	}
	if h.err == nil {
		h.err = hold.Refuse(hold.KindUnproved, reason, "%s", cause)
	}
	x.suggestNextStep(need, then)
}

// asksLoopX is false for lists, which have to stay cheap.
func (x examination) asksLoopX() bool {
	return x.f.LoopX != nil && x.f.LoopX.DryRuns == loopx.DryRunEachGoal
}

// findRelease returns the release of the project's LoopX, or "".
func (x examination) findRelease(ctx context.Context) loopx.Release {
	p, _ := x.f.LoopX.Find(ctx) // checkLoopXCanUseGoal reports that
	return p.Release
}

// enforceDecisions installs the owner's decisions on a joined host, as any command of the agents would first.
// It returns why their hook would then refuse a turn.
func (x examination) enforceDecisions(ctx context.Context) error {
	if !x.Health.Joined || !x.asksLoopX() || x.f.LoopX.SkipCheck || x.Health.Shared.Reach.State == "" {
		return nil
	}
	if err := gateway.EnforceDecisions(ctx, x.f.Place); gateway.IsDecisionsPending(err) {
		return err
	}
	return nil // the comparison that follows reports any other failure
}

func (x examination) checkDecisionsInForce(obstacle error) {
	if obstacle == nil {
		return
	}
	cause, need := gateway.Explain(obstacle), "remove that cause"
	if link, err := gateway.LoadLink(x.f.Place); err == nil && !pathname.Exists(link.Registry) {
		cause, need = "the project's registry is missing", "run `loopx-migrate join` in the project again, with this host's invitation"
	}
	x.markNoTurn(gateway.DecisionsPending, "the owner's decisions are not in force on this host: "+cause, need, Request{Command: "status"})
}

// checkRegistryOfJoinedHost finds the project of a joined host whose registry git has put back to the serving
// host's. That one names another runtime root, so all other findings are about the wrong place.
func (x examination) checkRegistryOfJoinedHost() (replaced bool) {
	home, err := os.UserHomeDir()
	if err != nil || x.f.InStore(x.seen) || x.f.Registration.Path == "" {
		return false
	}
	own, err := authority.NewPlace(filepath.Join(home, ".loopx"), x.f.Place.GoalID())
	if err != nil || !gateway.Joined(own) {
		return false
	}
	if link, err := gateway.LoadLink(own); err != nil || !pathname.Same(link.Registry, x.f.Registration.Path) {
		return false
	}
	x.markNoTurn("two_runtime_roots", "this host has joined it, but the project's registry now names another runtime root, as after a git checkout",
		"run `loopx-migrate join` in the project again, with a new invitation", Request{Command: "status"})
	x.Health.Live = false
	return true
}

// checkRequestLimit warns of more Todos than quota should-run can plan with. The size is an estimate.
func (x examination) checkRequestLimit(ctx context.Context, head authority.Head) {
	const tooSmallToMatter = 256 << 10
	if len(head.Projection) < tooSmallToMatter || !x.findRelease(ctx).LimitsRequests() {
		return
	}
	for _, limit := range hold.PlanningLimit(head.Projection, x.f.Place.GoalID()) {
		if h := &x.Health; h.worsenAnswer(unknown, limit.Code, limit.Detail) {
			h.err = errors.Join(h.err, hold.Refuse(hold.KindUnproved, limit.Code, "%s", limit.Detail))
			x.suggestNextStep("complete and archive some Todos, unless `loopx quota should-run` still answers", Request{Command: "status"})
		}
	}
}
