package cutover_test

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// modelPair describes the source (A) and the target (B) of a modelled migration.
type modelPair struct{ a, b authority.Kind }

var (
	pairJournalToSQLite  = modelPair{a: authority.KindFile, b: authority.KindSQLite}
	pairSQLiteToJournal  = modelPair{a: authority.KindSQLite, b: authority.KindFile}
	pairMarkdownToSQLite = modelPair{a: authority.KindLegacy, b: authority.KindSQLite}
	pairJournalToServer  = modelPair{a: authority.KindFile, b: authority.KindPostgreSQL}
	pairServerToSQLite   = modelPair{a: authority.KindPostgreSQL, b: authority.KindSQLite}

	allModelPairs = []modelPair{
		pairJournalToSQLite, pairSQLiteToJournal, pairMarkdownToSQLite, pairJournalToServer, pairServerToSQLite,
	}
)

// The names of the stores. A selector that selects a store has that store's name as its value.
const (
	storeA     = "A"
	storeB     = "B"
	storeThird = "third" // a SQLite database that is no part of the migration
	storeNone  = ""
)

// The other values of the selector.
const (
	frozenForMigration = "frozen"
	frozenForRollback  = "frozen for a rollback"
	selectorDeleted    = "deleted"
	selectorTorn       = "torn"
)

func (p modelPair) String() string { return fmt.Sprintf("%s to %s", p.a, p.b) }

func (p modelPair) kind(name string) authority.Kind {
	switch name {
	case storeA:
		return p.a
	case storeB:
		return p.b
	case storeThird:
		return authority.KindSQLite
	}
	return ""
}

func (p modelPair) isServer(name string) bool { return p.kind(name) == authority.KindPostgreSQL }

// hasFence reports whether a store has a fence of its own. That of Markdown is LoopX's writer fence.
func (p modelPair) hasFence(name string) bool { return p.kind(name) != authority.KindFile }

// startsWithSelector reports whether A needs a selector. Otherwise the value storeA means that there is none.
func (p modelPair) startsWithSelector() bool {
	return p.a == authority.KindSQLite || p.isServer(storeA)
}

// commitSet has one bit for each commit. A Goal starts with two, and agents add two more.
type commitSet uint8

const (
	oldestModelCommit   commitSet = 0b0001
	initialModelCommits commitSet = 0b0011
	allModelCommits     commitSet = 0b1111
)

// next returns the oldest commit that is not in the set.
func (c commitSet) next() commitSet { return (c + 1) &^ c & allModelCommits }

func (c commitSet) cursor() authority.Cursor { return authority.Cursor(bits.OnesCount8(uint8(c))) }

// modelFault is what has happened to a store or to the manifest.
type modelFault string

const (
	faultNone        modelFault = ""
	faultDeleted     modelFault = "deleted"
	faultDamaged     modelFault = "damaged"
	faultRewound     modelFault = "rewound"    // restored from an older backup
	faultDiverged    modelFault = "diverged"   // replaced by a copy with the same identity and other commits
	faultObstructed  modelFault = "obstructed" // another file is at the store's default location
	faultUnreachable modelFault = "unreachable"
)

type modelStore struct {
	where   states.Where
	commits commitSet
	fenced  bool
	fault   modelFault
}

// isInstalled reports whether the commands have left the store at its default location.
func (s modelStore) isInstalled() bool { return s.where == states.WhereHome }

func (s modelStore) isInstalledWithoutFault() bool { return s.isInstalled() && s.fault == faultNone }

func (s modelStore) isReadable() bool {
	return s.fault != faultDeleted && s.fault != faultDamaged && s.fault != faultUnreachable
}

// verifies reports whether the store can be read and has the right content.
func (s modelStore) verifies() bool { return s.fault == faultNone || s.fault == faultObstructed }

// modelManifest has those parts of the manifest that a decision depends on. The zero value is no manifest.
type modelManifest struct {
	phase    manifest.Phase
	intent   string
	fenced   bool      // the fence and the original selector are recorded
	promoted bool      // B was published
	settled  bool      // B was verified after its publication
	rollback bool      // a rollback is recorded
	restored bool      // that rollback has published A
	accepted commitSet // what a store held when the loss of its commits was accepted

	pinnedA, pinnedB commitSet
	pinnedByRollback commitSet // what B held when a rollback froze it

	precopied bool // B was imported while A was live
	rebuilt   bool // a rollback has copied B's commits to A
}

func settledModelManifest(pinnedA, pinnedB commitSet) modelManifest {
	return modelManifest{
		phase:    manifest.PhasePromoted,
		fenced:   true,
		promoted: true,
		settled:  true,
		pinnedA:  pinnedA,
		pinnedB:  pinnedB,
	}
}

func (m modelManifest) asAborted() modelManifest {
	return modelManifest{phase: manifest.PhaseAborted, fenced: m.fenced, pinnedA: m.pinnedA, pinnedB: m.pinnedB}
}

func (m modelManifest) exists() bool { return m.phase != "" }

func (m modelManifest) isIn(phases ...manifest.Phase) bool { return slices.Contains(phases, m.phase) }

func (m modelManifest) isBeforeFreeze() bool { return !m.exists() || m.isIn(manifest.PhasePlanned) }

