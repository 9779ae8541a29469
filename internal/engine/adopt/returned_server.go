package adopt

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A server that was given up may come back with commits that this host lacks, while this host has commits that the
// server lacks. The owner chooses: adopt continues here and closes the server, and adopt --to continues in the server.

// planForReturnedServer plans adopt without --to if a server that was given up answers again.
func (a *adoption) planForReturnedServer(ctx context.Context) (planned bool, err error) {
	givenUp, err := reconcile.AskGivenUpServers(ctx, a.flow.Goal(), a.snap.Manifest)
	i := slices.IndexFunc(givenUp, func(s reconcile.GivenUpServer) bool { return s.Owned })
	switch {
	case err != nil || i < 0:
		return err != nil, err
	case givenUp[i].IsSelected(a.observed.Observation): // an interrupted adopt --to has made the choice
		return true, a.planReturnToServer(ctx, givenUp[i])
	}
	return true, a.planClosingReturnedServer(ctx, givenUp[i])
}

// planAfterHandOver plans the only adoption of a Goal that was handed over: closing a server that was given up. This
// runtime root still owns the Goal there, so the machine that has the Goal now cannot.
func (a *adoption) planAfterHandOver(ctx context.Context, away *transferlog.Record) error {
	givenUp, err := reconcile.AskGivenUpServers(ctx, a.flow.Goal(), a.snap.Manifest)
	i := slices.IndexFunc(givenUp, func(s reconcile.GivenUpServer) bool { return s.Owned })
	if err != nil || i < 0 {
		return cmp.Or(err, away.Refusal())
	}
	return a.planClosingReturnedServer(ctx, givenUp[i])
}

// planForNamedServer plans adopt --to if it names a server that was given up.
func (a *adoption) planForNamedServer(ctx context.Context) (planned bool, err error) {
	g, to := a.flow.Goal(), a.req.To
	serverRef := g.Live(manifest.Binding{Kind: to.Kind, Tenant: to.Tenant}, driver.AccessReadOnly)
	server, err := reconcile.FindReturnedServer(ctx, g, serverRef)
	if server == nil {
		return err != nil, err
	}
	return true, a.planReturnToServer(ctx, *server)
}

// planReturnToServer plans to make a server that was given up the authority again. The counts of commits appear only
// in a note, because other hosts may be writing there, and would otherwise change the plan digest.
func (a *adoption) planReturnToServer(ctx context.Context, server reconcile.GivenUpServer) error {
	g, o := a.flow.Goal(), a.observed.Observation
	status, err := a.flow.Status(ctx)
	if err != nil {
		return err
	}
	if err := cmp.Or(server.CheckCanContinue(a.snap.Manifest, o, status.State), a.loadLastSeenCommit()); err != nil {
		return err
	}
	a.useReturnedServer(actionReturn, server)
	a.chosen, err = reconcile.ReadServer(ctx, g, server.Ref, server.Now)
	switch {
	case err != nil:
		return err
	case a.chosen.Damaged:
		return failure.Refuse(failure.KindUnproved, "store_not_as_bound", "the Goal in that server does not verify after cursor %s", a.chosen.End())
	case a.chosen.End() == 0:
		return failure.Refuse(failure.KindRefused, "nothing_to_adopt", "that server has no commits of the Goal").
			WithRemedy("correct the URL in --to")
	}
	a.resetSeen, a.closesManifest = true, true
	a.findUnreadServers(nil)
	a.plan.Source = cutover.PlanSide{Kind: a.observed.Verdict.Kind, Place: a.plan.Source.Place}
	a.plan.Target = cutover.PlanSide{Kind: authority.KindPostgreSQL, Identity: server.Identity, Tenant: server.Tenant}
	a.addPlanEffect("fence this host's copy, and keep it in the quarantine with a copy of the state file")
	a.addPlanEffect("continue in the PostgreSQL server that was given up; new leases get higher epochs than in either copy")
	var compared reconcile.Comparison
	if !server.IsSelected(o) {
		compared = reconcile.CompareWithAuthority(ctx, g, a.chosen, a.observed.Authority())
		a.addNote("Compared", compared.String())
	}
	a.addNote("Undo", "there is no migration to roll back afterwards; cutover moves the Goal out of the server")
	if err := a.addHoldsForLocalWork(ctx); err != nil {
		return err
	}
	if !server.Now.Open && (compared.OnlyServer > 0 || compared.Err != nil) {
		a.plan.Holds = reconcile.HoldForGivenUpWork(a.plan.Holds, server.Tenant, "the server's copy was given up and closed, and the work that only it has comes back")
	}
	return nil
}

