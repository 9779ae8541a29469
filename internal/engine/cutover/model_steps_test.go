package cutover_test

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// runSteps runs the first pending step of a command until none is left, and calls visit after each.
func (m *model) runSteps(s modelState, command string, visit stateVisitor) (after modelState, ok bool) {
	for range 3 * len(m.steps) { // a planted mistake may cause an endless loop
		r := m.newRun(&s, command)
		if s.isFrozenAgain() && !r.isUndo {
			return s, false
		}
		step, finished := r.findPendingStep()
		if finished {
			s.manifest.intent = ""
			visit(s)
			return s, true
		}

		before := s
		if step == "" || !r.runStep(step) {
			return before, false
		}
		visit(s)
		if step == cutover.StepVerifyAndFinish && s.manifest.intent == "" {
			return s, true
		}
	}
	return s, false
}

// modelRun applies the steps of one command to a state. An undo runs the same steps with the stores swapped.
type modelRun struct {
	*modelState
	model   *model
	command string

	isUndo     bool
	isRollback bool // also during the undo of a rollback

	// The steps pass the authority from one store to the other.
	from, to         *modelStore
	fromName, toName string
}

func (m *model) newRun(s *modelState, command string) modelRun {
	r := modelRun{
		modelState: s,
		model:      m,
		command:    command,
		isUndo:     command == request.CommandAbort,
		isRollback: s.manifest.rollback || command == request.CommandRollback,
		fromName:   storeA,
		toName:     storeB,
	}
	if r.isRollback != r.isUndo {
		r.fromName, r.toName = r.toName, r.fromName
	}
	r.from = s.store(r.fromName)
	r.to = s.store(r.toName)
	return r
}

// findPendingStep returns the command's first step that is not done. It returns neither a step nor true
// if the command's last step is missing from the table.
func (r modelRun) findPendingStep() (name string, finished bool) {
	last := cutover.StepVerifyAndFinish
	for _, end := range rig.CommandEnds {
		if end.Command == r.command {
			last = end.After
		}
	}

	for _, step := range r.model.steps {
		// An undo neither copies nor compares, because it returns to a store that has every commit.
		skipped := r.isUndo && (step.Name == cutover.StepCopyRemainder || step.Name == cutover.StepCompareStores)
		if !skipped && !r.isDone(step.Name) {
			return step.Name, false
		}
		if step.Name == last {
			return "", true
		}
	}
	return "", false
}

// isDone decides from the state alone, as a resumed command must.
func (r modelRun) isDone(step string) bool {
	switch step {
	case cutover.StepRecordStart:
		lacksFence := isFreezeOrCutover(r.command) && !r.manifest.fenced
		lacksRollback := r.command == request.CommandRollback && !r.manifest.rollback
		return r.manifest.intent == r.command && !lacksFence && !lacksRollback
	case cutover.StepFreezeSelector:
		return r.isPublished() || r.isFrozen()
	case cutover.StepFenceOldStore:
		nothingToFence := r.isUndo && (!r.from.isInstalled() || r.from.fault == faultDeleted)
		return r.isPublished() || r.isOldStoreFenced() || nothingToFence
	case cutover.StepRecordLastCommit:
		if r.isUndo {
			return r.isPublished() || r.from.commits&^r.to.commits&^r.givenUp == 0
		}
		return r.isPublished() || r.hasPinnedLastCommit()
	case cutover.StepCopyRemainder:
		rebuilt := r.isRollback && r.manifest.rebuilt
		return r.isPublished() || r.hasReached(manifest.PhaseImported, manifest.PhaseExported) || rebuilt
	case cutover.StepCompareStores:
		return r.isPublished() || r.hasReached(manifest.PhaseVerified, manifest.PhaseExported)
	case cutover.StepInstallNewStore:
		return r.to.isInstalledWithoutFault()
	case cutover.StepRetireOldStore:
		movedAway := !r.from.isInstalled() && r.from.where != states.WhereStaged
		return movedAway || r.isOldStoreRetiredInPlace()
	case cutover.StepPublishSelector:
		return r.selector == r.toName
	case cutover.StepUnfenceNewStore:
		return !r.to.fenced
	}
	return r.manifest.intent == ""
}

