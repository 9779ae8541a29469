package states

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Findings are what a command has learnt beyond the Goal's state. The zero value adds nothing.
type Findings struct {
	// Origin is the kind of store to go back to, if that is not the source of the current migration.
	Origin authority.Kind
	// Unusable lists the kinds of store in which the installed LoopX could not work on this Goal.
	Unusable []authority.Kind
	// Damaged is set if the authority has turned out to be damaged.
	Damaged bool
	// Defect is the error that has shown the damage, if there was one.
	Defect error
}

// What a way back loses, in words that follow "loses".
const (
	losesNothing        = "nothing"
	losesInMarkdown     = "what Markdown cannot hold"
	losesSinceBackup    = reason.LosesSinceBackup
	losesSinceMigration = "the commits since the migration"
	losesUnverified     = "the commits that no copy has intact"
	losesInDatabase     = "the later commits of every Goal in it"
	losesWithServer     = "the commits that only the server has"
)

// WaysBack lists the commands that undo a move, or that leave a damaged or lost store, each with where it ends and
// what it loses. Those that keep more come first. The list is empty if there is nothing to go back to, or if another
// fault must be repaired first.
func (p Position) WaysBack(found Findings) []NextStep {
	server, isLost := p.lostServer()
	state := p.Row().ID
	switch {
	case p.A.viaService && !p.inProgress(), p.transfer != "":
		return nil
	case isLost && p.conflict != adoptInterrupted:
		return p.waysFromLostServer(server)
	case state == RowStoreDamaged:
		return p.waysFromDamagedStore(p.damagedStore())
	case found.Damaged, p.hasUnreadableTables():
		damaged := p.selectedStore()
		if diagnosis.Of(found.Defect).MayBeIndexDamage() {
			damaged.mayBeIndexDamage = true
		}
		return p.waysFromDamagedStore(damaged)
	case state == RowStoreTruncated:
		return p.waysFromTruncatedStore()
	case p.inProgress():
		return p.waysFromUnfinishedMove()
	case p.isAtRest():
		return p.waysFromFinishedMove(found)
	}
	return nil
}

// waysFromUnfinishedMove returns abort if the table of states allows it, and otherwise what finishes the move,
// followed by rollback.
func (p Position) waysFromUnfinishedMove() []NextStep {
	steps := p.Row().nextSteps(p)
	first := steps[0]
	// resume would finish this undo too, but report it as a failure of the move, and advise moving again.
	wasUndoingItself := p.Row().ID == "abort_interrupted" && p.interrupted != request.CommandAbort && first.Ends == p.A.Kind
	canOnlyFinish := len(steps) == 1 && first.Do.Command == request.CommandResume && first.Ends == p.B.Kind
	switch {
	case wasUndoingItself:
		return []NextStep{p.adviseAbort()}
	case slices.ContainsFunc(steps, NextStep.abortsWithoutLoss):
		return slices.DeleteFunc(steps, func(w NextStep) bool {
			return w.Do.Command != request.CommandAbort && isMigrationCommand(w.Do.Command)
		})
	case canOnlyFinish && p.Leg == Forward:
		return append(steps, p.adviseRollback().afterPreviousStep())
	}
	return steps
}

// waysFromFinishedMove returns the rollback. If that has ended, or leads to a store that LoopX cannot use, it returns
// a cutover: to the Markdown files only if LoopX can use nothing else.
func (p Position) waysFromFinishedMove(found Findings) []NextStep {
	isUsable := func(kind authority.Kind) bool { return !slices.Contains(found.Unusable, kind) }
	var source authority.Kind
	if p.Leg == Forward && p.Leads == RoleTarget {
		source = p.A.Kind
	}
	origin := cmp.Or(found.Origin, source)
	present := p.authorityStore().Kind
	switch {
	case source != "" && origin == source && isUsable(source) && !p.rollbackPruned:
		return p.Row().nextSteps(p)
	case storename.SufficesAsTarget(origin) && origin != present && isUsable(origin):
		return []NextStep{p.adviseMoveTo(origin).losing(losesNothing)}
	case !isUsable(present) && isUsable(authority.KindSQLite):
		return []NextStep{p.adviseMoveTo(authority.KindSQLite).losing(losesNothing)}
	case !isUsable(present) && isUsable(authority.KindLegacy):
		export := p.adviseMoveTo(authority.KindLegacy).losing(losesInMarkdown)
		return []NextStep{export.withPrerequisite(reason.DecideToExport)}
	}
	return nil
}

