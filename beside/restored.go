package beside

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// heading is where an adoption leads the agents of this host.
type heading int

const (
	stays      heading = iota // they work where they worked
	reconciles                // the chosen copy becomes the authority, and the others are closed
	joins                     // the selector names the server's Goal, for the first time
	leaves                    // the Goal was taken out of the server: the selector goes, and they are refused at once
)

func (a *adoption) effect(text string) { a.plan.Effects = append(a.plan.Effects, text) }

// led asks a store in a server as one that is led.
func (a *adoption) led(ctx context.Context, ref side.Ref, do func(side.Led) error) error {
	return a.f.Goal().With(ctx, ref, func(store side.History) error {
		led, able := store.(side.Led)
		if !able {
			return hold.Refuse(hold.KindRefused, "store_cannot_be_led", "the %s store cannot have an owner", ref.Kind)
		}
		return do(led)
	})
}

// begin marks the adoption as open. It saves the lease epochs first: a repeated run no longer finds the
// copies that this one quarantines.
func (a *adoption) begin(context.Context) error {
	if len(a.epochs) > 0 {
		a.seen.Epochs = a.epochs
		if err := a.f.Folder.Forget(a.seen); err != nil {
			return err
		}
	}
	return a.f.Folder.BeginAdoption()
}

// switchOver makes the chosen copy the only one that accepts writes. It closes before it opens.
func (a *adoption) switchOver(ctx context.Context, op cutover.Operation) error {
	served := a.chosen.Ref.Tenant != ""
	// After any change there the server has a step that no manifest knows, until it is claimed.
	a.leads = a.leads || a.standing.Lead != "" && (a.closes || served != a.standing.Open)
	if !served && a.leads {
		if err := a.inServer(ctx, a.closeServer); err != nil {
			return err
		}
	}
	if err := a.locked(ctx, func() error { return a.selectChosen(ctx, op) }); err != nil || !served || a.standing.Open {
		return err
	}
	return a.inServer(ctx, a.openServer)
}

func (a *adoption) inServer(ctx context.Context, do func(context.Context, side.Standing) error) error {
	ref := a.ref
	ref.Access, ref.Lead = side.AccessWrite, authority.Lead{Root: a.host.Place.ID, Name: a.host.Place.Name,
		Epoch: a.standing.LeadEpoch, Step: manifest.NewLead().Step, Doing: a.doing}
	return a.f.Goal().With(ctx, ref, func(store side.History) error {
		standing, able := store.(side.Standing)
		if !able {
			return hold.Refuse(hold.KindRefused, "store_cannot_stand", "the %s store has no candidates", ref.Kind)
		}
		return do(ctx, standing)
	})
}

// closeServer fences the Goal at the head that was compared, and quarantines its rows. The fence stays.
func (a *adoption) closeServer(ctx context.Context, server side.Standing) (err error) {
	id := cmp.Or(a.standing.Fence, a.standing.Candidate, "loopx-migrate:"+a.episode())
	switch {
	case a.standing.Open:
		err = server.EngageFence(ctx, id, a.standing.End)
	case a.standing.Candidate != "":
		err = server.FenceCandidateOf(ctx, id, a.standing.End.Cursor)
	}
	if err == nil {
		_, err = server.SetAside(ctx, id)
	}
	return err
}

func (a *adoption) openServer(ctx context.Context, server side.Standing) (err error) {
	id := cmp.Or(a.standing.Fence, a.standing.Candidate)
	if kept := a.chosen.Ref.Quarantine; kept != "" {
		if id, err = server.BringBack(ctx, kept); err != nil {
			return err
		}
	}
	return server.LiftFence(ctx, id)
}

// episode names this adoption in fence ids and in the quarantine.
func (a *adoption) episode() string {
	return "adopt-" + authority.DigestOf([]byte(a.r.OperationID)).String()[:16]
}