// runStep reports whether the step succeeded. If not, the caller must discard the state.
func (r modelRun) runStep(step string) bool {
	switch step {
	case cutover.StepRecordStart:
		r.recordStart()
	case cutover.StepFreezeSelector:
		return r.freezeSelector()
	case cutover.StepFenceOldStore:
		r.from.fenced = true
		return r.from.fault != faultDeleted && r.from.fault != faultUnreachable
	case cutover.StepRecordLastCommit:
		return r.recordLastCommit()
	case cutover.StepCopyRemainder:
		return r.copyRemainder()
	case cutover.StepCompareStores:
		return r.compareStores()
	case cutover.StepInstallNewStore:
		return r.installNewStore()
	case cutover.StepRetireOldStore:
		return r.retireOldStore()
	case cutover.StepPublishSelector:
		return r.publishSelector()
	case cutover.StepUnfenceNewStore:
		r.to.fenced = false
		return r.to.fault != faultUnreachable
	case cutover.StepVerifyAndFinish:
		return r.verifyAndFinish()
	}
	return true
}

func (r modelRun) recordStart() {
	if !r.manifest.exists() {
		r.manifest.phase = manifest.PhasePlanned
	}
	r.manifest.intent = r.command
	r.manifest.rollback = r.isRollback
	// A manifest that is older than the freeze gets the original selector from the frozen one.
	if isFreezeOrCutover(r.command) || r.selector == frozenForMigration {
		r.manifest.fenced = true
	}
}

func (r modelRun) freezeSelector() bool {
	previous := r.selector
	wasBlocked := r.liveStore() == storeNone
	wasPublished := r.manifest.restored || r.manifest.promoted && !r.isRollback
	r.selector = r.frozenSelector()

	switch {
	case r.isUndo:
		return previous != storeThird
	case wasPublished: // a frozen selector would now mean that the final verification failed
		r.selector = r.toName
		return wasBlocked || r.liveStore() == r.toName
	case r.hasPinnedLastCommit(): // the frozen selector was lost, so commits may have arrived
		return wasBlocked && r.isOldStoreAsPinned()
	}
	return previous == r.fromName
}

func (r modelRun) recordLastCommit() bool {
	switch {
	case r.isUndo:
		return false // commits arrived whose loss was not accepted
	case r.isRollback:
		r.manifest.pinnedByRollback = r.from.commits
		r.manifest.phase = manifest.PhaseTargetFenced
	default:
		r.manifest.pinnedA = r.from.commits
		r.manifest.phase = manifest.PhaseFrozen
	}
	return r.from.verifies()
}

func (r modelRun) copyRemainder() bool {
	if !r.from.verifies() || !r.isOldStoreAsPinned() || r.to.fault == faultUnreachable {
		return false
	}

	r.to.commits = r.from.commits
	if !r.to.verifies() {
		r.to.fault = faultNone // a bad candidate is set aside and rebuilt
	}
	if !r.staysInPlace(r.toName) {
		r.to.where = states.WhereStaged
	}
	if r.isRollback {
		r.manifest.rebuilt = true
	} else {
		r.to.fenced = r.model.isServer(storeB)
		r.manifest.phase = manifest.PhaseImported
		r.manifest.pinnedB = r.from.commits
	}
	return true
}

func (r modelRun) compareStores() bool {
	r.manifest.phase = manifest.PhaseVerified
	if r.isRollback {
		r.manifest.phase = manifest.PhaseExported
	}
	return r.to.verifies() && r.from.commits&^r.to.commits == 0
}

func (r modelRun) installNewStore() bool {
	if r.to.fault != faultNone || r.to.where == states.WhereNowhere {
		return false
	}
	r.to.where = states.WhereHome
	return true
}

