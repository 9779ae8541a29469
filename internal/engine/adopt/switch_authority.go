package adopt

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// adoptAction is what an adoption does to the store that this host's agents use.
type adoptAction int

const (
	actionKeep        adoptAction = iota // agents keep their store
	actionReconcile                      // the chosen copy becomes the authority, and the others take no more writes
	actionJoin                           // the selector names the Goal in the server for the first time
	actionLeave                          // the owner moved the Goal out of the server, so the selector is removed
	actionCloseServer                    // agents keep their store, and a server that was given up is closed
	actionReturn                         // a server that was given up becomes the authority again
	actionFollow                         // the owner has replaced the server, and the selector names the new one
)

func (a *adoption) addPlanEffect(text string) { a.plan.Effects = append(a.plan.Effects, text) }

// withOwnableStore opens a store for calls that concern the Goal's owner. It refuses a kind of store
// that has no owner.
func (a *adoption) withOwnableStore(ctx context.Context, ref driver.Ref, do func(driver.OwnedStore) error) error {
	return a.flow.Goal().With(ctx, ref, func(store authority.History) error {
		owned, ok := store.(driver.OwnedStore)
		if !ok {
			return failure.Refuse(failure.KindRefused, "store_cannot_be_led", "the %s store cannot have an owner", ref.Kind)
		}
		return do(owned)
	})
}

// markAdoptionStarted records that an adoption is in progress. It saves the lost lease epochs in seen.json
// first, because a repeated run would no longer find the copies that this run quarantines.
func (a *adoption) markAdoptionStarted(context.Context) error {
	if len(a.lostEpochs) > 0 {
		a.lastSeen.Epochs = a.lostEpochs
		if err := a.flow.Folder.ResetSeen(a.lastSeen); err != nil {
			return err
		}
	}
	return a.flow.Folder.BeginAdoption()
}

// switchAuthority makes the chosen copy the only one that takes writes. It takes the other copies
// out of use before it lifts the chosen copy's fence.
func (a *adoption) switchAuthority(ctx context.Context, op cutover.Operation) error {
	choseServer := a.chosen.Ref.Tenant != ""
	// A change in the server is a step that no manifest records, so ownership must be claimed again
	// afterwards.
	a.mustClaim = a.mustClaim || a.serverState.Lead != "" && (a.closesManifest || choseServer != a.serverState.Open)
	if !choseServer && a.mustClaim {
		if err := a.withServer(ctx, a.quarantineServerCopy); err != nil {
			return err
		}
	}
	if err := a.withWriterLocks(ctx, func() error { return a.pointSelectorAtChosenCopy(ctx, op) }); err != nil || !choseServer || a.serverState.Open {
		return err
	}
	return a.withServer(ctx, a.unfenceServer)
}

func (a *adoption) withServer(ctx context.Context, do func(context.Context, driver.ServerStore) error) error {
	ref := a.serverRef
	ref.Access, ref.Lead = driver.AccessWrite, authority.Lead{Root: a.host.Place.ID, Name: a.host.Place.Name,
		Epoch: a.serverState.LeadEpoch, Step: manifest.NewOwnership().Step, Doing: a.operation}
	return a.flow.Goal().With(ctx, ref, func(store authority.History) error {
		server, ok := store.(driver.ServerStore)
		if !ok {
			return failure.Refuse(failure.KindRefused, "store_cannot_stand", "the %s store has no candidates", ref.Kind)
		}
		return do(ctx, server)
	})
}

// quarantineServerCopy fences the Goal in the server at the head that was compared, and quarantines
// its rows. The fence stays in place.
func (a *adoption) quarantineServerCopy(ctx context.Context, server driver.ServerStore) (err error) {
	id := a.serverFenceID()
	switch {
	case a.serverState.Open:
		err = server.EngageFence(ctx, id, a.serverState.End)
	case a.serverState.Candidate != "":
		err = server.FenceCandidateOf(ctx, id, a.serverState.End.Cursor)
	}
	if err != nil {
		return err
	}
	if _, err = server.SetAside(ctx, id); diagnosis.IsDamaged(err) { // the fence alone keeps every writer out
		a.rowsStayInPlace = true
		return nil
	}
	return err
}

// serverFenceID returns the fence under which this adoption quarantines the server's copy.
func (a *adoption) serverFenceID() string {
	return cmp.Or(a.serverState.Fence, a.serverState.Candidate, fenceid.Of(a.adoptionID()))
}

func (a *adoption) unfenceServer(ctx context.Context, server driver.ServerStore) (err error) {
	id := cmp.Or(a.serverState.Fence, a.serverState.Candidate)
	if quarantineID := a.chosen.Ref.Quarantine; quarantineID != "" {
		if a.serverState.Candidate != "" { // an unfinished return is in the way
			if _, err := server.SetAside(ctx, id); err != nil {
				return err
			}
		}
		if id, err = server.BringBack(ctx, quarantineID); err != nil {
			return err
		}
	}
	return server.LiftFence(ctx, id)
}

// adoptionID returns the name of this adoption in fence ids and in the quarantine. A repeated run
// gets the same name.
func (a *adoption) adoptionID() string {
	return fenceid.Adoption + "-" + authority.DigestOf([]byte(a.req.OperationID)).String()[:16]
}

