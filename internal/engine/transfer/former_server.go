package transfer

import (
	"context"
	"fmt"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// compareWithFormerServers compares the backup with the copies that the Goal has left in PostgreSQL. It runs once the
// holds for a loss are known, and names in them each copy that has work which the backup lacks.
func (x *restore) compareWithFormerServers(ctx context.Context) error {
	server, err := x.readFormerServer(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, c := range server.copies {
		if err := x.compareWithServerCopy(c, server.owned); err != nil {
			return err
		}
	}
	unread := reconcile.UnreadServers{Servers: reconcile.FindUnreadServers(x.f.Goal(), x.here.status.Manifest, server.binding, server.copies), Err: err}
	givenUp, notes := unread.NameInHolds(x.plan.Holds, x.history.digests)
	x.givenUpInServers = append(x.givenUpInServers, givenUp...)
	for _, note := range notes {
		x.addNote("Old server", note)
	}
	return nil
}

// formerServer is what was found in the server whose URL this host has.
type formerServer struct {
	binding manifest.Binding
	copies  []reconcile.Copy
	owned   bool
}

func (x *restore) readFormerServer(ctx context.Context) (formerServer, error) {
	d := &x.here
	g := x.f.Goal()
	if d.lostServer != nil { // it has its own hold
		return formerServer{binding: manifest.Binding{Identity: d.lostServer.Identity, Tenant: d.lostServer.Tenant}}, nil
	}
	if d.lastServer.Tenant == "" || gateway.Joined(x.f.Place) {
		return formerServer{}, nil
	}
	ref := g.Live(d.lastServer, driver.AccessReadOnly)
	ref.Identity = "" // it may have been rotated
	now, err := g.Stores.Glance(ctx, ref)
	if err != nil || records.IsLostIdentity(g.Folder, now.Identity, ref.Tenant) {
		return formerServer{}, err
	}
	copies, err := reconcile.ReadServerCopies(ctx, g, d.status.Manifest, ref, now)
	if err != nil {
		return formerServer{}, err
	}
	return formerServer{
		binding: manifest.Binding{Identity: now.Identity, Tenant: ref.Tenant},
		copies:  copies,
		owned:   records.IsOwner(g.Folder, now),
	}, nil
}

// compareWithServerCopy refuses a backup that the copy continues, if a printed command recovers that copy.
func (x *restore) compareWithServerCopy(c reconcile.Copy, owned bool) error {
	shared := c.Shared(x.history.digests)
	later := len(c.WorkAfter(shared)) + int(c.Claimed-c.End()) // damaged commits count as work
	if c.GivenUp || c.Fence == "" {
		return nil
	}
	if later == 0 {
		if c.End() > x.history.End.Cursor { // its last commits only skip lease epochs, which status cannot tell
			x.givenUpInServers = append(x.givenUpInServers, c.FencedHead())
		}
		return nil
	}
	if owned && shared >= x.history.workEnd {
		x.betterRecovery = x.findRecoveryOf(c)
	}
	if x.betterRecovery != nil {
		return failure.Refuse(failure.KindRefused, "backup_outdated",
			"the PostgreSQL server that the Goal has left has every commit of the backup and %d more; to give those up, add --take %s", later, TakeHistory)
	}
	found := fmt.Sprintf("the PostgreSQL server that the Goal has left has %s after cursor %s that the backup lacks", human.Count(later, "commit"), shared)
	if reconcile.AddToHoldForLoss(x.plan.Holds, found+"; its copy is given up") {
		x.givenUpInServers = append(x.givenUpInServers, c.FencedHead())
		x.here.noteCursorAndEpochs(0, c.Epochs)
	} else {
		x.addNote("Old server", found)
	}
	return nil
}

// findRecoveryOf returns the step that continues with a former server's copy. It returns nil if there is none, or if
// the owner has chosen the backup's history.
func (x *restore) findRecoveryOf(c reconcile.Copy) []states.NextStep {
	d := &x.here
	if x.choices.history || d.liveStore() != nil || d.handedOver != nil || c.Damaged || !reconcile.WasLeftByThisRoot(x.f.Goal(), d.status.Manifest, c) {
		return nil
	}
	for _, step := range d.status.Position.NextSteps() {
		if step.Do.Command == request.CommandAdopt || step.Do.Command == request.CommandRollback && step.Ends == c.Ref.Kind {
			return []states.NextStep{step}
		}
	}
	return nil
}
