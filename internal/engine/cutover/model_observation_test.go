package cutover_test

import (
	"errors"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// This file translates a state of the model into the inputs of states.Locate.

const (
	modelMigrationID = "mig-1"
	modelFenceID     = "loopx-migrate:mig-1"
	modelRootID      = "this root"
)

func (p modelPair) identity(name string) authority.Identity {
	lastDigit := name
	if name == storeThird {
		lastDigit = "C"
	}
	return authority.Identity(string(p.kind(name)) + ":0000000000000000000000000000000" + lastDigit)
}

func (p modelPair) tenant(name string) string {
	if p.isServer(name) {
		return rig.Tenant
	}
	return ""
}

func (c commitSet) revisionIn(name string) authority.Revision {
	return authority.Revision(name + strconv.Itoa(int(c)))
}

func (p modelPair) binding(name string, commits commitSet) manifest.Binding {
	return manifest.Binding{
		Kind:     p.kind(name),
		Identity: p.identity(name),
		Tenant:   p.tenant(name),
		Cursor:   commits.cursor(),
		Revision: commits.revisionIn(name),
	}
}

// selectorOf returns the selector that selects a store.
func (m *model) selectorOf(name string) fence.SelectorView {
	if view, ok := m.selectorCache[name]; ok {
		return view
	}
	selection := fence.Selection{
		Provider:      m.kind(name),
		GoalID:        rig.Goal,
		StoreIdentity: m.identity(name),
		TenantID:      m.tenant(name),
	}
	text, err := fence.SelectionText(selection)
	if err != nil {
		panic(err)
	}
	m.selectorCache[name] = fence.SelectorView{State: fence.SelectorSelection, Selection: &selection, Text: text}
	return m.selectorCache[name]
}

// savedSelector returns the selector that a freeze of that store saves for an undo.
func (m *model) savedSelector(name string) manifest.Selector {
	if name == storeA && !m.startsWithSelector() {
		return manifest.Selector{}
	}
	return manifest.Selector{Present: true, Text: string(m.selectorOf(name).Text)}
}

// diagnose returns what status would find.
func (m *model) diagnose(s modelState) states.Position {
	record := m.observeManifest(s)
	return m.locate(record, m.observeGoal(s, record))
}

func (m *model) observeManifest(s modelState) states.LoadedManifest {
	if s.manifestFault == faultDamaged {
		return states.LoadedManifest{Err: errors.New("it was edited")}
	}
	if !s.hasReadableManifest() {
		return states.LoadedManifest{}
	}

	from := s.manifest
	to := &manifest.Manifest{
		MigrationID: modelMigrationID,
		GoalID:      rig.Goal,
		Phase:       from.phase,
		Source:      m.binding(storeA, from.pinnedA),
		Target:      m.binding(storeB, from.pinnedB),
	}
	if from.fenced {
		to.Selector = m.savedSelector(storeA)
		to.Fence = &manifest.Fence{ID: modelFenceID}
		if m.a == authority.KindLegacy {
			to.Fence.Import = &manifest.Import{OperationID: "op-1"}
		}
	}
	if from.precopied {
		to.Copied = &manifest.Copied{}
	}
	if from.intent != "" {
		to.Intent = &manifest.Intent{Command: from.intent, OperationID: "op-2"}
	}
	if from.accepted != 0 {
		to.Accepted = []manifest.Accepted{
			{Hold: "commits_lost", OperationID: "op-2", Record: from.accepted.cursor().String()},
		}
	}
	if from.promoted {
		to.Promotion = &manifest.Promotion{FullReread: from.settled}
	}
	if from.rollback {
		to.Rollback = &manifest.Rollback{}
		if from.pinnedByRollback != 0 {
			to.Rollback.RolledBackFrom = m.binding(storeB, from.pinnedByRollback)
		}
		if from.restored {
			to.Rollback.RestoredAt = to.Rollback.FrozenAt.Add(1)
		}
	}
	return states.LoadedManifest{Manifest: to}
}

func (m *model) observeGoal(s modelState, record states.LoadedManifest) states.Facts {
	files := m.observeRoot(s)
	a, b := record.Stores(files)
	seen := states.Facts{
		Observation: files,
		Known:       manifest.Known{Root: manifest.RootIdentity{ID: modelRootID}, Copied: s.owner == ownedByOriginalRoot},
		A:           m.observeBoundStore(s, a),
		B:           m.observeBoundStore(s, b),
		Begin:       request.Request{To: request.Target{Kind: m.b}},
	}
	if s.b.fault == faultObstructed && !s.manifest.exists() {
		seen.Holds = []manifest.Hold{{Code: "target_in_the_way", Record: storeB, Remedy: "move away the file at B"}}
	}
	return seen
}

// observeRoot returns what fence.Observe would find in the runtime root.
func (m *model) observeRoot(s modelState) fence.Observation {
	observed := fence.Observation{WriterFence: m.observeWriterFence(s), Selector: m.observeSelector(s)}
	for _, name := range []string{storeA, storeB} {
		glance := m.observeStore(s, name)
		if glance.Where == states.WhereHome || glance.Where == states.WhereTwo {
			observed.Journal = observed.Journal || m.kind(name) == authority.KindFile
			observed.Database = observed.Database || m.kind(name) == authority.KindSQLite
		}
		if s.selector == name && observed.Selector.State == fence.SelectorSelection {
			observed.Selected = glance.Identity
			observed.SelectedErr = glance.Err
		}
	}
	if s.selector == storeThird {
		observed.Selected = m.identity(storeThird)
		observed.Database = true
	}
	return observed
}

func (m *model) observeWriterFence(s modelState) fence.WriterFence {
	switch {
	case m.a != authority.KindLegacy:
		return fence.WriterFence{State: fence.WriterFenceEngaged, ID: "loopx"}
	case s.a.fenced:
		return fence.WriterFence{State: fence.WriterFenceEngaged, ID: "cold-import:op-1"}
	default:
		return fence.WriterFence{State: fence.WriterFenceAbsent}
	}
}

func (m *model) observeSelector(s modelState) fence.SelectorView {
	switch {
	case s.isFrozen():
		frozen := fence.Frozen{MigrationID: modelMigrationID, FenceID: modelFenceID, Original: m.savedSelector(storeA)}
		if s.selector == frozenForRollback {
			frozen.FenceID += ":rollback"
			frozen.Original = m.savedSelector(storeB)
		}
		return fence.SelectorView{State: fence.SelectorFrozen, Frozen: &frozen}
	case s.selector == selectorTorn:
		return fence.SelectorView{State: fence.SelectorUnreadable, Problem: "it is torn"}
	case s.selector == selectorDeleted, s.selector == storeA && !m.startsWithSelector():
		return fence.SelectorView{State: fence.SelectorAbsent}
	default:
		return m.selectorOf(s.selector)
	}
}

// observeBoundStore observes whichever store a binding names.
func (m *model) observeBoundStore(s modelState, binding manifest.Binding) states.StoreStatus {
	// Markdown, and a journal without a selector, are known only by their kind.
	anonymous := binding.Identity == ""
	for _, name := range []string{storeA, storeB} {
		if binding.Identity == m.identity(name) || anonymous && binding.Kind == m.kind(name) {
			return m.observeStore(s, name)
		}
	}
	if anonymous {
		return states.StoreStatus{}
	}
	return states.StoreStatus{Where: states.WhereHome, Asked: true, Identity: binding.Identity}
}

// observeStore returns what reading the newest commit of A or B would find.
func (m *model) observeStore(s modelState, name string) states.StoreStatus {
	store := s.store(name)
	glance := states.StoreStatus{
		Where:    store.where,
		Name:     name,
		Asked:    true,
		Identity: m.identity(name),
		End:      authority.Applied{Cursor: store.commits.cursor(), Revision: store.commits.revisionIn(name)},
	}
	switch store.fault {
	case faultDeleted:
		return states.StoreStatus{Where: states.WhereNowhere}
	case faultDamaged:
		glance.Err = &authority.Error{Class: authority.ClassFailed, Reason: authority.ReasonProtocolViolation}
	case faultUnreachable:
		glance.Err = authority.ErrUnavailable
	case faultRewound:
		glance.End = authority.Applied{Cursor: 1, Revision: oldestModelCommit.revisionIn(name)}
	case faultDiverged:
		glance.End.Revision = "of a copy"
	case faultObstructed:
		glance.Where = states.WhereTwo
	}
	if store.where == states.WhereNowhere {
		return states.StoreStatus{Where: glance.Where, Err: glance.Err}
	}

	if store.fenced && m.kind(name) != authority.KindLegacy {
		glance.Fence = modelFenceID
	}
	switch s.owner {
	case ownedByThisRoot, ownedByOriginalRoot: // a copy has the id of its original
		glance.Lead = modelRootID
	case ownedByAnotherRoot:
		glance.Lead = "another"
	}
	return glance
}
