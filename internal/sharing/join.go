package sharing

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/side"
)

// Join makes a project on this host work on another host's Goal.
type Join struct {
	Invitation gateway.Invitation
	LoopX      LoopX
	Project    string
	// Registry and Root are as the user gave them; empty for LoopX's defaults.
	Registry, Root string
	OperationID    string
	// Open returns the flow of the Goal once it is registered.
	Open func(goals.Choice) (*cutover.Flow, error)
}

// Run uses the invitation up only when nothing else can refuse. After an interruption the same
// invitation continues. On a host that has joined before, it replaces the address and the token.
func (j Join) Run(ctx context.Context) (*cutover.Flow, gateway.Description, error) {
	f, d, err := j.run(ctx)
	return f, d, plain(err)
}

func (j Join) run(ctx context.Context) (f *cutover.Flow, d gateway.Description, err error) {
	if err := gateway.CheckLoopX(j.LoopX.program()); err != nil {
		return nil, d, err
	}
	goal, registry := j.Invitation.GoalID, cmp.Or(j.Registry, filepath.Join(j.Project, ".loopx", "registry.json"))
	var link gateway.Link
	if ids, _ := fence.RegisteredGoals(registry); slices.Contains(ids, goal) { // LoopX says what is wrong with a registry
		if f, err = j.Open(goals.Choice{GoalID: goal, Registry: registry, RuntimeRoot: j.Root}); err != nil {
			return nil, d, err
		}
		link = gateway.PendingLink(f.Place)
	}
	redeemed := false
	if invitation := authority.DigestOf([]byte(j.Invitation.Secret)); link.Invitation == invitation {
		d, err = link.Describe(ctx)
		redeemed = !tokenRefused(err)
	} else {
		link = gateway.Link{Endpoint: j.Invitation.Endpoint, Invitation: invitation, Token: rand.Text()}
	}
	if !redeemed {
		d, err = j.Invitation.Preview(ctx)
	}
	if err == nil {
		err = CheckAgents(d.Agents)
	}
	if err == nil && f == nil {
		f, err = j.bootstrap(ctx, d.Objective)
	}
	if err != nil {
		return nil, d, err
	}
	switchOver, err := j.plan(ctx, f, d)
	if err == nil {
		err = j.LoopX.register(ctx, f.Place, f.Registration.Path, d.Agents)
	}
	if err == nil && !redeemed {
		link.Host, link.Alias, link.Registry = d.Host, d.Glance.Identity, f.Registration.Path
		if err = link.SavePending(f.Place); err == nil {
			err = j.Invitation.Redeem(ctx, link.Token)
		}
	}
	if err == nil {
		err = link.Save(f.Place)
	}
	if err == nil {
		err = switchOver()
	}
	if err == nil {
		err = gateway.EndJoin(f.Place)
	}
	if err != nil {
		return nil, d, err
	}
	f.Stores = gateway.Linked(f.Stores, f.Place)
	_ = gateway.Follow(ctx, f.Place) // the next exec tries again, and status says what stands in the way
	return f, d, nil
}

func tokenRefused(err error) bool {
	_, reason := authority.ReasonOf(err)
	return reason == "token_refused"
}

// complete reports whether an earlier join has ended.
func complete(place authority.Place) bool {
	return gateway.Joined(place) && fence.ReadWriterFence(place).State == fence.WriterFenceEngaged && !exists(place.Database(), place.Journal())
}

func exists(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		there, err := side.Exists(path)
		return there || err != nil
	})
}

// bootstrap has LoopX create the Goal, with an empty store.
func (j Join) bootstrap(ctx context.Context, objective string) (*cutover.Flow, error) {
	words := []string{"bootstrap", "--project=" + j.Project, "--goal-id=" + j.Invitation.GoalID}
	if objective != "" {
		words = append(words, "--objective="+objective)
	}
	planned, err := j.LoopX.run(ctx, j.Project, j.Registry, j.Root, append(words, "--dry-run")...)
	if err != nil {
		return nil, err
	}
	place, err := authority.NewPlace(filepath.Clean(planned.RuntimeRoot), j.Invitation.GoalID)
	if err != nil {
		return nil, hold.Refuse(hold.KindRefused, "loopx_command_failed", "loopx bootstrap names no runtime root")
	}
	if exists(place.Selector(), place.WriterFence(), place.Database(), place.Journal()) {
		return nil, hold.Refuse(hold.KindRefused, "goal_is_here", "another project already has a Goal %s in this user's runtime root; "+
			"run join in that project, or give another --runtime-root", place.GoalID())
	}
	if _, err := j.LoopX.run(ctx, j.Project, j.Registry, j.Root, words...); err != nil {
		return nil, err
	}
	return j.Open(goals.Choice{GoalID: place.GoalID(), Registry: planned.Registry, RuntimeRoot: j.Root})
}

// plan refuses a Goal that has work of its own, and returns the step that selects the service.
func (j Join) plan(ctx context.Context, f *cutover.Flow, d gateway.Description) (func() error, error) {
	if complete(f.Place) {
		return j.planAgain(ctx, f, d)
	}
	// The rest is what adopt --to does for a Goal in PostgreSQL.
	joining := *f
	joining.Stores, joining.Server, joining.Tenant = gateway.Described(f.Stores, f.Place.GoalID(), d), "", ""
	r := cutover.Request{Command: cutover.CommandAdopt, OperationID: j.OperationID, To: cutover.Target{Kind: authority.KindPostgreSQL, Tenant: gateway.ServiceTenant}}
	preview, err := beside.Adopt(ctx, &joining, r)
	if refusal, is := errors.AsType[*hold.Refusal](err); is && (refusal.Reason == "goal_is_here" ||
		slices.ContainsFunc(refusal.Holds, func(h hold.Hold) bool { return h.Code == hold.LedElsewhere })) {
		return nil, hold.Refuse(hold.KindRefused, "goal_is_here", "this project has its own work on a Goal %s, which cannot be merged; "+
			"join in another folder with another --runtime-root", f.Place.GoalID())
	}
	return func() error {
		r.Execute, r.PlanDigest = true, preview.PlanDigest
		_, err := beside.Adopt(ctx, &joining, r)
		return err
	}, err
}

// planAgain is for a host that has joined before. The alias changes if the serving host lost its grants.
func (j Join) planAgain(ctx context.Context, f *cutover.Flow, d gateway.Description) (func() error, error) {
	if err := side.Authorize(f.Goal(), f.Principal); err != nil {
		return nil, err
	}
	// A service that is only unreachable may still have the Goal that this project works on.
	if old, err := gateway.LoadLink(f.Place); err == nil && old.Alias != d.Glance.Identity && old.Pin != j.Invitation.Pin {
		if _, err := old.Describe(ctx); !tokenRefused(err) {
			return nil, hold.Refuse(hold.KindRefused, "goal_is_here", "this project works on another Goal %s, at %s; revoke this host there, "+
				"or if that service is gone for good, remove %s in the runtime root", f.Place.GoalID(), old.Address, f.Place.Rel(gateway.LinkPath(f.Place)))
		}
	}
	return func() error {
		return fence.Select(f.Place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: f.Place.GoalID(), StoreIdentity: d.Glance.Identity, TenantID: gateway.ServiceTenant})
	}, nil
}