// pointSelectorAtChosenCopy points LoopX at the chosen copy, and quarantines the other local stores
// that are at their default locations. Those stores stay in place if the chosen copy was already
// selected and has all their commits, and the manifest stays valid.
func (a *adoption) pointSelectorAtChosenCopy(ctx context.Context, op cutover.Operation) error {
	to, m := a.chosen.Ref, a.snap.Manifest
	if err := a.requireNoNewCommits(ctx); err != nil {
		return err
	}
	if !a.chosen.Selected && !a.storeTraits(to.Kind).IsMarkdown {
		if err := a.writeSelectorAndWriterFence(to, op); err != nil {
			return err
		}
	}
	for _, kind := range []authority.Kind{authority.KindFile, authority.KindSQLite} {
		other := a.flow.Goal().Ref(kind, driver.AccessWrite)
		if other.Path == to.Path || a.chosen.Selected && !a.closesManifest && !a.hasOtherCommits(other) {
			continue
		}
		if err := reconcile.Move(ctx, a.flow.Goal(), other, filepath.Join(a.flow.Folder.Quarantine(a.adoptionID()), filepath.Base(other.Path))); err != nil {
			return err
		}
	}
	switch {
	case to.Tenant != "", a.storeTraits(to.Kind).IsMarkdown && a.chosen.Selected:
		return nil
	case !a.storeTraits(to.Kind).IsMarkdown:
		return a.installLocalStore(ctx)
	case m == nil:
		return fence.Restore(a.flow.Place, a.observed.Observation.Selector.Original())
	}
	if err := fence.Restore(a.flow.Place, m.Selector); err != nil {
		return err
	}
	return a.flow.Goal().Endpoint(m, storeops.Source).Unfence(ctx, "")
}

// hasOtherCommits reports whether a local store has commits that the chosen copy lacks.
func (a *adoption) hasOtherCommits(store driver.Ref) bool {
	return slices.ContainsFunc(a.copies, func(c reconcile.Copy) bool {
		return c.Ref.Path == store.Path && c.Shared(a.chosen.History) < c.End()
	})
}

// requireNoNewCommits refuses to take the selected local store out of use if it took a commit after
// it was compared.
func (a *adoption) requireNoNewCommits(ctx context.Context) error {
	for _, c := range a.copies {
		if !c.Selected || c.Ref.Path == "" || a.chosen.Selected {
			continue
		}
		state, err := a.flow.Stores.Glance(ctx, c.Ref)
		if err != nil {
			return err
		}
		if state.End.Cursor != c.End() {
			return failure.Refuse(failure.KindConflict, "plan_changed", "%s took a commit after it was compared", a.describeCopy(c)).
				WithRemedy("stop this host's agents")
		}
	}
	return nil
}

// installLocalStore moves the chosen journal or SQLite database to its default location and lifts
// its fence.
func (a *adoption) installLocalStore(ctx context.Context) error {
	g, from, m := a.flow.Goal(), a.chosen.Ref, a.snap.Manifest
	home := g.Ref(from.Kind, driver.AccessWrite)
	home.Identity = from.Identity
	if a.storeTraits(from.Kind).HasNoFence {
		if err := a.flow.Stores.AdoptIdentity(home); err != nil {
			return err
		}
	}
	if !reconcile.InPlace(g, from) {
		if err := reconcile.Move(ctx, g, from, home.Path); err != nil {
			return err
		}
	}
	if a.storeTraits(from.Kind).HasNoFence && !a.chosen.Selected && m != nil && !m.Selector.Present {
		return fence.Restore(a.flow.Place, m.Selector) // LoopX used the journal without a selector before
	}
	state, err := a.flow.Stores.Glance(ctx, home)
	if err != nil {
		return err
	}
	return g.Endpoint(&manifest.Manifest{Source: manifest.Binding{Kind: from.Kind}}, storeops.Source).Unfence(ctx, state.Fence)
}

// publishServerSelector points the selector at the Goal in the server.
func (a *adoption) publishServerSelector(ctx context.Context, op cutover.Operation) error {
	server := a.serverRef
	server.Identity = a.serverState.Identity
	return a.withWriterLocks(ctx, func() error { return a.writeSelectorAndWriterFence(server, op) })
}

// writeSelectorAndWriterFence writes the selector and then engages the writer fence. Until the
// fence is engaged, LoopX uses the Markdown files regardless of the selector.
func (a *adoption) writeSelectorAndWriterFence(ref driver.Ref, op cutover.Operation) error {
	err := fence.Select(a.flow.Place, fence.Selection{Provider: ref.Kind, GoalID: a.flow.Place.GoalID(), StoreIdentity: ref.Identity, TenantID: ref.Tenant})
	if err != nil || fence.ReadWriterFence(a.flow.Place).State == fence.WriterFenceEngaged {
		return err
	}
	return fence.ColdImport{OperationID: op.OperationID, Plan: op.Fingerprint}.EngageOldest(a.flow.Place)
}

// withWriterLocks runs do while holding LoopX's locks, which keep this host's writers out.
func (a *adoption) withWriterLocks(ctx context.Context, do func() error) error {
	request := fence.LockRequest{StateFile: a.flow.Registration.StateFile, Wait: a.flow.LockWait, Operation: "loopx-migrate adopt"}
	if fence.ReadWriterFence(a.flow.Place).State != fence.WriterFenceEngaged {
		request.Legacy = &fence.LegacyLocks{Registry: a.flow.Registration.Path}
	}
	held, err := fence.Lock(ctx, a.flow.Place, request)
	if err != nil {
		return err
	}
	return errors.Join(do(), held.Release())
}
