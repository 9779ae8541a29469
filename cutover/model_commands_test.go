package cutover_test

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// execute simulates a command, with the preconditions of the real one, and reports whether it succeeded.
// It calls visit for every state in which a kill could leave the Goal.
func (m *model) execute(s modelState, request cutover.Request, visit stateVisitor) (after modelState, ok bool) {
	if request.Command == cutover.CommandAdopt {
		return m.adopt(s, request)
	}
	if s.owner != ownedByThisRoot {
		return s, false
	}

	switch request.Command {
	case cutover.CommandFreeze, cutover.CommandCutover:
		return m.startMigration(s, request.Command, visit)
	case cutover.CommandImport:
		return m.importCommits(s, visit)
	case cutover.CommandCompare:
		if s.canStartCommand() && s.manifest.isIn(manifest.PhaseImported, manifest.PhaseVerified) {
			return m.runSteps(s, request.Command, visit)
		}
	case cutover.CommandPromote:
		storesUnchanged := s.b.fault == faultNone && s.a.commits == s.manifest.pinnedA
		if s.canStartCommand() && s.manifest.isIn(manifest.PhaseVerified) && storesUnchanged {
			return m.runSteps(s, request.Command, visit)
		}
	case cutover.CommandRollback:
		return m.rollBack(s, request, visit)
	case cutover.CommandAbort:
		return m.abort(s, request, visit)
	case cutover.CommandResume:
		return m.resume(s, visit)
	}
	return s, false
}

func isFreezeOrCutover(command string) bool {
	return command == cutover.CommandFreeze || command == cutover.CommandCutover
}

func requestAcceptsHold(request cutover.Request, code string) bool {
	return slices.ContainsFunc(request.Accept, func(accepted manifest.Accepted) bool { return accepted.Hold == code })
}

func (m *model) startMigration(s modelState, command string, visit stateVisitor) (modelState, bool) {
	previousIsClosed := s.hasReadableManifest() && s.manifest.isClosed()
	if previousIsClosed || s.manifestFault == faultDeleted {
		s.manifest = modelManifest{}
		s.manifestFault = faultNone
		s.backup = modelManifest{}
		s.b = modelStore{where: position.WhereNowhere, fault: s.b.fault}
	}

	if !s.canStartCommand() || !s.manifest.isBeforeFreeze() {
		return s, false
	}
	if m.liveStore(s) != storeA || s.selector != storeA || s.b.fault == faultObstructed {
		return s, false
	}
	return m.runSteps(s, command, visit)
}

func (m *model) importCommits(s modelState, visit stateVisitor) (modelState, bool) {
	switch {
	case !s.canStartCommand():
		return s, false
	case s.manifest.isBeforeFreeze() && m.acceptsWrites(s, storeA):
		s.b = modelStore{where: position.WhereStaged, commits: s.a.commits, fenced: m.isServer(storeB), fault: s.b.fault}
		s.manifest.phase = manifest.PhasePlanned
		s.manifest.precopied = true
		s.manifest.pinnedB = s.a.commits
		visit(s)
		return s, s.b.fault == faultNone
	case s.manifest.isFrozen() && s.selector == frozenForMigration:
		s.manifest.phase = manifest.PhaseFrozen // an earlier copy or comparison no longer counts
		return m.runSteps(s, cutover.CommandImport, visit)
	}
	return s, false
}

// rollBack starts a rollback. If either store has changed, the request must accept the matching hold.
func (m *model) rollBack(s modelState, request cutover.Request, visit stateVisitor) (modelState, bool) {
	if !s.canStartCommand() || !s.manifest.isSettledOnB() || s.selector != storeB {
		return s, false
	}

	if s.a.fault != faultNone || s.a.commits != s.manifest.pinnedA {
		if !requestAcceptsHold(request, "retired_store_written") {
			return s, false
		}
		// The retired store is set aside, and A is rebuilt.
		s.givenUp |= s.a.commits &^ s.b.commits
		s.a.fault = faultNone
		s.a.commits = s.manifest.pinnedA
	}

	if s.b.fault != faultNone {
		if !requestAcceptsHold(request, "target_rewound") {
			return s, false
		}
		surviving := s.manifest.pinnedA
		if s.b.fault == faultRewound {
			surviving |= oldestModelCommit
		}
		s.givenUp |= s.b.commits &^ surviving
		s.b = modelStore{where: position.WhereHome, commits: surviving, fenced: s.b.fenced}
	}
	return m.runSteps(s, cutover.CommandRollback, visit)
}

