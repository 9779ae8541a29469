package beside

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// join has the agents of this host work on a Goal that another one brought to a server. No store here may
// hold work on the Goal: two hosts would have one each.
func (a *adoption) join(ctx context.Context) error {
	to, o, m := a.r.To, a.now.Observation, a.snap.Manifest
	a.ref = a.f.Goal().Live(manifest.Binding{Kind: to.Kind, Tenant: to.Tenant}, side.AccessUntouched)
	a.plan.Source, a.plan.Target = cutover.PlanSide{}, cutover.PlanSide{Kind: to.Kind, Tenant: to.Tenant}
	if m != nil {
		return goalIsHere("this host has migrated the Goal itself")
	}
	unused, err := a.unusedStores(ctx, o)
	if err != nil {
		return err
	}
	seen, err := a.f.Stores.Glance(ctx, a.ref)
	if err != nil {
		return err
	}
	if !seen.Open || seen.End.Cursor == 0 {
		others := side.Misnamed(ctx, a.f.Goal(), manifest.Binding{Kind: to.Kind, Tenant: to.Tenant})
		if others != "" {
			others = ", and there is one under " + others
		}
		return hold.Refuse(hold.KindRefused, "nothing_to_adopt", "tenant %s has no goal %s in that server which takes writes%s", to.Tenant, a.plan.GoalID, others)
	}
	a.standing, a.heads, a.host.Left = seen, joins, nil
	a.plan.Target.Identity = seen.Identity
	for _, ref := range unused {
		a.effect("move this host's " + string(ref.Kind) + " store, which has no Todos, to " + a.f.Place.Rel(a.f.Folder.Quarantine(joinQuarantine)))
	}
	const effect = "this host's selector names the server; what its Markdown files say of the goal counts no more"
	// Earlier releases always raised the hold, and the commands that they printed keep their digest.
	if a.hasLegacyWork() || slices.ContainsFunc(a.r.Accept, func(h manifest.Accepted) bool { return h.Hold == hold.LedElsewhere }) {
		a.found(hold.LedElsewhere, to.Tenant, "the Goal is owned by "+seen.LeadName+"; this host uses it, and can never move it", effect)
	} else {
		a.effect(effect)
	}
	return nil
}

const joinQuarantine = "before-join"

func goalIsHere(why string) error {
	return hold.Refuse(hold.KindRefused, "goal_is_here", "%s; adopt --to is for a host that has not worked on it", why)
}

// unusedStores returns the local stores if none has a Todo or a lease, as after loopx bootstrap.
// It also admits what an interrupted join leaves: the new selector, with a store or without a fence.
func (a *adoption) unusedStores(ctx context.Context, o fence.Observation) (unused []side.Ref, err error) {
	switch s := o.Selector.Selection; {
	case o.Selector.State == fence.SelectorAbsent:
	case s == nil:
		return nil, goalIsHere("this host's selector of the Goal is " + string(o.Selector.State))
	case s.TenantID == "":
		if !slices.Contains(o.Stores(), s.Provider) {
			return nil, goalIsHere("this host's selector names a local store that is missing")
		}
	case s.TenantID != a.ref.Tenant, o.WriterFence.State != fence.WriterFenceAbsent && len(o.Stores()) == 0:
		return nil, goalIsHere("this host already uses the Goal in PostgreSQL, under tenant " + s.TenantID)
	}
	for _, kind := range o.Stores() {
		ref := a.f.Goal().Ref(kind, side.AccessUntouched)
		now, err := side.Ask(ctx, a.f.Stores, ref, side.History.Load)
		if err != nil && !errors.Is(err, authority.ErrMissing) {
			return nil, err
		}
		if err == nil && !isEmpty(now.Projection) {
			return nil, goalIsHere("this host has its own work on the Goal in " + kind.Called())
		}
		unused = append(unused, ref)
	}
	return unused, nil
}

// isEmpty is false for a state of any other shape than LoopX's lists of Todos and leases.
func isEmpty(state authority.Canonical) bool {
	return string(canonical.Member(state, "todos")) == "[]" && string(canonical.Member(state, "leases")) == "[]"
}

// hasLegacyWork reports whether the state file is the authority here and has Todos, or may have.
func (a *adoption) hasLegacyWork() bool {
	if a.now.Observation.WriterFence.State == fence.WriterFenceEngaged {
		return false
	}
	if a.f.Registration.StateFile == "" {
		return true
	}
	state, err := system.ReadFile(a.f.Registration.StateFile)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	listing, err := legacy.Parse(state).Read(legacy.Release051)
	return err != nil || len(listing.Rows) > 0
}

