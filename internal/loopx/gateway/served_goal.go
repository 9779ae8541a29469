package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// lockWait is how long a call waits for other writers before the caller is told to try again.
const lockWait = 5 * time.Second

// servedGoal is a Goal of this runtime root that the service offers to other hosts. Each method reads the selector,
// opens the store that it names and closes it again, so no handle outlives a freeze.
type servedGoal struct {
	*server
	place      authority.Place
	trail      trail
	commitSlot chan struct{} // held by the commit in progress
	// files lets one call at a time open a local store: closing a file drops all of a process's locks on it.
	files sync.Mutex
	// stateFileStale is set while the state file may lack a remote commit.
	stateFileStale atomic.Bool
	// contacted is when each host's call was last recorded, by the digest of its invitation.
	contacted sync.Map
}

func newServedGoal(s *server, place authority.Place) *servedGoal {
	return &servedGoal{server: s, place: place, commitSlot: make(chan struct{}, 1),
		trail: trail{path: recordPath(place, trailName), refused: map[[2]string]time.Time{}}}
}

var (
	errFrozen     = failedCallError("goal_frozen", "the Goal is frozen by a migration; see loopx-migrate status --all")
	errHandedOver = failedCallError("handed_over", "the serving host has handed the Goal over to another machine")
	errBusy       = failedCallError("gateway_busy", "the gateway is busy; try again")
)

// Servable returns the store of a Goal that this runtime root can serve to other hosts.
func Servable(place authority.Place, server string) (driver.Ref, error) {
	return selectedStore(place, fence.ReadSelector(place), server)
}

func selectedStore(place authority.Place, selector fence.SelectorView, server string) (driver.Ref, error) {
	const notServed = "gateway_goal_not_served"
	g, selected := storeops.Goal{Place: place}, selector.Selection
	switch {
	case selector.State == fence.SelectorFrozen:
		if open, _ := transferlog.Open(manifest.Open(place)); open != nil && open.State == transferlog.HandedOver {
			return driver.Ref{}, errHandedOver
		}
		return driver.Ref{}, errFrozen
	case selector.State == fence.SelectorUnreadable:
		return driver.Ref{}, failedCallError(notServed, "the serving host cannot use its selector of this Goal: %s", selector.Problem)
	case fence.ReadWriterFence(place).State != fence.WriterFenceEngaged:
		return driver.Ref{}, failedCallError(notServed, "the Goal is not in a store on the serving host; run %s there",
			cmdline.PortableGoalCommand(place.GoalID(), "cutover --to sqlite --confirm"))
	case selected == nil:
		if _, err := os.Lstat(place.Database()); err == nil {
			return driver.Ref{}, failedCallError(notServed, "the serving host has lost its selector of this Goal; see loopx-migrate status --all there")
		}
		return g.Ref(authority.KindFile, driver.AccessLive), nil
	case selected.TenantID == ServiceTenant:
		return driver.Ref{}, failedCallError(notServed, "the host has only joined the Goal; another one serves it")
	}
	ref := g.Ref(selected.Provider, driver.AccessLive)
	ref.Identity, ref.Tenant = selected.StoreIdentity, selected.TenantID
	if ref.Tenant == "" {
		return ref, nil
	}
	host, err := manifest.Open(place).LoadHost()
	ref.Server = cmp.Or(server, host.Postgres)
	return ref, err
}

// withStore calls do with the selected store. If the selector changed meanwhile, the result or error may come from a
// retired store, so the host is told to retry. method is the protocol method being served.
func (g *servedGoal) withStore(ctx context.Context, method string, do func(driver.Ref, authority.Store) error) error {
	selector := fence.ReadSelector(g.place)
	ref, err := selectedStore(g.place, selector, g.Server)
	if err != nil {
		return err
	}
	if method == "commit" || method == "receipt" && ref.Tenant != "" { // only a writer can wait for a standby
		ref.Access = driver.AccessWrite
	}
	if ref.Tenant == "" {
		g.files.Lock()
		defer g.files.Unlock()
		if !bytes.Equal(fence.ReadSelector(g.place).Text, selector.Text) { // it changed while this call waited for the mutex
			return errFrozen
		}
	}
	err = g.openAndCheckIdentity(ctx, ref, func(store authority.Store) error { return do(ref, store) })
	if err != nil && ref.Tenant != "" {
		err = g.explainIfCausedByMigration(ctx, ref, request{method: method}, err)
	}
	written := method == "commit" && (err == nil || errors.Is(err, authority.ErrAmbiguous))
	if !written && !bytes.Equal(fence.ReadSelector(g.place).Text, selector.Text) {
		return errFrozen
	}
	return err
}