// selectChosen points LoopX at the chosen copy and quarantines the other stores at its default locations.
func (a *adoption) selectChosen(ctx context.Context, op cutover.Operation) error {
	to, m := a.chosen.Ref, a.snap.Manifest
	if err := a.unchanged(ctx); err != nil {
		return err
	}
	if !a.chosen.Selected && !a.traits(to.Kind).Files {
		if err := a.selectStore(to, op); err != nil {
			return err
		}
	}
	for _, kind := range []authority.Kind{authority.KindFile, authority.KindSQLite} {
		other := a.f.Goal().Ref(kind, side.AccessWrite)
		if other.Path == to.Path || a.chosen.Selected && !a.closes {
			continue
		}
		if err := reconcile.Move(ctx, a.f.Goal(), other, filepath.Join(a.f.Folder.Quarantine(a.episode()), filepath.Base(other.Path))); err != nil {
			return err
		}
	}
	switch {
	case to.Tenant != "", a.traits(to.Kind).Files && a.chosen.Selected:
		return nil
	case !a.traits(to.Kind).Files:
		return a.openLocal(ctx)
	case m == nil:
		return fence.Restore(a.f.Place, a.now.Observation.Selector.Original())
	}
	if err := fence.Restore(a.f.Place, m.Selector); err != nil {
		return err
	}
	return a.f.Goal().Store(m, side.Source).Open(ctx, "")
}

// unchanged refuses to close a local store that took a commit after it was compared.
func (a *adoption) unchanged(ctx context.Context) error {
	for _, c := range a.copies {
		if !c.Selected || c.Ref.Path == "" || a.chosen.Selected {
			continue
		}
		now, err := a.f.Stores.Glance(ctx, c.Ref)
		if err != nil {
			return err
		}
		if now.End.Cursor != c.End() {
			return hold.Refuse(hold.KindConflict, "plan_changed", "%s took a commit after it was compared; stop the agents of this host", a.name(c))
		}
	}
	return nil
}

// openLocal brings the chosen file to its default location and lifts the fence inside it.
func (a *adoption) openLocal(ctx context.Context) error {
	g, from, m := a.f.Goal(), a.chosen.Ref, a.snap.Manifest
	home := g.Ref(from.Kind, side.AccessWrite)
	home.Identity = from.Identity
	if a.traits(from.Kind).Bare {
		if err := a.f.Stores.AdoptIdentity(home); err != nil {
			return err
		}
	}
	if !reconcile.InPlace(g, from) {
		if err := reconcile.Move(ctx, g, from, home.Path); err != nil {
			return err
		}
	}
	if a.traits(from.Kind).Bare && !a.chosen.Selected && m != nil && !m.Selector.Present {
		return fence.Restore(a.f.Place, m.Selector) // LoopX found the journal without one before
	}
	now, err := a.f.Stores.Glance(ctx, home)
	if err != nil {
		return err
	}
	return g.Store(&manifest.Manifest{Source: manifest.Binding{Kind: from.Kind}}, side.Source).Open(ctx, now.Fence)
}

// publish has the selector name the server's Goal.
func (a *adoption) publish(ctx context.Context, op cutover.Operation) error {
	server := a.ref
	server.Identity = a.standing.Identity
	return a.locked(ctx, func() error { return a.selectStore(server, op) })
}

// selectStore writes the selector and then fences the legacy files: until then they count, whatever it says.
func (a *adoption) selectStore(ref side.Ref, op cutover.Operation) error {
	err := fence.Select(a.f.Place, fence.Selection{Provider: ref.Kind, GoalID: a.f.Place.GoalID(), StoreIdentity: ref.Identity, TenantID: ref.Tenant})
	if err != nil || fence.ReadWriterFence(a.f.Place).State == fence.WriterFenceEngaged {
		return err
	}
	return fence.ColdImport{OperationID: op.OperationID, Plan: op.Fingerprint}.EngageOldest(a.f.Place)
}

// locked runs do while LoopX's writers are kept out.
func (a *adoption) locked(ctx context.Context, do func() error) error {
	request := fence.LockRequest{StateFile: a.f.Registration.StateFile, Wait: a.f.LockWait, Operation: "loopx-migrate adopt"}
	if fence.ReadWriterFence(a.f.Place).State != fence.WriterFenceEngaged {
		request.Legacy = &fence.LegacyLocks{Registry: a.f.Registration.Path}
	}
	held, err := fence.Lock(ctx, a.f.Place, request)
	if err != nil {
		return err
	}
	return errors.Join(do(), held.Release())
}