// waysFromDamagedStore begins with REINDEX if that may repair the store where it is.
func (p Position) waysFromDamagedStore(s StoreState) []NextStep {
	ways := p.waysToReplaceDamagedStore(s)
	if !s.mayBeIndexDamage {
		return ways
	}
	return slices.Insert(ways, 0, newNextStep(commandStatus, s.Kind).withPrerequisite(diagnosis.RebuildIndexes))
}

// waysToReplaceDamagedStore returns adopt first if that saves every commit, and otherwise begins with the backups.
func (p Position) waysToReplaceDamagedStore(s StoreState) []NextStep {
	adopt := newNextStep(request.CommandAdopt, "")
	restore := p.adviseLeavingDamagedServer(s)
	backups := slices.Concat(restore, []NextStep{s.advisePuttingBack("")})
	agentsCanStay := p.repair == RepairAsIs && !p.hasNoAuthority() && !p.inDowntime() && p.interrupted == ""
	wasFrozen := p.inDowntime() && !p.Incident
	switch {
	case p.repair == "", s.How == StoreUnreachable:
		return p.addAdoptIfServerHasCopy(backups...)
	case p.Lead == OwnerAnother, agentsCanStay:
		return backups
	case p.repair == RepairWhole && (s.How != StoreDamaged || wasFrozen): // otherwise it may have had later commits
		return append([]NextStep{adopt.losing(losesNothing)}, restore...)
	case p.repair == RepairAsIs:
		return append(backups, adopt)
	}
	return append(backups, adopt.losing(losesUnverified))
}

// waysFromTruncatedStore returns the steps for an authority that is missing, or lacks commits of its migration.
func (p Position) waysFromTruncatedStore() []NextStep {
	s := p.authorityInManifest()
	backups := []NextStep{s.advisePuttingBack(s.Kind)}
	adopt := newNextStep(request.CommandAdopt, "")
	switch {
	case s.Where == WhereAside:
		backups = []NextStep{newNextStep(request.CommandResume, s.Kind)}
	case p.selectsFormerStore(): // a rollback needs the target's selector
		return append(backups, adopt)
	case p.Leg == Backward && s.isMissing() && p.B.Where == WhereAside:
		// The quarantined target has the commits up to the rollback.
		return append(backups, adopt.withPrerequisite("make sure that no backup is newer than the rollback"))
	case p.Leg != Forward:
		return p.addAdoptIfServerHasCopy(s.addAdoptIfCommitsLost(backups...)...)
	case s.hasOwner:
		backups = append(p.adviseLeavingDamagedServer(s), backups...)
	}
	rollback := p.adviseRollback().withAcceptedHold(hold.TargetRewound, s.lastCursorText())
	switch {
	case p.rollbackPruned:
		return p.addAdoptIfServerHasCopy(backups...)
	case !p.A.inServer && p.A.isUnusable():
		backups = p.addAdoptIfServerHasCopy(backups...)
	case s.inServer && s.Where != WhereAside: // putting it back, the last of those, costs every other Goal too
		return slices.Insert(backups, len(backups)-1, rollback)
	}
	return append(backups, rollback)
}