// openAndCheckIdentity opens a store, checks its identity and calls do. Joined hosts cannot make that check, because
// they know only the alias.
func (g *servedGoal) openAndCheckIdentity(ctx context.Context, ref driver.Ref, do func(authority.Store) error) error {
	store, err := g.Stores.Open(ctx, ref)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }() // must not turn an applied commit into a failure
	var found authority.Identity
	if ref.Tenant != "" {
		found, err = g.identity(ctx, ref)
	} else if _, err = os.Lstat(ref.Path); err == nil {
		found, err = store.Identity(ctx)
	}
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, authority.ErrMissing) || err == nil && ref.Identity != "" && found != ref.Identity {
		return failedCallError("gateway_goal_not_served", "the serving host's store is missing or was replaced; see loopx-migrate status --all there")
	}
	if err != nil {
		return err
	}
	return do(store)
}

func (g *servedGoal) Load(ctx context.Context) (head authority.Head, err error) {
	err = g.withStore(ctx, "load", func(ref driver.Ref, store authority.Store) (err error) {
		head, err = g.loadGuarded(ctx, g.place, ref, store)
		return err
	})
	return head, err
}

func (g *servedGoal) Receipt(ctx context.Context, operation string) (found authority.Receipt, err error) {
	err = g.withStore(ctx, "receipt", func(_ driver.Ref, store authority.Store) (err error) {
		found, err = store.Receipt(ctx, operation)
		return err
	})
	return found, err
}

func (g *servedGoal) Scan(ctx context.Context, after authority.Cursor, limit int) (page authority.Page, err error) {
	err = g.withStore(ctx, "scan", func(_ driver.Ref, store authority.Store) (err error) {
		page, err = store.Scan(ctx, after, limit)
		return err
	})
	return page, err
}

// commit applies a joined host's commit. The commit is abandoned if ctx ends while it waits, but not once it has begun.
func (g *servedGoal) commit(ctx context.Context, c caller, arguments canonical.Map) (authority.Applied, error) {
	received := time.Now()
	for deadline := received.Add(min(g.Timeout, callTimeout) / 2); ; {
		locked, release, err := g.lockForCommit(ctx)
		if err != nil {
			return authority.Applied{}, err
		}
		applied, err := g.applyCommit(ctx, c, arguments, locked, received)
		release()
		early, is := errors.AsType[*earlyTakeover](err)
		if !is {
			return applied, err
		}
		// Waits without the lock, so that the lease's holder can renew it.
		if err := g.awaitLeaseExpiry(ctx, early, deadline); err != nil {
			return authority.Applied{}, err
		}
	}
}

// applyCommit checks and stores a commit. locked says whether LoopX's maintenance lock is held.
func (g *servedGoal) applyCommit(ctx context.Context, c caller, arguments canonical.Map, locked bool,
	received time.Time) (applied authority.Applied, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.Timeout)
	defer cancel()
	request, inTrail := parseCommit(arguments), false
	err = g.withStore(ctx, "commit", func(ref driver.Ref, store authority.Store) error {
		if ref.Tenant == "" && !locked {
			return errFrozen // the Goal left PostgreSQL after lockForCommit looked
		}
		guard, err := g.admitCommit(ctx, g.place, ref)
		if err != nil {
			return errCommitsMissing
		}
		head, err := store.Load(ctx)
		if err != nil {
			return err
		}
		release, err := g.acquireSlotForLargePatch(ctx, head.Projection, arguments)
		if err != nil {
			return err
		}
		defer release()
		if request.Projection, err = g.checkCommit(ctx, c, head, arguments); err != nil {
			return err
		}
		if err := g.trail.append(Event{Host: c.name, Event: "commit", OperationID: request.OperationID, Cursor: head.Cursor + 1}); err != nil {
			g.Log.Error("cannot write the trail", "goal", g.place.GoalID(), "error", err)
			return failedCallError("service_file_unusable", "the service cannot write its trail; see its log")
		}
		inTrail = true
		limit := g.commitLimit(len(request.Projection), time.Since(received))
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
		defer cancel()
		applied, err = g.commitAndRecord(ctx, guard, store, request)
		return err
	})
	// answerError records the other refusals. It skips these two as normal, but the audit trail already lists the
	// commit, so record that it failed.
	if class, reason := authority.ReasonOf(err); inTrail && (class == authority.ClassConflict || reason == errFrozen.Reason) {
		g.recordEvent(Event{Host: c.name, Event: "refused", OperationID: request.OperationID, Reason: reason})
	}
	if err == nil {
		g.stateFileStale.Store(true)
		g.notifyCommitted()
	}
	return applied, err
}

