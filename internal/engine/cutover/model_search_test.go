package cutover_test

import (
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// model is a breadth-first search through the states of one migration.
type model struct {
	modelPair

	// The parts of the real program. A test may replace one with a faulty version.
	steps  []cutover.Step
	locate func(states.LoadedManifest, states.Facts) states.Position
	advise func(states.Position) []states.NextStep

	queue       []modelState
	reached     map[modelState]modelEdge
	rowsReached map[string]bool // names of rows in the table of positions

	violations    []string
	reported      map[string]bool // the first line of each violation
	maxViolations int             // the search stops at this number

	recoveryCache map[modelState]int
	selectorCache map[string]fence.SelectorView
}

// modelEdge records how a state was first reached. It is zero for the initial state.
type modelEdge struct {
	from  modelState
	event string
}

func newModel(pair modelPair) *model {
	return &model{
		modelPair:     pair,
		steps:         cutover.Steps(),
		locate:        states.Locate,
		advise:        states.Position.NextSteps,
		reached:       map[modelState]modelEdge{},
		rowsReached:   map[string]bool{},
		reported:      map[string]bool{},
		maxViolations: 40,
		recoveryCache: map[modelState]int{},
		selectorCache: map[string]fence.SelectorView{},
	}
}

// explore visits every state that can be reached from start, once.
func (m *model) explore(start modelState, visit stateVisitor) {
	m.enqueue(modelState{}, "", start)
	for len(m.queue) > 0 && len(m.violations) < m.maxViolations {
		s := m.queue[0]
		m.queue = m.queue[1:]

		visit(s)
		m.enqueueCommands(s)
		m.enqueueWrites(s)
		if !s.faultInjected {
			m.enqueueFaults(s)
		}
	}
}

type stateVisitor func(modelState)

func (m *model) enqueue(from modelState, event string, to modelState) {
	if _, ok := m.reached[to]; !ok {
		m.reached[to] = modelEdge{from: from, event: event}
		m.queue = append(m.queue, to)
	}
}

// modelRequests are tried in every state, whatever status advises.
var modelRequests = []request.Request{
	{Command: request.CommandFreeze},
	{Command: request.CommandImport},
	{Command: request.CommandCompare},
	{Command: request.CommandPromote},
	{Command: request.CommandCutover},
	{Command: request.CommandRollback},
	{Command: request.CommandAbort},
	{Command: request.CommandResume},
	{Command: request.CommandAbort, WithoutRecord: true},
	{Command: request.CommandAbort, Accept: []manifest.Accepted{{Hold: "commits_lost"}}},
	{Command: request.CommandRollback, Accept: []manifest.Accepted{{Hold: "retired_store_written"}}},
	{Command: request.CommandRollback, Accept: []manifest.Accepted{{Hold: "target_rewound"}}},
}

// enqueueCommands adds every state in which a command can end or be killed.
func (m *model) enqueueCommands(s modelState) {
	for _, request := range modelRequests {
		m.execute(s, request, func(after modelState) {
			m.enqueue(s, rig.FormatNextSteps([]states.NextStep{{Do: request}}), after)
		})
	}
}

// enqueueWrites adds an agent's commit to each store that would accept it.
func (m *model) enqueueWrites(s modelState) {
	if s.acknowledged == allModelCommits {
		return
	}
	for _, name := range []string{storeA, storeB} {
		if m.acceptsWrites(s, name) && s.store(name).verifies() {
			after := s
			after.commitTo(name)
			m.enqueue(s, "a write to "+name, after)
		}
	}
}

// enqueueFaults adds each single fault that can happen in a state.
func (m *model) enqueueFaults(s modelState) {
	if s.backup.exists() { // a path with a backup has its restore as the only fault
		m.enqueueManifestRestore(s)
		return
	}
	if s.manifest.exists() && s.manifest.intent == "" {
		after := s
		after.backup = s.manifest
		m.enqueue(s, "a backup of the manifest", after)
	}

	m.enqueueOwnershipFaults(s)
	for _, selector := range m.listStraySelectors(s) {
		m.enqueueFault(s, "the selector is "+selector, func(s *modelState) { s.selector = selector })
	}
	if s.manifest.exists() {
		m.enqueueFault(s, "the manifest is deleted", func(s *modelState) { s.manifestFault = faultDeleted })
		m.enqueueFault(s, "the manifest is damaged", func(s *modelState) { s.manifestFault = faultDamaged })
	}
	for _, name := range []string{storeA, storeB} {
		for _, fault := range m.listStoreFaults(s, name) {
			m.enqueueFault(s, name+" is "+string(fault), func(s *modelState) { s.store(name).fault = fault })
		}
	}

	onlySelectorGuardsA := s.selector == frozenForMigration && s.a.isInstalled() && !s.a.fenced
	if onlySelectorGuardsA && s.acknowledged != allModelCommits && !s.isFrozenAgain() {
		m.enqueueFault(s, "a write to A that ignores the selector", func(s *modelState) { s.commitTo(storeA) })
	}
}

func (m *model) enqueueFault(s modelState, event string, inject func(*modelState)) {
	after := s
	inject(&after)
	if after != s {
		after.faultInjected = true
		m.enqueue(s, event, after)
	}
}

// enqueueManifestRestore restores only the manifest. model_restore_test.go restores whole roots and servers.
func (m *model) enqueueManifestRestore(s modelState) {
	if s.manifest.intent != "" || s.manifest == s.backup {
		return
	}
	m.enqueueFault(s, "the manifest is restored", func(s *modelState) {
		s.manifest = s.backup
		s.backup = modelManifest{}
	})
}

func (m *model) enqueueOwnershipFaults(s modelState) {
	if !m.isServer(storeA) && !m.isServer(storeB) {
		return
	}
	if s.manifest.exists() {
		m.enqueueFault(s, "the root is copied", func(s *modelState) { s.owner = ownedByOriginalRoot })
	}

	live := m.liveStore(s)
	if !m.isServer(live) || s.manifest.intent != "" {
		return
	}
	beforeMigration := live == storeA && !s.manifest.exists()
	afterMigration := live == storeB && s.manifest.settled
	if beforeMigration || afterMigration {
		m.enqueueFault(s, "nobody owns the Goal", func(s *modelState) { s.owner = ownedByNobody })
		m.enqueueFault(s, "another root owns the Goal", func(s *modelState) { s.owner = ownedByAnotherRoot })
	}
}

// listStraySelectors returns what a person could leave in the selector's place, including each earlier selector.
func (m *model) listStraySelectors(s modelState) []string {
	selectors := []string{selectorTorn, storeThird, storeA}
	if m.startsWithSelector() {
		selectors = append(selectors, selectorDeleted)
	}
	if s.manifest.fenced {
		selectors = append(selectors, frozenForMigration)
	}
	if s.manifest.promoted {
		selectors = append(selectors, storeB)
	}
	if s.manifest.rollback {
		selectors = append(selectors, frozenForRollback)
	}
	return selectors
}

func (m *model) listStoreFaults(s modelState, name string) (faults []modelFault) {
	store := s.store(name)
	if store.where != states.WhereNowhere {
		faults = append(faults, faultDeleted, faultDamaged)

		// Only a pinned commit can reveal the next two faults.
		pinned := s.manifest.pinned(name)
		if pinned != 0 {
			faults = append(faults, faultRewound)
		}
		if pinned == store.commits && !s.manifest.rollback {
			faults = append(faults, faultDiverged)
		}
	}
	switch {
	case m.isServer(name):
		faults = append(faults, faultUnreachable)
	case !store.isInstalled():
		faults = append(faults, faultObstructed)
	}
	return faults
}
