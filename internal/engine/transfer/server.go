package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// If the Goal is open in PostgreSQL, its history stays there, and a restore at most appends to it (catch_up.go).

// serverGoal is the Goal in a reachable PostgreSQL server.
type serverGoal struct {
	reconcile.Copy
	binding manifest.Binding
	// unselected says that this is a new machine, which has not selected the server yet. The restore fences its
	// Markdown files, and adopt then selects the server.
	unselected bool
	// isBlocked says that this host cannot use the server, because it has lost commits or has a new identity.
	isBlocked bool
	glance    authority.Glance // from before the history was read
}

// findServer looks for the Goal in the server that this host uses, or that a new machine is configured for.
func (x *restore) findServer(ctx context.Context) (err error) {
	d, g := &x.here, x.f.Goal()
	s := serverGoal{binding: d.currentAuthority()}
	switch o := d.status.Observation; {
	case d.handedOver != nil, gateway.Joined(x.f.Place), registry.IsRemote(d.projectOrGlobalEntry()):
		return nil
	case s.binding.Tenant != "" && d.status.Position.Live():
	case o.Selector.State == fence.SelectorAbsent && len(o.Stores()) == 0 && d.status.Manifest == nil && x.f.Server != "" &&
		(o.WriterFence.State == fence.WriterFenceEngaged || !wasUsedOnThisHost(x.f)):
		s.binding, s.unselected = manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: cmp.Or(x.f.Tenant, x.file.Tenant)}, true
	default:
		return nil
	}
	ref := g.Live(s.binding, driver.AccessReadOnly)
	now, err := x.f.Stores.Glance(ctx, ref)
	if s.binding.Tenant == "" || err != nil || !now.Open || now.End.Cursor == 0 {
		return ctx.Err() // checkNotInServer handles this case
	}
	s.Copy, err = reconcile.Read(ctx, g, ref)
	if isDamaged := diagnosis.IsDamaged(err) || s.Contradicts(d.status.Manifest); isDamaged && !s.unselected {
		if err := x.findDamagedServer(ctx); err != nil || d.lostServer != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	s.Selected, s.binding.Identity = true, now.Identity
	s.glance = now
	d.server = &s
	return nil
}

// findBlockedServer sets x.here.server if the Goal is open in the selected database, or in a restored dump of it.
func (x *restore) findBlockedServer(ctx context.Context) error {
	d, g := &x.here, x.f.Goal()
	selected := d.status.Observation.Selector.Selection
	isServed := gateway.Joined(x.f.Place) || registry.IsRemote(d.projectOrGlobalEntry())
	if selected == nil || selected.TenantID == "" || isServed {
		return nil
	}
	s := serverGoal{binding: storeops.LocateInServer(g, nil), isBlocked: true}
	ref := g.Live(s.binding, driver.AccessReadOnly)
	now, err := x.f.Stores.Glance(ctx, ref)
	if err != nil || !now.Open || now.End.Cursor == 0 {
		return ctx.Err() // the Goal's health names the cause
	}
	if now.Identity != ref.Identity {
		if isRotated, _ := reconcile.IsRotated(ctx, g, ref, ref.Identity, now.Identity); !isRotated {
			return ctx.Err()
		}
	}
	ref.Identity = now.Identity
	if s.Copy, err = reconcile.Read(ctx, g, ref); err != nil {
		if diagnosis.IsDamaged(err) { // and this host may not give it up
			return nil
		}
		return err
	}
	s.Selected = true
	s.binding.Identity = now.Identity
	s.glance = now
	d.server = &s
	return nil
}