// checkCommit applies the service's rules to a commit that is to follow head, and returns its state.
func (g *servedGoal) checkCommit(ctx context.Context, c caller, head authority.Head,
	arguments canonical.Map) (authority.Canonical, error) {
	current := authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
	// This also catches a revision from before a migration, which this store would reject as malformed.
	if head.Revision != parseCommit(arguments).Expected {
		return nil, conflictError(current)
	}
	state, err := nextState(head, arguments)
	if err != nil {
		return nil, err
	}
	if err := validateStateChange(head.Projection, state, func() ([]string, error) {
		registration, err := g.readRegistration(c.hosts)
		return registration.Agents, err
	}); err != nil {
		return nil, err
	}
	if err := g.checkAddedTodoFields(ctx, c, head.Projection, state); err != nil {
		return nil, err
	}
	if until := earliestLeaseTakeover(head.Projection, state, g.Now(), c.sentAt); !until.IsZero() {
		return nil, &earlyTakeover{until, current}
	}
	return state, nil
}

func conflictError(current authority.Applied) error {
	return &authority.Error{Class: authority.ClassConflict, Reason: authority.ReasonRevisionMismatch, Current: current}
}

// lockForCommit waits for other remote commits and, unless the Goal is in PostgreSQL, for LoopX's maintenance lock.
// That lock is needed because LoopX without the hook does not retry a write after a conflict.
func (g *servedGoal) lockForCommit(ctx context.Context) (locked bool, release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, lockWait)
	defer cancel()
	select {
	case g.commitSlot <- struct{}{}:
	case <-ctx.Done():
		return false, nil, errBusy
	}
	if selected := fence.ReadSelector(g.place).Selection; selected != nil && selected.TenantID != "" {
		return false, func() { <-g.commitSlot }, nil
	}
	lock, err := acquireMaintenanceLock(ctx, g.place)
	if err != nil {
		<-g.commitSlot
		return false, nil, err
	}
	return true, func() {
		if err := lock.Release(); err != nil {
			g.Log.Warn("cannot release LoopX's maintenance lock", "goal", g.place.GoalID(), "error", err)
		}
		<-g.commitSlot
	}, nil
}

func acquireMaintenanceLock(ctx context.Context, place authority.Place) (*lockfile.Lock, error) {
	if err := atomicfile.MkdirAll(place.ShadowManagement(), 0o700); err != nil {
		return nil, err
	}
	lock, err := lockfile.AcquireMarker(ctx, place.MaintenanceLock(), lockWait)
	if _, busy := errors.AsType[*lockfile.BusyError](err); busy || err != nil && ctx.Err() != nil {
		return nil, errBusy
	}
	return lock, err
}

func (g *servedGoal) readRegistration(hosts Hosts) (fence.Registration, error) {
	registration, err := fence.ReadRegistry(hosts.Registry, g.place.GoalID())
	if err != nil {
		if _, err := Servable(g.place, g.Server); errors.Is(err, errHandedOver) { // a hand-over also unregisters the Goal
			return registration, err
		}
		return registration, failedCallError("gateway_goal_not_served", "on the serving host, %s", failure.AsRefusal(err).Sentence)
	}
	return registration, nil
}

// recordEvent appends an event to the audit trail. A failure is only logged, and does not fail the call.
func (g *servedGoal) recordEvent(e Event) {
	if err := g.trail.append(e); err != nil {
		g.Log.Error("cannot write the trail", "goal", g.place.GoalID(), "error", err)
	}
}

// checkWritable tests whether a commit of that host would be accepted now.
func (g *servedGoal) checkWritable(ctx context.Context, c caller) (r writable.Report, err error) {
	if wrong, is := errors.AsType[*authority.Error](checkClock(c.skew)); is {
		r.Obstacle = &writable.Finding{Code: string(wrong.Reason), Cause: wrong.Detail, Remedy: "synchronize this host's clock with the serving host's"}
		return r, nil
	}
	head, err := g.Load(ctx)
	if err != nil {
		return r, err
	}
	ref, err := Servable(g.place, g.Server)
	if err != nil {
		return r, err
	}
	g.files.Lock()
	defer g.files.Unlock()
	if _, err := g.admitCommit(ctx, g.place, ref); err != nil {
		r.Obstacle = &writable.Finding{Code: hold.CommitsMissing, Cause: "the serving host's store lacks commits that were acknowledged",
			Remedy: "run " + cmdline.PortableGoalCommand(g.place.GoalID(), "status") + " on the serving host, and follow it"}
		return r, nil
	}
	if r, err = g.checkCanCommit(ctx, g.place, ref, head); r.Obstacle != nil {
		r.Obstacle.Cause, r.Obstacle.Remedy = "on the serving host, "+r.Obstacle.Cause, "on the serving host, "+r.Obstacle.Remedy
	}
	r.Evidence = "the service accepts this host as " + c.name + " and has the Goal in " + ref.Kind.Called() + "; " + r.Evidence
	return r, err
}