func (a *adoption) useReturnedServer(action adoptAction, server reconcile.GivenUpServer) {
	a.action, a.returned = action, server.LostServer
	a.serverRef, a.serverState = server.Ref, server.Now
	a.mustClaim = true
}

func (a *adoption) addNote(label, text string) {
	a.plan.Notes = append(a.plan.Notes, cutover.Note{Label: label, Text: text})
}

// addHoldsForLocalWork adds a hold for each local copy that has, or may have, work which the chosen server lacks.
func (a *adoption) addHoldsForLocalWork(ctx context.Context) error {
	copies, err := reconcile.Local(ctx, a.flow.Goal(), a.snap.Manifest, a.observed.Observation)
	if err != nil {
		return err
	}
	a.noteLostOperationsAndEpochs(nil, a.lastSeen.Epochs)
	var end authority.Cursor
	for _, c := range copies {
		end = max(end, c.Claimed)
		counted := slices.ContainsFunc(a.copies, func(other reconcile.Copy) bool { return c.Shared(other.History) == c.End() })
		switch {
		case c.Damaged:
			a.noteLostOperationsAndEpochs(nil, c.Epochs)
			a.addHold(storeDamaged, string(c.Ref.Kind), a.describeCopy(c)+" is damaged, and may have commits that the server lacks",
				"stop using the damaged store")
		case c.Selected || !counted:
			a.copies = append(a.copies, c)
			a.addDivergenceHold(c)
		}
	}
	if seen := a.lastSeen.Cursor; seen > end && !a.selectorNamesServer() && a.lastSeen.Identity != a.returned.Identity {
		a.addHold(hold.CommitsMissing, end.String(), "this host's store had reached cursor "+seen.String()+
			", and the commits that it has lost cannot be compared with the server's", skipMissingEffect)
	}
	return nil
}

// returnToServer makes the server the authority. It renews the ownership first, so that a server which takes no
// writes, or has a new owner, stops the command before anything changes on this host. The server stays on the list of
// lost servers until the end, by which a repeated run recognizes the switch.
func (a *adoption) returnToServer(ctx context.Context, op cutover.Operation) error {
	selectServer := func(ctx context.Context) error { return a.pointSelectorAtChosenCopy(ctx, op) }
	steps := []func(context.Context) error{a.requireNoNewCommits, a.recordReturnedServer, a.markAdoptionStarted,
		a.fenceLocalStore, a.saveStateFile, a.blockLostOperationIDs}
	if a.serverState.Open {
		steps = append(steps, a.skipLostLeaseEpochs, selectServer)
	} else {
		unfence := func(ctx context.Context) error { return a.withServer(ctx, a.unfenceServer) }
		steps = append(steps, selectServer, unfence, a.skipLostLeaseEpochs, a.takeOwnershipAndAddChecksums)
	}
	switchStores := func(ctx context.Context) error {
		return a.withWriterLocks(ctx, func() error { return runInOrder(ctx, steps...) })
	}
	if err := runInOrder(ctx, a.takeOwnershipAndAddChecksums, switchStores, a.updateManifest, a.forgetReturnedServer); err != nil {
		return err
	}
	return a.flow.Folder.EndAdoption()
}

// recordReturnedServer saves the URL at which the server answers, for agents and for a repeated run.
func (a *adoption) recordReturnedServer(context.Context) error {
	a.host.Postgres = pgurl.Effective(a.serverRef.Server)
	a.returned.URLs = []string{a.host.Postgres}
	if err := records.AddLostServer(a.flow.Folder, a.returned); err != nil {
		return err
	}
	return a.flow.Folder.SaveHost(a.host)
}

// fenceLocalStore fences the selected SQLite database at the commit that was compared. A writer that has it open could
// otherwise commit to it in the quarantine. A journal has no fence, and every write opens it by its path.
func (a *adoption) fenceLocalStore(ctx context.Context) error {
	i := slices.IndexFunc(a.copies, func(c reconcile.Copy) bool {
		return c.Selected && !c.Unfenced && !a.storeTraits(c.Ref.Kind).HasNoFence
	})
	if i < 0 {
		return nil
	}
	ref := a.copies[i].Ref
	ref.Access = driver.AccessWrite
	state, err := a.flow.Stores.Glance(ctx, ref)
	if err != nil || state.Fence != "" {
		return err
	}
	return a.flow.Goal().With(ctx, ref, func(store authority.History) error {
		fencer, able := store.(driver.Fencer)
		if !able {
			return failure.Refuse(failure.KindUnproved, "fence_does_not_hold", "the %s store has no fence", ref.Kind)
		}
		return fencer.EngageFence(ctx, fenceid.Of(a.adoptionID()), authority.Applied{Cursor: a.copies[i].End(), Revision: state.End.Revision})
	})
}