// waysFromLostServer returns the step that brings a server back, and then those that give it up.
func (p Position) waysFromLostServer(server StoreState) []NextStep {
	bringBack := newNextStep(commandStatus, server.Kind)
	if p.interrupted != "" {
		bringBack = p.adviseResume()
	}
	need := cmp.Or(server.cause.Remedy, "make PostgreSQL reachable, with the database that had the Goal")
	if server.cause.Condition == diagnosis.Login && server.refusesClient() {
		need += ". " + advice.UseAnotherRole
	}
	localKind := p.A.Kind
	switch {
	case p.A.inServer:
		localKind = p.B.Kind
	case p.isExport: // the store that an earlier migration has retired, of any kind
		localKind = ""
	}
	file := p.archive
	if !p.cleanUpNeedsServer() { // otherwise the Goal has left that server
		file = cmp.Or(file, p.localCopy)
	}
	restore := adviseRestore(file)
	useLocalCopy := newNextStep(request.CommandRollback, localKind).losing(losesWithServer)
	if server.refusesClient() { // no command raises the hold for such a server unless it is accepted
		restore.Do.Accept = []manifest.Accepted{{Hold: reason.ServerLost, Record: server.tenant}}
		useLocalCopy.Do.Accept = restore.Do.Accept
	}
	ways := []NextStep{bringBack.withPrerequisite(need)}
	switch {
	case p.cleanUpNeedsServer():
		useLocalCopy.Do.Command = request.CommandAdopt
	case p.rollbackPruned:
		return append(ways, restore.withPrerequisite(reason.ConfirmServerGone))
	case file != "":
		ways = append(ways, restore.withPrerequisite("make sure that the server will not return"))
	default:
		ways = append(ways, restore.withPrerequisite("if the server will not return, find the newest backup"))
	}
	return append(ways, useLocalCopy.withPrerequisite(reason.ConfirmServerGone))
}

// isAtRest reports whether the Goal takes writes, and its state asks for no command.
func (p Position) isAtRest() bool {
	return p.isWritableAndIdle() && (p.Row().Idle || p.Row().ID == RowNotMigrated)
}

// hasUnreadableTables reports whether the Goal's server answers, and is too damaged to show even the newest commit.
func (p Position) hasUnreadableTables() bool {
	return p.unreachable && p.cause.Condition == diagnosis.Corrupt
}

// adviseLeavingDamagedServer returns restore if s is in a server that this runtime root may give up. That command
// verifies the Goal there, and prints the hold to accept.
func (p Position) adviseLeavingDamagedServer(s StoreState) []NextStep {
	if !p.mayGiveUpServer(s) || p.Lead == OwnerAnother {
		return nil
	}
	need := "find the newest backup that export wrote"
	if p.localCopy != "" {
		need = "make sure that no backup is newer than the local copy"
	}
	// Damage to an earlier commit stops no write, but no backup or copy gets the later ones.
	return []NextStep{adviseRestore(p.localCopy).withPrerequisite("stop the agents, and " + need)}
}

// advisePuttingBack returns the step that checks a store once the operator has put its files or rows back.
func (s StoreState) advisePuttingBack(ends authority.Kind) NextStep {
	need := s.recoveryAdvice()
	switch {
	case s.How == StoreUnreachable && s.cause.Condition != diagnosis.Corrupt:
	case s.inServer:
		need = diagnosis.RecoverDatabase + ", which loses " + losesInDatabase
	default:
		need += ", or run restore FILE with a file that export wrote"
	}
	return newNextStep(commandStatus, ends).withPrerequisite(need)
}

func (p Position) adviseRollback() NextStep {
	rollback := newNextStep(request.CommandRollback, p.A.Kind)
	if !storename.KeepsHistory(p.A.Kind) {
		return rollback.losing(losesInMarkdown)
	}
	return rollback.losing(losesNothing)
}

// adviseRestore returns the restore of a file, which is empty if this host knows of none.
func adviseRestore(file string) NextStep {
	restore := newNextStep(commandRestore, authority.KindSQLite)
	restore.Do.Backup = cmp.Or(file, reason.AnyBackup)
	return restore.losing(losesSinceBackup)
}

// adviseMoveTo returns a cutover, with the answers that a move out of Markdown files needs.
func (p Position) adviseMoveTo(kind authority.Kind) NextStep {
	move := newNextStep(request.CommandCutover, kind)
	move.Do.To = request.Target{Kind: kind}
	if storename.KeepsHistory(p.authorityStore().Kind) {
		return move
	}
	move.Do.HandoffMode = p.newMigration.HandoffMode
	return move.withWritersStopped()
}

// lossesByHold says what a step loses if it accepts a hold.
var lossesByHold = map[string]string{
	hold.TargetRewound:  losesSinceMigration,
	hold.CommitsLost:    "the new store's commits",
	hold.RetiredWritten: "any work that only the old store has",
}

func (w NextStep) losing(what string) NextStep {
	w.Loses = what
	return w
}
