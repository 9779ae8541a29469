package states

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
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
	return s, gone && p.mayGiveUpServer(s)
}

// mayGiveUpServer reports whether s is in a server, and this runtime root's records make it the Goal's owner there.
func (p Position) mayGiveUpServer(s StoreState) bool {
	owned := p.Record == ManifestGood || (p.Record == ManifestNone && p.adoptedServer)
	return s.inServer && !s.viaService && owned && p.Lead != OwnerOriginal && p.root.ID != "" && p.transfer == ""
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

// nextStepsIfServerLost fits the ways back from a lost server to the last command. It returns nil if no server is lost.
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
	ways := p.waysFromLostServer(server)
	if p.interrupted == "" && last.failed() && p.canRepeat(last) {
		ways[0] = p.adviseRetry(last).withPrerequisite(ways[0].Need)
		// Once the server is back, no hold gives it up.
		ways[0].Do.Accept = slices.DeleteFunc(slices.Clone(ways[0].Do.Accept), func(a manifest.Accepted) bool {
			return a.Hold == reason.ServerLost
		})
	}
	hasNoLocalCopy := last.reason == "store_missing"
	giveUp := &ways[len(ways)-1]
	if offered || restoreNeedsHold {
		accepting := NextStep{Do: last.request}.adjustedForHolds(last.holds)
		if !offered {
			accepting = accepting.withAcceptedHold(reason.ServerLost, server.tenant)
		}
		giveUp.Do = accepting.Do
		giveUp.Need = accepting.withPrerequisite(reason.ConfirmServerGone).Need
	}
	switch {
	case restoring:
		giveUp.Ends = authority.KindSQLite
		return []NextStep{ways[0], giveUp.losing(losesSinceBackup)}
	case offered:
	case hasNoLocalCopy:
		ways[1].Need = reason.ConfirmServerGone
		return ways[:2]
	case server.refusesClient() && isMigrationCommand(last.request.Command):
		// A wrong password is far likelier than a lost server, so only status says how to give that up.
		return []NextStep{ways[0], newNextStep(commandStatus, "")}
	case last.reason == "backup_outdated":
		return []NextStep{ways[0], *giveUp}
	}
	return ways
}

// adviseFollowingOwner returns the step with which a host that shares another host's Goal leaves a server that may be
// gone. It returns nil for any other host.
func (p Position) adviseFollowingOwner() []NextStep {
	s := p.selectedStore()
	shares := s.inServer && !s.viaService && p.Record == ManifestNone && p.root.ID != "" && !p.adoptedServer
	if !shares || !s.cause.Condition.Gone() && !s.refusesClient() {
		return nil
	}
	follow := newNextStep(request.CommandAdopt, s.Kind)
	follow.Do.To = request.Target{Kind: s.Kind, Server: "URL", Tenant: s.tenant}
	return []NextStep{follow.withPrerequisite("if the Goal's owner has replaced the server, get the new URL")}
}