func (m modelManifest) isFrozen() bool {
	return m.isIn(manifest.PhaseFrozen, manifest.PhaseImported, manifest.PhaseVerified)
}

func (m modelManifest) isSettledOnB() bool { return m.isIn(manifest.PhasePromoted) && m.settled }

func (m modelManifest) isClosed() bool {
	return m.isIn(manifest.PhaseAborted, manifest.PhaseRolledBack)
}

func (m modelManifest) hasRollback() bool { return m.rollback || m.intent == request.CommandRollback }

func (m modelManifest) isUnfinished() bool {
	migrating := m.exists() && !m.isClosed() && !m.settled
	rollingBack := m.rollback && !m.isIn(manifest.PhaseRolledBack)
	return migrating || rollingBack || m.intent != ""
}

func (m modelManifest) pinned(name string) commitSet {
	if name == storeA {
		return m.pinnedA
	}
	return m.pinnedB
}

// The owners of a Goal on a server.
const (
	ownedByThisRoot     = ""
	ownedByOriginalRoot = "copy" // this root is a copy of the owner
	ownedByAnotherRoot  = "another"
	ownedByNobody       = "nobody"
)

// modelState is the whole state of a Goal. It is comparable, and is passed by value.
type modelState struct {
	manifest      modelManifest
	manifestFault modelFault
	backup        modelManifest // an older copy of the manifest, if one was made
	selector      string
	a, b          modelStore
	acknowledged  commitSet
	givenUp       commitSet // commits whose loss the operator accepted
	faultInjected bool      // each path of the search has at most one fault
	owner         string
}

func initialModelState() modelState {
	return modelState{
		selector:     storeA,
		a:            modelStore{where: states.WhereHome, commits: initialModelCommits},
		b:            modelStore{where: states.WhereNowhere},
		acknowledged: initialModelCommits,
	}
}

// store returns A or B, and nil for any other name.
func (s *modelState) store(name string) *modelStore {
	switch name {
	case storeA:
		return &s.a
	case storeB:
		return &s.b
	}
	return nil
}

// commitTo makes a store acknowledge the next commit.
func (s *modelState) commitTo(name string) {
	commit := s.acknowledged.next()
	s.store(name).commits |= commit
	s.acknowledged |= commit
}

func (s *modelState) selectAndUnfence(name string) {
	s.selector = name
	s.store(name).fenced = false
}

func (s *modelState) isFrozen() bool {
	return s.selector == frozenForMigration || s.selector == frozenForRollback
}

// isFrozenAgain reports whether the Goal was frozen after the publication, as when the final verification fails.
func (s *modelState) isFrozenAgain() bool {
	switch s.selector {
	case frozenForMigration:
		return s.manifest.promoted && !s.manifest.settled
	case frozenForRollback:
		return s.manifest.restored && !s.manifest.isIn(manifest.PhaseRolledBack)
	}
	return false
}

func (s *modelState) hasReadableManifest() bool {
	return s.manifestFault == faultNone && s.manifest.exists()
}

// hasUnrecordedRollback reports whether the manifest is older than the rollback that froze the Goal.
func (s *modelState) hasUnrecordedRollback() bool {
	return s.selector == frozenForRollback && !s.manifest.rollback
}

// canStartCommand reports whether the manifest is intact and records no interrupted command.
func (s *modelState) canStartCommand() bool {
	return s.manifestFault == faultNone && s.manifest.intent == ""
}

// authority returns the store that LoopX on this host would use. It states LoopX's rules independently
// of package fence.
func (p modelPair) authority(s modelState) string {
	switch {
	case s.isFrozen(), s.selector == selectorTorn:
		return storeNone
	case p.a == authority.KindLegacy && !s.a.fenced:
		return storeA
	case s.selector == storeThird:
		return storeThird
	case s.selector == storeB, s.selector == storeA && p.startsWithSelector():
		if selected := s.store(s.selector); selected.isInstalled() && selected.isReadable() {
			return s.selector
		}
		return storeNone
	}

	// Without a selector, a database blocks the Goal. Otherwise a journal is the authority.
	journal := storeNone
	for _, name := range []string{storeA, storeB} {
		store := s.store(name)
		fileExists := store.isInstalled() && store.fault != faultDeleted || store.fault == faultObstructed
		switch {
		case fileExists && p.kind(name) == authority.KindSQLite:
			return storeNone
		case fileExists && p.kind(name) == authority.KindFile:
			journal = name
		}
	}
	return journal
}

// acceptsWrites reports whether A or B would acknowledge a commit from any host.
func (p modelPair) acceptsWrites(s modelState, name string) bool {
	store := s.store(name)
	if store.fenced || !store.isReadable() {
		return false
	}
	if p.isServer(name) {
		return store.isInstalled() // other hosts do not read this host's selector
	}
	return p.authority(s) == name
}

func (p modelPair) hasTwoWritableStores(s modelState) bool {
	return p.acceptsWrites(s, storeA) && p.acceptsWrites(s, storeB)
}

// liveStore returns the store that accepts this host's writes, provided that it has the right content.
func (p modelPair) liveStore(s modelState) string {
	name := p.authority(s)
	if name == storeNone || name == storeThird {
		return name
	}
	if p.acceptsWrites(s, name) && s.store(name).verifies() {
		return name
	}
	return storeNone
}