// replaceUnused selects the server and quarantines the unused stores. It examines them again
// under the writers' lock, so that a Todo added since the plan is not lost.
func (a *adoption) replaceUnused(ctx context.Context) (err error) {
	held, err := fence.Lock(ctx, a.f.Place, fence.LockRequest{StateFile: a.f.Registration.StateFile, Wait: a.f.LockWait, Operation: "loopx-migrate adopt"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, held.Release()) }()
	o, err := a.f.Goal().Observe(ctx)
	if err != nil {
		return err
	}
	unused, err := a.unusedStores(ctx, o)
	if err != nil {
		return err
	}
	dir := filepath.Join(a.f.Folder.Quarantine(joinQuarantine), a.f.Now().Format("20060102T150405.000Z"))
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if o.Database {
		if err := a.f.Stores.Settle(ctx, a.f.Goal().Ref(authority.KindSQLite, side.AccessWrite)); err != nil {
			return err
		}
	}
	err = fence.Select(a.f.Place, fence.Selection{Provider: a.ref.Kind, GoalID: a.f.Place.GoalID(), StoreIdentity: a.standing.Identity, TenantID: a.ref.Tenant})
	if err != nil {
		return err
	}
	for _, ref := range unused {
		if err := atomicfile.Move(ref.Path, filepath.Join(dir, filepath.Base(ref.Path))); err != nil {
			return err
		}
	}
	return nil
}

// joined comes onto the server's list first: a host that is named there and does not use the Goal harms nobody.
func (a *adoption) joined(ctx context.Context, op cutover.Operation) error {
	ref := a.ref
	ref.Access, ref.Lead = side.AccessWrite, authority.Lead{Root: a.host.Place.ID, Name: a.host.Place.Name}
	if err := a.led(ctx, ref, func(led side.Led) error { return led.Use(ctx, true) }); err != nil {
		return err
	}
	if path := a.f.Registration.Path; path != "" {
		if err := registry.DropStorageTarget(ctx, path, a.f.Place.GoalID(), a.f.LockWait); err != nil {
			return err
		}
	}
	if len(a.now.Observation.Stores()) > 0 {
		if err := a.replaceUnused(ctx); err != nil {
			return err
		}
	}
	return a.publish(ctx, op)
}

// leave ends what join began. The root that leads the Goal closed it in the server, and this host's agents would try
// there for ever. Without a selector LoopX refuses them at once, as long as no store stands here that it would take.
func (a *adoption) leave(seen authority.Glance) (is bool, err error) {
	o, m := a.now.Observation, a.snap.Manifest
	s, another := o.Selector.Selection, seen.Lead != "" && (a.host.Place == nil || seen.Lead != a.host.Place.ID)
	if !another || a.r.TakeLead || !strings.HasPrefix(seen.Fence, "loopx-migrate:") || s == nil || s.TenantID != a.ref.Tenant ||
		m != nil && (m.Phase != manifest.PhasePromoted || m.Intent != nil) {
		return false, nil
	}
	if o.Journal || o.Database {
		return false, hold.Refuse(hold.KindRefused, "place_taken", "%s took the goal out of the server, and a store stands here that would be "+
			"the authority without a selector", seen.LeadName)
	}
	said := "it may still arrive there, or come back"
	if gone := hold.Gone(seen.Went); gone != "" {
		said = gone
	}
	a.heads, a.host.Left = leaves, &manifest.Left{Name: seen.LeadName, Server: a.ref.Server, Tenant: a.ref.Tenant}
	a.found(hold.LedElsewhere, a.ref.Tenant, seen.LeadName+" owns the Goal and closed it in the server: "+said,
		"this host's selector is taken away: its agents are refused at once, and have to go where the goal is")
	return true, nil
}

// left goes off the server's list first: a run that died is told by the selector.
func (a *adoption) left(ctx context.Context) error {
	ref := a.ref
	ref.Access, ref.Lead = side.AccessWrite, authority.Lead{Root: a.host.Place.ID, Name: a.host.Place.Name}
	err := a.led(ctx, ref, func(led side.Led) error { return led.Use(ctx, false) })
	if err == nil {
		err = a.recorded(ctx)
	}
	if err != nil {
		return err
	}
	lock, err := lockfile.AcquireMarker(ctx, a.f.Place.MaintenanceLock(), a.f.LockWait)
	if err != nil {
		return err
	}
	return errors.Join(fence.Restore(a.f.Place, manifest.Selector{}), lock.Release())
}