// checkServerIsUsable refuses a restore that would leave a blocked server as it is.
func (x *restore) checkServerIsUsable(context.Context) error {
	server := x.here.server
	if server == nil || !server.isBlocked || x.catchesUp {
		return nil
	}
	cause := cmp.Or(x.unrestorable, "the backup has no commit that the server lacks")
	remedy := `keep the file, and see "When the server is behind" in docs/lost-server.md`
	adoptions := slices.DeleteFunc(slices.Clone(x.here.status.Next), func(step states.NextStep) bool {
		return step.Do.Command != request.CommandAdopt
	})
	var nothingMissing error
	switch {
	case x.longerBackup != "":
		x.betterRecovery = x.adviseLongerBackup()
		remedy = x.betterRecovery[0].Need
	case len(adoptions) > 0 && x.unrestorable != "": // no other backup could be appended either
		x.betterRecovery = adoptions
	case len(adoptions) > 0 && x.hasServerAllSeenCommits():
		x.betterRecovery = adoptions
		remedy = "adopt the database, which has every commit that this host has seen"
		nothingMissing = &NothingMissingError{State: "lacks no commit, and needs only adopt", finding: cause}
	default:
		x.betterRecovery = x.askForAnotherFile(x.here.status.Next)
	}
	refusal := failure.Refuse(failure.KindRefused, "goal_in_server", "Goal %s stays in PostgreSQL, and %s", x.goal.ID, cause).
		WithRemedy(remedy)
	refusal.Err = nothingMissing
	return refusal
}

func (x *restore) hasServerAllSeenCommits() bool {
	server, seen := x.here.server, x.here.seen.Operations
	hasLast := len(seen) == 0 || slices.Contains(server.Operations, seen[0])
	return hasLast && x.here.highestCursor <= server.End()
}

// findDamagedServer sets x.here.lostServer if the Goal is damaged in its server, and its owner may give that up.
func (x *restore) findDamagedServer(ctx context.Context) (err error) {
	d := &x.here
	if d.lostServer, err = reconcile.FindDamagedServer(ctx, x.f.Goal(), d.status.Manifest); d.lostServer == nil {
		return err
	}
	damaged := d.lostServer.Damaged
	d.damagedVerifiedTo = damaged.End()
	d.noteCursorAndEpochs(damaged.Claimed, damaged.Epochs)
	return nil
}

func (d *destination) hasDamagedServer() bool {
	return d.lostServer != nil && d.lostServer.Damaged != nil
}

// checkServerOfHandOver requires that the server which a hand-over fenced is still fenced, or is lost. If the Goal is
// handed back, the other machine may have taken ownership there and set its own fence.
func (x *restore) checkServerOfHandOver(ctx context.Context, away *transferlog.Record) error {
	unconfirmed := checkStillFenced(ctx, x.f, away)
	if _, copied, err := x.f.Folder.Root(); unconfirmed == nil || copied || err != nil {
		return unconfirmed
	}
	if x.handsGoalBack() && failure.AsRefusal(unconfirmed).Reason == hold.LedElsewhere {
		now, err := x.f.Stores.Glance(ctx, x.f.Goal().Live(away.Store, driver.AccessReadOnly))
		switch {
		case err != nil, now.Identity != away.Store.Identity, now.Standby:
		case now.Fence != "":
			return nil
		case now.Open:
			return failure.Refuse(failure.KindRefused, hold.LedElsewhere, "the Goal is open in PostgreSQL, where %s owns it", now.LeadName).
				WithRemedy("if that machine has given the server up, run adopt there to close it, and restore again")
		}
	}
	lost, err := reconcile.AskWhetherLost(ctx, x.f.Goal(), x.here.status.Manifest, away.Store, x.r.Accept)
	x.here.lostServer = lost
	if lost != nil {
		return nil
	}
	if cause := diagnosis.Of(unconfirmed); err == nil && cause.Condition.RefusesClient() { // the Goal's state would offer only abort
		refusal := *failure.AsRefusal(unconfirmed)
		refusal.Err = &reconcile.RefusedError{Tenant: away.Store.Tenant, Cause: cause}
		return &refusal
	}
	return cmp.Or(err, unconfirmed)
}