// abort undoes a migration or a rollback, or removes what one left behind.
func (m *model) abort(s modelState, request cutover.Request, visit stateVisitor) (modelState, bool) {
	recorded := s.manifest
	readable := s.hasReadableManifest()
	if s.hasUnrecordedRollback() {
		recorded.rollback = true
		s.manifest.rollback = true
		s.manifest.phase = manifest.PhasePromoted
	}
	live := m.liveStore(s)
	lost := s.commitsLostByAbort()
	onlyAIsInstalled := s.a.isInstalledWithoutFault() && !s.b.isInstalled()

	switch {
	case !readable:
		return m.abortWithoutManifest(s, request, visit)
	case live == storeThird:
		s.manifest = modelManifest{phase: manifest.PhaseAborted, fenced: true}
		visit(s)
		return s, true
	case recorded.intent == cutover.CommandAbort, !recorded.isUnfinished():
		return s, false
	case live == storeB && !recorded.hasRollback(): // B is already published
		return s, false
	case !recorded.fenced && s.selector != frozenForMigration: // there is only a pre-copy to set aside
		s.manifest = modelManifest{phase: manifest.PhaseAborted}
		s.b.where = position.WhereAside
		visit(s)
		return s, true
	case lost != 0 && !requestAcceptsHold(request, "commits_lost"), s.cannotFenceNewStore():
		return s, false
	case recorded.rollback && s.selector == storeA && onlyAIsInstalled: // A is already published
		return s, false
	}

	if lost != 0 {
		s.givenUp |= lost
		s.manifest.accepted = s.b.commits
		if recorded.hasRollback() {
			s.manifest.accepted = s.a.commits
		}
	}
	return m.runSteps(s, cutover.CommandAbort, visit)
}

// commitsLostByAbort returns the commits that only the new store has, unless their loss was accepted.
func (s *modelState) commitsLostByAbort() commitSet {
	if s.manifest.hasRollback() {
		return s.a.commits &^ s.b.commits &^ s.givenUp
	}
	return s.b.commits &^ s.a.commits &^ s.givenUp
}

// cannotFenceNewStore reports whether the new store is open to other hosts and unreachable from this one.
func (s *modelState) cannotFenceNewStore() bool {
	store := s.b
	if s.manifest.hasRollback() {
		store = s.a
	}
	return store.fault == faultUnreachable && store.isInstalled() && !store.fenced
}

// abortWithoutManifest lifts a leftover fence. With WithoutRecord, it restores the selector that a freeze saved.
func (m *model) abortWithoutManifest(s modelState, request cutover.Request, visit stateVisitor) (modelState, bool) {
	wasFrozen := s.isFrozen()
	switch s.selector {
	case frozenForMigration:
		s.selector = storeA
	case frozenForRollback:
		s.selector = storeB
	}

	store := s.store(m.authority(s))
	if store == nil || store.fault != faultNone {
		return s, false
	}
	if request.WithoutRecord != wasFrozen || s.manifestFault == faultDamaged && !wasFrozen {
		return s, false
	}

	store.fenced = false
	s.manifest = modelManifest{}
	s.manifestFault = faultNone
	visit(s)
	return s, true
}

func (m *model) resume(s modelState, visit stateVisitor) (modelState, bool) {
	intent := s.manifest.intent
	partlyUndone := s.manifest.isFrozen() && s.selector == storeA && !s.b.isInstalled()

	switch {
	case s.manifestFault != faultNone, intent == "", s.hasUnrecordedRollback():
		return m.repair(s, visit)
	case m.wasOldStoreSelectedByHand(s):
		s.closeManifestOn(m.liveStore(s))
	case intent == cutover.CommandAbort && s.commitsLostByAbort() != 0:
		// The store that the abort was to set aside has new commits, so it stays the authority.
		kept := storeB
		if s.manifest.rollback {
			kept = storeA
		}
		s.closeManifestOn(kept)
		s.selectAndUnfence(kept)
	case intent == cutover.CommandCutover && partlyUndone:
		return m.runSteps(s, cutover.CommandAbort, visit)
	default:
		return m.runSteps(s, intent, visit)
	}
	visit(s)
	return s, true
}