func (a *adoption) saveStateFile(context.Context) (err error) {
	a.savedStateFile, err = reconcile.SaveStateFile(a.flow.Goal(), a.adoptionID())
	return err
}

// planClosingReturnedServer plans to fence and quarantine the Goal in a server that was given up and has come back.
// As in planReturnToServer, the counts of commits appear only in notes.
func (a *adoption) planClosingReturnedServer(ctx context.Context, server reconcile.GivenUpServer) error {
	status, _ := a.flow.Status(ctx) // a fault on this host must not keep the second copy open
	a.useReturnedServer(actionCloseServer, server)
	a.authorityIsLive = status.Health.Live
	a.plan.Source = cutover.PlanSide{Kind: authority.KindPostgreSQL, Identity: server.Identity, Tenant: server.Tenant, Place: a.plan.Source.Place}
	a.plan.Effects = []string{"fence the Goal in the PostgreSQL server that was given up; hosts that still use it there are refused",
		"move its rows to that database's quarantine; nothing is deleted or merged"}
	compared := server.Compare(ctx, a.flow.Goal(), a.observed.Authority())
	a.addNote("Compared", compared.String())
	if compared.OnlyServer > 0 && server.CheckCanContinue(a.snap.Manifest, a.observed.Observation, status.State) == nil {
		a.addNote("Warning", "the Goal continues without the server's work; to continue with the server instead, now or later, run "+
			cmdline.GoalCommand(ctx, a.flow.Place.GoalID(), "adopt --confirm", "--to", server.Ref.Server, "--tenant",
				server.Tenant))
	}
	return ctx.Err()
}

// closeReturnedServer fences the Goal at whatever commit it has reached, reads it again, and quarantines it.
func (a *adoption) closeReturnedServer(ctx context.Context) error {
	if a.serverState.Open {
		if err := a.fenceServerAtHead(ctx, fenceid.Of(a.adoptionID())); err != nil {
			return err
		}
	}
	closed, err := reconcile.ReadServer(ctx, a.flow.Goal(), a.serverRef, a.serverState)
	switch {
	case errors.Is(err, authority.ErrUnavailable):
		return err
	case err != nil: // rows that do not verify can still be quarantined
		a.leftInServer.Err = err
	default:
		a.leftInServer = reconcile.CompareWithAuthority(ctx, a.flow.Goal(), closed, a.observed.Authority())
		a.noteLostOperationsAndEpochs(nil, closed.Epochs)
		a.giveUpServerCopy(closed)
	}
	if err := a.withServer(ctx, a.quarantineServerCopy); !errors.Is(err, authority.ErrMissing) {
		return err
	}
	return nil
}

// skipEpochsOfClosedServer raises the authority's lease epochs above the closed server's. If the authority cannot take
// that commit, seen.json keeps them for the migration or the adoption that follows.
func (a *adoption) skipEpochsOfClosedServer(ctx context.Context) error {
	if len(a.lostEpochs) == 0 {
		return nil
	}
	if g := a.flow.Goal(); a.authorityIsLive && a.flow.InStore(a.observed) {
		liveRef := g.Live(a.observed.Authority(), driver.AccessWrite)
		return storeops.RaiseLeaseEpochs(ctx, g, liveRef, a.req.OperationID, a.lostEpochs)
	}
	if _, err := a.flow.Folder.Seen(); err != nil {
		return nil //nolint:nilerr // a damaged file has its own hold, which replacing it here would hide
	}
	return a.flow.Folder.UpdateSeen(func(seen manifest.Seen) manifest.Seen { return seen.WithEpochs(a.lostEpochs) })
}

func (a *adoption) forgetReturnedServer(context.Context) error {
	return records.RemoveLostServers(a.flow.Folder, func(s records.LostServer) bool {
		return s.Identity == a.returned.Identity && s.Tenant == a.returned.Tenant
	})
}
