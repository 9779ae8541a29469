package cutover_test

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// execute simulates a command, with the preconditions of the real one, and reports whether it succeeded.
// It calls visit for every state in which a kill could leave the Goal.
func (m *model) execute(s modelState, req request.Request, visit stateVisitor) (after modelState, ok bool) {
	if req.Command == request.CommandAdopt {
		return m.adopt(s, req)
	}
	if s.owner != ownedByThisRoot {
		return s, false
	}

	switch req.Command {
	case request.CommandFreeze, request.CommandCutover:
		return m.startMigration(s, req.Command, visit)
	case request.CommandImport:
		return m.importCommits(s, visit)
	case request.CommandCompare:
		if s.canStartCommand() && s.manifest.isIn(manifest.PhaseImported, manifest.PhaseVerified) {
			return m.runSteps(s, req.Command, visit)
		}
	case request.CommandPromote:
		storesUnchanged := s.b.fault == faultNone && s.a.commits == s.manifest.pinnedA
		if s.canStartCommand() && s.manifest.isIn(manifest.PhaseVerified) && storesUnchanged {
			return m.runSteps(s, req.Command, visit)
		}
	case request.CommandRollback:
		return m.rollBack(s, req, visit)
	case request.CommandAbort:
		return m.abort(s, req, visit)
	case request.CommandResume:
		return m.resume(s, visit)
	}
	return s, false
}

func isFreezeOrCutover(command string) bool {
	return command == request.CommandFreeze || command == request.CommandCutover
}

func requestAcceptsHold(request request.Request, code string) bool {
	return slices.ContainsFunc(request.Accept, func(accepted manifest.Accepted) bool { return accepted.Hold == code })
}

func (m *model) startMigration(s modelState, command string, visit stateVisitor) (modelState, bool) {
	previousIsClosed := s.hasReadableManifest() && s.manifest.isClosed()
	if previousIsClosed || s.manifestFault == faultDeleted {
		s.manifest = modelManifest{}
		s.manifestFault = faultNone
		s.backup = modelManifest{}
		s.b = modelStore{where: states.WhereNowhere, fault: s.b.fault}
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
		s.b = modelStore{where: states.WhereStaged, commits: s.a.commits, fenced: m.isServer(storeB), fault: s.b.fault}
		s.manifest.phase = manifest.PhasePlanned
		s.manifest.precopied = true
		s.manifest.pinnedB = s.a.commits
		visit(s)
		return s, s.b.fault == faultNone
	case s.manifest.isFrozen() && s.selector == frozenForMigration:
		s.manifest.phase = manifest.PhaseFrozen // an earlier copy or comparison no longer counts
		return m.runSteps(s, request.CommandImport, visit)
	}
	return s, false
}

// rollBack starts a rollback. If either store has changed, the request must accept the matching hold.
func (m *model) rollBack(s modelState, req request.Request, visit stateVisitor) (modelState, bool) {
	if !s.canStartCommand() || !s.manifest.isSettledOnB() || s.selector != storeB {
		return s, false
	}

	if s.a.fault != faultNone || s.a.commits != s.manifest.pinnedA {
		if !requestAcceptsHold(req, "retired_store_written") {
			return s, false
		}
		// The retired store is set aside, and A is rebuilt.
		s.givenUp |= s.a.commits &^ s.b.commits
		s.a.fault = faultNone
		s.a.commits = s.manifest.pinnedA
	}

	if s.b.fault != faultNone {
		if !requestAcceptsHold(req, "target_rewound") {
			return s, false
		}
		surviving := s.manifest.pinnedA
		if s.b.fault == faultRewound {
			surviving |= oldestModelCommit
		}
		s.givenUp |= s.b.commits &^ surviving
		s.b = modelStore{where: states.WhereHome, commits: surviving, fenced: s.b.fenced}
	}
	return m.runSteps(s, request.CommandRollback, visit)
}

// abort undoes a migration or a rollback, or removes what one left behind.
func (m *model) abort(s modelState, req request.Request, visit stateVisitor) (modelState, bool) {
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
		return m.abortWithoutManifest(s, req, visit)
	case live == storeThird:
		s.manifest = modelManifest{phase: manifest.PhaseAborted, fenced: true}
		visit(s)
		return s, true
	case recorded.intent == request.CommandAbort, !recorded.isUnfinished():
		return s, false
	case live == storeB && !recorded.hasRollback(): // B is already published
		return s, false
	case !recorded.fenced && s.selector != frozenForMigration: // there is only a pre-copy to set aside
		s.manifest = modelManifest{phase: manifest.PhaseAborted}
		s.b.where = states.WhereAside
		visit(s)
		return s, true
	case lost != 0 && !requestAcceptsHold(req, "commits_lost"), s.cannotFenceNewStore():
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
	return m.runSteps(s, request.CommandAbort, visit)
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
func (m *model) abortWithoutManifest(s modelState, request request.Request, visit stateVisitor) (modelState, bool) {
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
	case intent == request.CommandAbort && s.commitsLostByAbort() != 0:
		// The store that the abort was to set aside has new commits, so it stays the authority.
		kept := storeB
		if s.manifest.rollback {
			kept = storeA
		}
		s.closeManifestOn(kept)
		s.selectAndUnfence(kept)
	case intent == request.CommandCutover && partlyUndone:
		return m.runSteps(s, request.CommandAbort, visit)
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
		s.b.where = states.WhereHome
		s.selectAndUnfence(storeB)
		if s.a.isInstalled() {
			s.a.where = states.WhereAside
			s.a.commits = s.manifest.pinnedA
		}
		s.manifest = settledModelManifest(s.manifest.pinnedA, s.manifest.pinnedB)
	case s.selector == frozenForMigration && !s.manifest.fenced && s.a.fault == faultNone:
		s.a.where = states.WhereHome
		s.selectAndUnfence(storeA)
	default:
		return s, false
	}
	visit(s)
	return s, true
}

func (m *model) adopt(s modelState, request request.Request) (modelState, bool) {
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
	*s.store(kept) = modelStore{where: states.WhereHome, commits: s.store(kept).commits}
	s.store(dropped).where = states.WhereAside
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