// wasOldStoreSelectedByHand reports whether the store that the interrupted command had fenced is live
// again, and has every commit.
func (m *model) wasOldStoreSelectedByHand(s modelState) bool {
	r := m.newRun(&s, s.manifest.intent)
	wasFenced := r.isUndo || r.hasPinnedLastCommit()
	return wasFenced && m.liveStore(s) == r.fromName && r.to.commits&^r.from.commits == 0
}

// closeManifestOn records that a store is the authority, and that no command is unfinished.
func (s *modelState) closeManifestOn(name string) {
	if name == storeB {
		s.manifest = settledModelManifest(s.a.commits, s.b.commits)
	} else {
		s.manifest = s.manifest.asAborted()
	}
}

// repair is resume without an interrupted command. It makes the manifest, the selector and the fences agree.
func (m *model) repair(s modelState, visit stateVisitor) (modelState, bool) {
	live := m.liveStore(s)
	settledOnB := s.manifest.isSettledOnB()

	switch {
	case !s.hasReadableManifest(), live == storeThird:
		return s, false
	case live == storeA && settledOnB, live == storeB && !settledOnB:
		s.closeManifestOn(live)
	case settledOnB && s.selector != frozenForRollback && s.b.isInstalledWithoutFault():
		s.selectAndUnfence(storeB)
	case s.manifest.isClosed() && s.manifest.fenced && s.a.isInstalledWithoutFault():
		s.selectAndUnfence(storeA)
	case s.selector == frozenForRollback && s.b.fault == faultNone: // the manifest is older than the rollback
		s.b.where = position.WhereHome
		s.selectAndUnfence(storeB)
		if s.a.isInstalled() {
			s.a.where = position.WhereAside
			s.a.commits = s.manifest.pinnedA
		}
		s.manifest = settledModelManifest(s.manifest.pinnedA, s.manifest.pinnedB)
	case s.selector == frozenForMigration && !s.manifest.fenced && s.a.fault == faultNone:
		s.a.where = position.WhereHome
		s.selectAndUnfence(storeA)
	default:
		return s, false
	}
	visit(s)
	return s, true
}

func (m *model) adopt(s modelState, request cutover.Request) (modelState, bool) {
	previousOwner := s.owner
	switch {
	case request.Detach:
		s.owner = ownedByAnotherRoot
		return s, previousOwner != ownedByAnotherRoot
	case previousOwner != ownedByThisRoot:
		s.owner = ownedByThisRoot
		return s, previousOwner == ownedByNobody
	}

	// After a restore, the program's own function chooses between the stores.
	kept, dropped := storeA, storeB
	if chosen, _ := reconcile.Decide([]reconcile.History{s.a.history(), s.b.history()}, 0); chosen == 1 {
		kept, dropped = storeB, storeA
	}
	*s.store(kept) = modelStore{where: position.WhereHome, commits: s.store(kept).commits}
	s.store(dropped).where = position.WhereAside
	s.store(dropped).fenced = true
	s.selector = kept
	s.manifest = modelManifest{}
	return s, true
}

// history returns a digest for each readable commit. Like a real one, it covers all earlier commits too.
func (s modelStore) history() (history reconcile.History) {
	var readable commitSet
	switch {
	case s.verifies():
		readable = s.commits
	case s.fault == faultRewound:
		readable = oldestModelCommit
	}

	var prefix commitSet
	for commit := oldestModelCommit; commit&allModelCommits != 0; commit <<= 1 {
		if readable&commit != 0 {
			prefix |= commit
			history = append(history, authority.Digest{byte(prefix)})
		}
	}
	return history
}
