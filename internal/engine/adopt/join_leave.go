package adopt

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// planJoinServer plans to point this host's agents at a Goal that another host migrated to PostgreSQL. It
// refuses if a local store has work on the Goal, because the two hosts would then have separate
// histories.
func (a *adoption) planJoinServer(ctx context.Context) error {
	to, o, m := a.req.To, a.observed.Observation, a.snap.Manifest
	a.serverRef = a.flow.Goal().Live(manifest.Binding{Kind: to.Kind, Tenant: to.Tenant}, driver.AccessReadOnly)
	a.plan.Source, a.plan.Target = cutover.PlanSide{}, cutover.PlanSide{Kind: to.Kind, Tenant: to.Tenant}
	if m != nil {
		return refuseJoin("this host has migrated the Goal itself")
	}
	if old, shares := reconcile.ServerOfOtherOwner(a.flow.Goal(), m); shares && len(o.Stores()) == 0 && o.WriterFence.State == fence.WriterFenceEngaged {
		return a.planFollowToServer(ctx, old)
	}
	unused, err := a.requireLocalStoresUnused(ctx, o)
	if err == nil {
		err = a.findGoalToJoin(ctx)
	}
	if err != nil {
		return err
	}
	for _, ref := range unused {
		a.addPlanEffect("move this host's " + string(ref.Kind) + " store, which has no Todos, to " + a.flow.Place.Rel(a.flow.Folder.Quarantine(JoinQuarantine)))
	}
	const effect = "point this host's selector at the server; the Todos in its Markdown files are then ignored"
	// The hold is needed only if the Markdown files have live Todos. Earlier releases always raised
	// it, so operators' scripts may still pass --accept for it. To keep those scripts working, the
	// hold is also raised whenever the request accepts it.
	if a.hasLiveMarkdownTodos() || reconcile.Accepts(a.req.Accept, hold.LedElsewhere) {
		a.addHold(hold.LedElsewhere, to.Tenant, "the Goal is owned by "+a.serverState.LeadName+"; this host can use it, but never move it", effect)
	} else {
		a.addPlanEffect(effect)
	}
	return nil
}

// findGoalToJoin reads the state of the Goal in the server that --to names, and requires that it takes writes.
func (a *adoption) findGoalToJoin(ctx context.Context) error {
	to := a.req.To
	state, err := a.flow.Stores.Glance(ctx, a.serverRef)
	if err != nil {
		return err
	}
	if !state.Open || state.End.Cursor == 0 {
		others := storeops.NameOtherTenants(ctx, a.flow.Goal(), manifest.Binding{Kind: to.Kind, Tenant: to.Tenant})
		if others != "" {
			others = ", and there is one under " + others
		}
		return failure.Refuse(failure.KindRefused, "nothing_to_adopt", "tenant %s has no writable Goal %s in that server%s", to.Tenant, a.plan.GoalID, others).
			WithRemedy("correct --tenant, the Goal id or the server's URL")
	}
	a.serverState, a.action, a.host.Left = state, actionJoin, nil
	a.plan.Target.Identity = state.Identity
	return nil
}

// JoinQuarantine names the folder for the local stores that a join has set aside.
const JoinQuarantine = "before-join"

func refuseJoin(why string) error {
	return failure.Refuse(failure.KindRefused, "goal_is_here", "%s", why).
		WithRemedy("use adopt --to on a host that has not worked on it; to move this host's Goal into the server, use cutover --to postgres")
}

// requireLocalStoresUnused returns the local stores, and refuses the join if any of them has Todos or
// leases. A store that loopx bootstrap created has neither. It also refuses a host whose selector
// already names the server, unless an earlier join was interrupted. That is the case if a local store
// remains or the writer fence is missing.
func (a *adoption) requireLocalStoresUnused(ctx context.Context, o fence.Observation) (unused []driver.Ref, err error) {
	switch s := o.Selector.Selection; {
	case o.Selector.State == fence.SelectorAbsent:
	case s == nil:
		return nil, refuseJoin("this host's selector for the Goal is " + string(o.Selector.State))
	case s.TenantID == "":
		if !slices.Contains(o.Stores(), s.Provider) {
			return nil, refuseJoin("this host's selector names a local store that is missing")
		}
	case s.TenantID != a.serverRef.Tenant, o.WriterFence.State != fence.WriterFenceAbsent && len(o.Stores()) == 0:
		return nil, refuseJoin("this host already uses the Goal in PostgreSQL, under tenant " + s.TenantID)
	}
	for _, kind := range o.Stores() {
		ref := a.flow.Goal().Ref(kind, driver.AccessReadOnly)
		head, err := storeops.Query(ctx, a.flow.Stores, ref, authority.History.Load)
		if err != nil && !errors.Is(err, authority.ErrMissing) {
			return nil, err
		}
		if err == nil && !HasNoTodosOrLeases(head.Projection) {
			return nil, refuseJoin("this host has its own work on the Goal in " + kind.Called())
		}
		unused = append(unused, ref)
	}
	return unused, nil
}

// HasNoTodosOrLeases reports whether a head has empty lists of Todos and leases. It is false for a
// head of any other form.
func HasNoTodosOrLeases(state authority.Canonical) bool {
	return string(canonical.Member(state, "todos")) == "[]" && string(canonical.Member(state, "leases")) == "[]"
}

