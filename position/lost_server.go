package position

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const confirmServerGoneAdvice = "make sure that the server is gone for good, since its newest commits are given up"

// lostServer returns the store that the Goal depends on: the one that has the newest commits, or the
// one that an unfinished command needs. The second result is true if that store is in a server that
// may be gone for good, and this runtime root owns the Goal there.
func (p Position) lostServer() (Spot, bool) {
	s := p.selectedStore()
	if oldStore, newStore := p.oldAndNewStore(); p.Incident {
		s = newStore
	} else if p.Selector == SelectorFrozen {
		s = oldStore
	} else if p.cleanUpNeedsServer() {
		s = p.A
	}
	gone := s.cause.Condition.Gone() || s.otherIdentity && s.lastCursor == 0
	return s, gone && s.inServer && !s.viaService && p.Record == RecordGood && p.Lead != LeadCopy && p.root.ID != "" && p.transfer == ""
}

// cleanUpNeedsServer reports whether the Goal has left its server, and a command has yet to finish there.
func (p Position) cleanUpNeedsServer() bool {
	return p.interrupted != "" && p.A.inServer && p.Selector == SelectsB
}

// nextStepsIfServerLost returns the two choices that a lost server leaves, or nil if it is not lost: to bring it
// back, or to give it up.
func (p Position) nextStepsIfServerLost() []Way {
	var last commandResult
	if p.lastResult != nil {
		last = *p.lastResult
	}
	offered := slices.ContainsFunc(last.holds, func(h manifest.Hold) bool { return h.Code == reason.ServerLost })
	server, lost := p.lostServer()
	if !offered && (!lost || p.conflict == adoptInterrupted || last.request.Command == commandRestore && last.reason != "backup_outdated") {
		return nil
	}
	bringBack := newNextStep(commandStatus, server.Kind)
	if p.interrupted != "" {
		bringBack = p.adviseResume()
	}
	bringBack = bringBack.withPrerequisite(cmp.Or(server.cause.Remedy, "make PostgreSQL reachable, with the database that had the Goal"))
	giveUp := newNextStep(CommandRollback, "")
	switch {
	case offered:
		giveUp = Way{Do: last.request}.adjustedForHolds(last.holds)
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
	return []Way{bringBack, giveUp.withPrerequisite(confirmServerGoneAdvice)}
}
