package position

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// lostServer returns the store that the Goal depends on: the one that has the newest commits, or the
// one that an unfinished command needs. The second result is true if that store is in a server that
// may be gone for good, and this runtime root owns the Goal there.
func (p Position) lostServer() (StoreState, bool) {
	s := p.selectedStore()
	if oldStore, newStore := p.oldAndNewStore(); p.Incident {
		s = newStore
	} else if p.Selector == SelectorFrozen {
		s = oldStore
	} else if p.cleanUpNeedsServer() {
		s = p.A
	}
	gone := s.cause.Condition.Gone() || s.refusesClient() || s.otherIdentity && s.lastCursor == 0
	owned := p.Record == ManifestGood || p.Record == ManifestNone && p.adoptedServer
	return s, gone && s.inServer && !s.viaService && owned &&
		p.Lead != OwnerOriginal && p.root.ID != "" && p.transfer == ""
}

// refusesClient reports whether the store's server refuses the login or the certificate. A server that names a missing
// privilege has let the role in, and a grant is the only advice for it.
func (s StoreState) refusesClient() bool {
	return s.cause.Condition.RefusesClient() && s.missingPrivilege == ""
}

// cleanUpNeedsServer reports whether the Goal has left its server, and a command has yet to finish there.
func (p Position) cleanUpNeedsServer() bool {
	return p.interrupted != "" && p.A.inServer && p.Selector == SelectsTarget
}

// nextStepsIfServerLost returns the choices that a lost server leaves, or nil if it is not lost: to bring it
// back, or to give it up for a backup or a local copy.
func (p Position) nextStepsIfServerLost() []NextStep {
	var last commandResult
	if p.lastResult != nil {
		last = *p.lastResult
	}
	offered := slices.ContainsFunc(last.holds, func(h manifest.Hold) bool { return h.Code == reason.ServerLost })
	server, lost := p.lostServer()
	restoring := last.request.Command == commandRestore && last.reason != "backup_outdated"
	restoreNeedsHold := restoring && server.refusesClient() && last.reason == "goal_in_server"
	if !offered && (!lost || p.conflict == adoptInterrupted || restoring && !restoreNeedsHold) {
		return nil
	}
	bringBack := newNextStep(commandStatus, server.Kind)
	if p.interrupted != "" {
		bringBack = p.adviseResume()
	} else if last.failed() && p.canRepeat(last) {
		bringBack = p.adviseRetry(last)
		// Once the server is back, no hold gives it up.
		bringBack.Do.Accept = slices.DeleteFunc(slices.Clone(bringBack.Do.Accept), func(a manifest.Accepted) bool { return a.Hold == reason.ServerLost })
	}
	bringBack = bringBack.withPrerequisite(cmp.Or(server.cause.Remedy, "make PostgreSQL reachable, with the database that had the Goal"))
	if server.refusesClient() && !offered && isMigrationCommand(last.request.Command) && last.reason != "store_missing" {
		// A wrong password is far likelier than a lost server, so only status says how to give that up.
		return []NextStep{bringBack, newNextStep(commandStatus, "")}
	}
	giveUp := newNextStep(CommandRollback, "")
	switch {
	case offered, restoreNeedsHold:
		giveUp = NextStep{Do: last.request}.adjustedForHolds(last.holds)
	case p.cleanUpNeedsServer():
		giveUp.Do.Command = CommandAdopt
	case p.rollbackPruned, last.reason == "store_missing":
		giveUp.Do = Request{Command: commandRestore, Backup: "BACKUP"}
	}
	switch {
	case giveUp.Do.Command == commandRestore:
		giveUp.Ends = authority.KindSQLite
	case p.A.inServer:
		giveUp.Ends = p.B.Kind
	default:
		giveUp.Ends = p.A.Kind
	}
	if server.refusesClient() && !offered { // no command raises the hold for such a server unless it is accepted
		giveUp = giveUp.withAcceptedHold(reason.ServerLost, server.tenant)
	}
	steps := []NextStep{bringBack, giveUp.withPrerequisite(reason.ConfirmServerGone)}
	if p.lastResult != nil || giveUp.Do.Command != CommandRollback {
		return steps
	}
	restore := NextStep{
		Do:   Request{Command: commandRestore, Backup: "BACKUP", Accept: giveUp.Do.Accept},
		Ends: authority.KindSQLite,
	}
	return slices.Insert(steps, 1, restore.withPrerequisite("if the server will not return, find the newest backup"))
}

// adviseFollowingOwner returns the step with which a host that shares another host's Goal leaves a server that may be
// gone. It returns nil for any other host.
func (p Position) adviseFollowingOwner() []NextStep {
	s := p.selectedStore()
	shares := s.inServer && !s.viaService && p.Record == ManifestNone && p.root.ID != "" && !p.adoptedServer
	if !shares || !s.cause.Condition.Gone() && !s.refusesClient() {
		return nil
	}
	follow := newNextStep(CommandAdopt, s.Kind)
	follow.Do.To = Target{Kind: s.Kind, Server: "URL", Tenant: s.tenant}
	return []NextStep{follow.withPrerequisite("if the Goal's owner has replaced the server, get the new URL")}
}