// hasLiveMarkdownTodos reports whether the state file is not fenced and has Todos. If that cannot
// be determined, it is true.
func (a *adoption) hasLiveMarkdownTodos() bool {
	if a.observed.Observation.WriterFence.State == fence.WriterFenceEngaged {
		return false
	}
	if a.flow.Registration.StateFile == "" {
		return true
	}
	state, err := system.ReadFile(a.flow.Registration.StateFile)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	listing, err := markdown.Parse(state).Read(markdown.Release051)
	return err != nil || len(listing.Rows) > 0
}

// selectServerAndQuarantineLocalStores points the selector at the server and quarantines the unused
// local stores. It examines them again under LoopX's locks, so that a Todo added since the plan is
// not lost.
func (a *adoption) selectServerAndQuarantineLocalStores(ctx context.Context) (err error) {
	held, err := fence.Lock(ctx, a.flow.Place, fence.LockRequest{StateFile: a.flow.Registration.StateFile, Wait: a.flow.LockWait, Operation: "loopx-migrate adopt"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, held.Release()) }()
	o, err := a.flow.Goal().Observe(ctx)
	if err != nil {
		return err
	}
	unused, err := a.requireLocalStoresUnused(ctx, o)
	if err != nil {
		return err
	}
	dir := filepath.Join(a.flow.Folder.Quarantine(JoinQuarantine), a.flow.Now().Format("20060102T150405.000Z"))
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if o.Database {
		if err := a.flow.Stores.Settle(ctx, a.flow.Goal().Ref(authority.KindSQLite, driver.AccessWrite)); err != nil {
			return err
		}
	}
	err = fence.Select(a.flow.Place, fence.Selection{Provider: a.serverRef.Kind, GoalID: a.flow.Place.GoalID(), StoreIdentity: a.serverState.Identity, TenantID: a.serverRef.Tenant})
	if err != nil {
		return err
	}
	for _, ref := range unused {
		quarantined := filepath.Join(dir, filepath.Base(ref.Path))
		if err := a.flow.Goal().MoveStoreFile(ref.Path, quarantined, atomicfile.Move); err != nil {
			return err
		}
	}
	return nil
}

// joinServer registers this host in the server as a user of the Goal, and then points LoopX at the
// server. A crash between the two is harmless: the server's list of users then only has one host too
// many.
func (a *adoption) joinServer(ctx context.Context, op cutover.Operation) error {
	ref := a.serverRef
	ref.Access, ref.Lead = driver.AccessWrite, authority.Lead{Root: a.host.Place.ID, Name: a.host.Place.Name}
	if err := a.withOwnableStore(ctx, ref, func(owned driver.OwnedStore) error { return owned.Use(ctx, true) }); err != nil {
		return err
	}
	if path := a.flow.Registration.Path; path != "" {
		if err := registry.DropStorageTarget(ctx, path, a.flow.Place.GoalID(), a.flow.LockWait); err != nil {
			return err
		}
	}
	if len(a.observed.Observation.Stores()) > 0 {
		if err := a.selectServerAndQuarantineLocalStores(ctx); err != nil {
			return err
		}
	}
	return a.publishServerSelector(ctx, op)
}

// planDisconnectFromServer plans to remove this host's selector if the owner has fenced the Goal in
// the server, and reports whether that is the case. With the selector in place, this host's agents
// would retry in the server forever. Without it, LoopX refuses them at once, provided that there is
// no local store to fall back to.
func (a *adoption) planDisconnectFromServer(state authority.Glance) (leaving bool, err error) {
	o, m := a.observed.Observation, a.snap.Manifest
	s, ownedElsewhere := o.Selector.Selection, state.Lead != "" && (a.host.Place == nil || state.Lead != a.host.Place.ID)
	if !ownedElsewhere || a.req.TakeLead || !fenceid.IsOurs(state.Fence) || s == nil || s.TenantID != a.serverRef.Tenant ||
		m != nil && (m.Phase != manifest.PhasePromoted || m.Intent != nil) {
		return false, nil
	}
	if o.Journal || o.Database {
		return false, failure.Refuse(failure.KindRefused, "place_taken", "%s moved the Goal out of the server, and this host has a local store that would become "+
			"the authority without a selector", state.LeadName)
	}
	destination := "a migration may be in progress, so the Goal may become writable there again"
	if gone := hold.DescribeMove(state.Went); gone != "" {
		destination = gone
	}
	a.action, a.host.Left = actionLeave, &manifest.Left{Name: state.LeadName, Server: a.serverRef.Server, Tenant: a.serverRef.Tenant}
	a.addHold(hold.LedElsewhere, a.serverRef.Tenant, state.LeadName+" owns the Goal and fenced it in the server: "+destination,
		"remove this host's selector: its agents are then refused at once, and must move to the Goal's new host")
	return true, nil
}

// disconnectHostFromServer removes this host from the server's list of the Goal's users, and removes
// the selector. The selector is removed last, because its presence tells a repeated run that there is
// work left to do.
func (a *adoption) disconnectHostFromServer(ctx context.Context) error {
	ref := a.serverRef
	ref.Access, ref.Lead = driver.AccessWrite, authority.Lead{Root: a.host.Place.ID, Name: a.host.Place.Name}
	err := a.withOwnableStore(ctx, ref, func(owned driver.OwnedStore) error { return owned.Use(ctx, false) })
	if err == nil {
		err = a.updateManifest(ctx)
	}
	if err != nil {
		return err
	}
	lock, err := lockfile.AcquireMarker(ctx, a.flow.Place.MaintenanceLock(), a.flow.LockWait)
	if err != nil {
		return err
	}
	return errors.Join(fence.Restore(a.flow.Place, manifest.Selector{}), lock.Release())
}