// compareWithServer keeps the server's history. It refuses a backup of another Goal, and a hand-over with commits
// that the server lacks.
func (x *restore) compareWithServer(ctx context.Context) error {
	shared, end := x.here.server.Shared(x.history.digests), x.history.End.Cursor
	if shared == 0 || shared < end && x.file.HandOver {
		return failure.Refuse(failure.KindRefused, "goal_in_server", "Goal %s is open in PostgreSQL, with other commits than the backup has", x.goal.ID).
			WithRemedy("to replace it, hand it over or roll it back first")
	}
	x.keepsStore = true
	hasOwnCommits := shared < x.here.server.End()
	switch {
	case shared < end && !hasOwnCommits && !x.needsToSelectServer():
		if err := x.planCatchUp(ctx); err != nil || x.catchesUp {
			return err
		}
	case shared < x.history.workEnd:
		x.unrestorable = fmt.Sprintf("the backup has %s after cursor %s that the server lacks", human.Count(end-shared, "commit"), shared)
		if hasOwnCommits {
			x.unrestorable += "; the server has taken others since, and the two cannot be merged"
		}
	}
	if x.choices.history {
		return refuseToReplaceServer(x.goal.ID)
	}
	return nil
}

func refuseToReplaceServer(goal string) error {
	return failure.Refuse(failure.KindRefused, "goal_in_server",
		"Goal %s is open in PostgreSQL, whose history a restore never replaces", goal).
		WithRemedy("move it out with rollback or cutover first")
}

// needsToSelectServer reports whether this host will have the Goal's parts, and has yet to select its server.
func (x *restore) needsToSelectServer() bool { return x.here.server != nil && x.here.server.unselected }

// adoptServerCommand returns the adopt command that selects the server, as the next step to suggest.
func adoptServerCommand(f *cutover.Flow, store manifest.Binding) []states.NextStep {
	to := request.Target{Kind: store.Kind, Server: f.Server, Tenant: store.Tenant}
	return []states.NextStep{{Do: request.Request{Command: request.CommandAdopt, To: to}, Ends: store.Kind}}
}

// addHoldIfFromUnknownServer raises a hold if the backup was taken from a server that this host has no record of, so that
// the restore does not create a second live Goal by accident.
func (x *restore) addHoldIfFromUnknownServer(ctx context.Context) error {
	d := &x.here
	selected := d.status.Observation.Selector.Selection
	if x.file.Tenant == "" || x.file.HandOver || d.handedOver != nil ||
		d.status.Manifest.UsesServer() || selected != nil && selected.TenantID != "" {
		return nil
	}
	if x.hasLeftServerOfBackup() && !reconcile.Accepts(x.r.Accept, "goal_in_server") { // scripts for earlier releases accept the hold anyway
		return nil
	}
	advice := `to continue in the server, add --postgres URL and then adopt it ("A Goal in PostgreSQL" in docs/backup.md)`
	if x.f.Server != "" {
		store := manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: cmp.Or(x.f.Tenant, x.file.Tenant)}
		now, err := x.f.Stores.Glance(ctx, x.f.Goal().Live(store, driver.AccessReadOnly))
		switch cause := diagnosis.Of(err); {
		case cause.Condition.Gone():
			advice = cause.What + ", so check --postgres"
		case err != nil && !errors.Is(err, authority.ErrMissing):
			return err
		case now.Open && now.End.Cursor > 0:
			x.serverToAdopt = &store
			return failure.Refuse(failure.KindRefused, "goal_in_server", "Goal %s is open in PostgreSQL, and this host has a Goal of that id, "+
				"such as one that loopx bootstrap made", x.goal.ID).
				WithRemedy("adopt the server's first, and then restore again")
		default:
			advice = "the given server does not have it open in tenant " + store.Tenant + ", so check --postgres and --tenant"
		}
	}
	x.addHold("goal_in_server", x.file.Tenant, "the Goal was in PostgreSQL and may still be live there; "+advice+"; accepting makes a second Goal in SQLite")
	return nil
}

// hasLeftServerOfBackup reports whether this host has given up the server from which the backup was taken, or has had
// the Goal in another store since.
func (x *restore) hasLeftServerOfBackup() bool {
	d, database, tenant := &x.here, x.history.Identity, x.file.Tenant
	if records.IsLostIdentity(x.f.Folder, database, tenant) || d.liveStore() != nil && x.givesUpAfter == x.history.End.Cursor {
		return true
	}
	usedIt := slices.ContainsFunc(records.Manifests(x.f.Folder, nil), func(m *manifest.Manifest) bool { return records.UsesDatabase(m, database, tenant) })
	return usedIt && d.seen.Identity != "" && d.seen.Identity != database
}
