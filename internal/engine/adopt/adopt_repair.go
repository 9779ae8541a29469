package adopt

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// planRepair plans to recover the commits that still verify in damaged copies. They are added to the
// chosen undamaged copy, if there is one. It adds holds for the damage and for commits that cannot be
// recovered.
func (a *adoption) planRepair(ctx context.Context, damaged []reconcile.Copy) (err error) {
	if a.chosen.Unfenced { // commits cannot be appended to Markdown files that still take writes
		for _, c := range damaged {
			if c.Ref.Tenant != "" || reconcile.InPlace(a.flow.Goal(), c.Ref) {
				a.addHold(storeDamaged, string(c.Ref.Kind), a.describeCopy(c)+" is damaged, and may have commits that the Markdown files lack", "stop using the damaged store")
			}
		}
		return nil
	}
	if a.repair, err = reconcile.Plan(ctx, a.flow.Goal(), a.chosen, damaged); err != nil {
		return err
	}
	r := &a.repair
	name, kind := a.describeCopy(r.Store), string(r.Store.Ref.Kind)
	if diagnosis.Of(r.Store.Defect()).MayBeIndexDamage() {
		a.plan.Notes = append(a.plan.Notes, cutover.Note{Label: "Warning", Text: "first " + diagnosis.RebuildIndexes})
	}
	isDamaged := " is damaged"
	if r.Store.Endless {
		isDamaged = " is damaged, and may have newer commits that cannot be read"
	}
	// If no commit is lost, the plan names no cursor: agents may keep committing, which would
	// change the plan's digest.
	saved := "all its known commits"
	if r.Missing > 0 || r.Store.Endless && !a.chosen.Selected {
		saved = "the commits through cursor " + r.End().String()
	}
	switch {
	case r.AsIs:
		r.Rebuilds, a.chosen = false, r.Store
		// The digests from the damaged commit on are unknown, so they are left zero.
		a.chosen.History = append(slices.Clone(r.History), make(reconcile.History, r.Store.Claimed-min(r.Store.Claimed, r.End()))...)
		a.addHold(storeDamaged, kind, fmt.Sprintf("%s is damaged after cursor %s, and no other copy has that commit; "+
			"agents can work on it, but it cannot be verified or migrated until it is restored", name, r.End()), "keep the damaged store, with all its commits")
		return nil
	case r.End() == 0:
		return failure.Refuse(failure.KindUnproved, "store_not_as_bound", "%s is damaged, and no other copy has its commits", name).
			WithRemedy("restore it from a backup")
	case r.Rebuilds:
		a.chosen = r.Copy
		a.chosen.Ref = r.Home(a.snap.Manifest)
		a.chosen.Selected = !a.observed.Verdict.Blocked && a.observed.Verdict.Kind == a.chosen.Ref.Kind
		a.addHold(storeDamaged, kind, name+isDamaged+"; "+saved+" are intact in the Goal's copies",
			"block writers, rebuild "+a.chosen.Ref.Kind.Called()+" from those commits, and quarantine the damaged store")
	case r.Missing > 0 || r.Store.Ref.Tenant != "" || reconcile.InPlace(a.flow.Goal(), r.Store.Ref):
		a.addHold(storeDamaged, kind, name+isDamaged+"; "+a.describeCopy(a.chosen)+" has "+saved, "stop using the damaged store")
	}
	if r.Missing > 0 {
		a.noteLostOperationsAndEpochs(a.lastSeen.Operations, a.lastSeen.Epochs)
		a.noteLostOperationsAndEpochs(nil, r.Store.Epochs)
		a.addHold(hold.CommitsLost, r.Store.Claimed.String(), fmt.Sprintf("%s commit(s) of %s cannot be recovered: "+
			"no copy has the first one intact, and the others depend on it; agents may hold receipts for them", r.Missing, name), "continue without those commits")
	}
	return nil
}

const storeDamaged = "store_damaged"

// rebuildStore writes the repaired store to its default location. Later steps treat it like any
// undamaged copy.
func (a *adoption) rebuildStore(ctx context.Context) error {
	if !a.repair.Rebuilds {
		return nil
	}
	rebuild := func() error {
		return a.withWriterLocks(ctx, func() error { return a.repair.Rebuild(ctx, a.chosen.Ref, a.flow.Folder.Quarantine(a.adoptionID())) })
	}
	if a.repair.Store.Ref.Tenant == "" || !a.serverState.Open {
		return rebuild()
	}
	// LoopX's locks do not stop writers on other hosts, so the Goal is fenced in the server first.
	id := fenceid.Of(a.adoptionID())
	if err := a.fenceServerAtHead(ctx, id); err != nil {
		return err
	}
	if err := rebuild(); err != nil {
		lift := func(ctx context.Context, server driver.ServerStore) error { return server.LiftFence(ctx, id) }
		return errors.Join(err, a.withServer(context.WithoutCancel(ctx), lift))
	}
	return nil
}

// fenceServerAtHead fences the Goal in the server, even if agents have committed since the plan,
// and reads its state again.
func (a *adoption) fenceServerAtHead(ctx context.Context, id string) error {
	err := a.withServer(ctx, func(ctx context.Context, server driver.ServerStore) error {
		if fencer, ok := server.(driver.HeadFencer); ok {
			return fencer.EngageFenceAtHead(ctx, id)
		}
		return server.EngageFence(ctx, id, a.serverState.End)
	})
	if err == nil {
		a.mustClaim = true // no manifest records this fence, so ownership must be claimed again
		// The server lifts the fence only for a caller that knows its new state, so an interruption
		// must not cancel this read.
		a.serverState, err = a.flow.Stores.Glance(context.WithoutCancel(ctx), a.serverRef)
	}
	return err
}

// lastCursorReportedLost returns the cursor up to which planRepair has already reported lost
// commits, or 0 if it reported none.
func (a *adoption) lastCursorReportedLost() authority.Cursor {
	if a.repair.Missing == 0 {
		return 0
	}
	return a.repair.Store.Claimed
}