func (r modelRun) retireOldStore() bool {
	if r.staysInPlace(r.fromName) {
		r.from.fenced = true
	} else {
		r.from.where = states.WhereAside
	}
	return r.from.fault != faultUnreachable
}

func (r modelRun) publishSelector() bool {
	freezeHeld := r.isFrozen() && r.isOldStoreAsPinned()
	alreadyLive := r.liveStore() == r.toName
	r.selector = r.toName
	return r.isUndo || alreadyLive || freezeHeld
}

// verifyAndFinish runs twice outside an undo, so that a kill can fall between recording the publication
// and verifying the new store.
func (r modelRun) verifyAndFinish() bool {
	switch {
	case r.isUndo && r.isRollback:
		if r.model.isServer(storeA) { // a server keeps the commits that the rollback appended
			r.manifest.pinnedA = r.a.commits
		}
		r.a.commits = r.manifest.pinnedA
		r.manifest = settledModelManifest(r.manifest.pinnedA, r.manifest.pinnedB)
	case r.isUndo:
		r.manifest = r.manifest.asAborted()

	case r.isRollback && !r.manifest.restored:
		r.manifest.restored = true
	case !r.isRollback && !r.manifest.promoted:
		r.manifest.promoted = true
		r.manifest.phase = manifest.PhasePromoted

	case r.to.fault == faultUnreachable:
		return false
	case !r.to.verifies():
		r.selector = r.frozenSelector()
		r.to.fenced = r.model.hasFence(r.toName)

	case r.isRollback:
		r.manifest.phase = manifest.PhaseRolledBack
		r.manifest.intent = ""
	default:
		r.manifest.settled = true
		r.manifest.intent = ""
	}
	return true
}

func (r modelRun) liveStore() string { return r.model.liveStore(*r.modelState) }

func (r modelRun) frozenSelector() string {
	if r.isRollback {
		return frozenForRollback
	}
	return frozenForMigration
}

// hasReached reports whether the manifest is in or past the phase given for this run's direction.
func (r modelRun) hasReached(inMigration, inRollback manifest.Phase) bool {
	if r.isRollback {
		order := []manifest.Phase{manifest.PhaseTargetFenced, manifest.PhaseExported, manifest.PhaseRolledBack}
		return slices.Index(order, r.manifest.phase) >= slices.Index(order, inRollback)
	}
	order := []manifest.Phase{
		manifest.PhaseFrozen, manifest.PhaseImported, manifest.PhaseVerified, manifest.PhasePromoted,
	}
	return slices.Index(order, r.manifest.phase) >= slices.Index(order, inMigration)
}

func (r modelRun) hasPinnedLastCommit() bool {
	return r.hasReached(manifest.PhaseFrozen, manifest.PhaseTargetFenced)
}

func (r modelRun) isOldStoreAsPinned() bool {
	if r.isRollback {
		return r.from.commits == r.manifest.pinnedByRollback
	}
	return r.from.commits == r.manifest.pinnedA
}

func (r modelRun) isOldStoreFenced() bool { return r.from.fenced || !r.model.hasFence(r.fromName) }

// staysInPlace reports whether a store is retired by its fence alone, without being moved.
func (r modelRun) staysInPlace(name string) bool {
	return name == storeA && (r.model.isServer(storeA) || r.model.a == authority.KindLegacy)
}

func (r modelRun) isOldStoreRetiredInPlace() bool {
	leftByUndo := r.isUndo && r.from.fault == faultUnreachable
	return r.from.fenced && (r.staysInPlace(r.fromName) || leftByUndo)
}

func (r modelRun) isPublished() bool {
	if !r.to.isInstalled() {
		return false
	}
	if r.liveStore() == r.toName { // a journal can be live without a selector
		return true
	}
	return r.selector == r.toName && (!r.from.isInstalled() || r.isOldStoreRetiredInPlace())
}
