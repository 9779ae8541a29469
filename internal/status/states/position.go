package states

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Position is the state of a Goal, not an offset in a log: every fact that decides which commands apply. [Locate]
// builds it. A is the source of the migration and B its target. The enumerated fields are printable, and
// have values for facts that were not checked or could not be read.
type Position struct {
	Record   ManifestState
	Lead     Owner
	Leg      Direction
	Reached  Stage
	Walk     Interruption
	Selector Selected
	Writers  WriterFence
	A, B     StoreState
	Fence    OwnFence
	Incident bool // the new store failed verification after it was published, so the Goal is frozen again
	Holds    Held

	// Authority is the result of fence.Observation.Authority, which alone decides which store is
	// the authority. Leads says whether that store is the source or the target.
	Authority fence.Verdict
	Leads     Role
	// Phase is the progress of the migration according to the manifest.
	Phase manifest.Phase

	interrupted    string                // the command that began and did not finish, if any
	newMigration   request.Request       // the suggested arguments for a new migration
	holds          []manifest.Hold       // the holds that Holds summarizes
	unreachable    bool                  // the authority did not answer
	cause          diagnosis.Cause       // why the authority is unreachable
	lossAccepted   bool                  // the interrupted command accepted the hold commits_lost
	freezeRecorded bool                  // the manifest records the freeze, and so the original selector
	rollbackPruned bool                  // prune has given up the rollback
	isExport       bool                  // the manifest is that of an export to the Markdown files
	hasJournal     bool                  // a journal is at its default location
	hadNoSelector  bool                  // the source was the authority without a selector
	missingCommits authority.Cursor      // at least this many commits that this host saw are gone from the authority
	root           manifest.RootIdentity // this runtime root; Name is the owner's if another root owns the Goal
	movedTo        authority.Kind        // the kind of store to which the owner moved the Goal, if PostgreSQL knows
	leftServer     manifest.Left         // the server that this host used until the owner moved the Goal out of it
	lastResult     *commandResult        // the result of the command that just ran; see After

	adoptedServer bool             // see Facts.AdoptedServer
	formerServer  authority.Cursor // see Facts.FormerServer
	archive       string           // see Facts.Archive
	localCopy     string           // see manifest.Known.LocalCopy

	repair      Repair
	transfer    string // see Facts.Transfer
	conflict    conflict
	outdated    Outdated
	joinTarget  request.Target   // the server that adopt can join to resolve the conflict
	seenCursor  authority.Cursor // the newest commit that this host saw in the authority
	seenDamaged bool             // seen.json, which records that commit, is damaged
}

// ManifestState is the condition of the manifest.
type ManifestState string

// The conditions of a manifest.
const (
	ManifestNone       ManifestState = "none"
	ManifestGood       ManifestState = "good"
	ManifestUnreadable ManifestState = "unreadable"
	ManifestMissing    ManifestState = "missing" // a frozen selector names a migration that has no manifest here
	ManifestBehind     ManifestState = "behind"  // the selector or a fence shows more progress than the manifest
)

// Owner says which runtime root owns the Goal. Only the owner's commands can move the Goal.
type Owner string

// The possible owners. OwnerHere is this runtime root. OwnerOriginal means that this root was copied from
// the owner, and OwnerNobody that no root owns the Goal in PostgreSQL yet.
const (
	OwnerUnknown  Owner = "unknown"
	OwnerHere     Owner = "this root"
	OwnerOriginal Owner = "the root that this one is a copy of"
	OwnerAnother  Owner = "another root"
	OwnerNobody   Owner = "nobody yet"
)

// Direction is the direction in which the Goal is being moved, or was last moved.
type Direction string

// The directions. NoDirection means that there is no migration, or that it was aborted.
const (
	NoDirection Direction = "none"
	Forward     Direction = "forward" // a migration, from the source to the target
	Backward    Direction = "back"    // a rollback, from the target to the source
)

// Stage is how far a migration or a rollback has come. Later stages compare greater.
type Stage int

// The stages. The old store is the source and the new store the target; in a rollback they are
// exchanged.
const (
	StageLive      Stage = iota // the old store takes writes
	StagePreCopied              // the old store takes writes, and part of its history is pre-copied
	StageFrozen                 // no store takes writes; the old store's last commit is recorded
	StageCopied                 // the new store has every commit
	StageCompared               // the two stores were compared
	StageInstalled              // the new store is at its default location
	StagePublished              // the selector names the new store
	StageFinished               // both stores were read in full and the manifest is closed
)

// String returns the name of the stage.
func (r Stage) String() string {
	words := [...]string{"live", "loaded ahead", "closed", "loaded", "proved", "exchanged", "opened", "settled"}
	return words[r]
}

// Interruption says whether the last command was interrupted, and what it was doing at the time.
type Interruption string

// NotInterrupted means that no command was interrupted, InterruptedInSteps that one was interrupted while it
// ran its steps, and InterruptedInUndo that one was interrupted while it undid them.
const (
	NotInterrupted     Interruption = "standing"
	InterruptedInSteps Interruption = "died going on"
	InterruptedInUndo  Interruption = "died while being undone"
)

// Selected is the state of LoopX's selector: which store it names, or why it names none.
type Selected string

// The states of a selector. SelectsSource and SelectsTarget name the source and the target. An absent selector
// counts as SelectsSource if the source was the authority without one. SelectorFrozen means that the
// manifest's migration froze the selector. SelectorForeign means that it was frozen by a migration
// whose manifest is not here.
const (
	SelectsSource      Selected = "as A wants it"
	SelectsTarget      Selected = "as B wants it"
	SelectorFrozen     Selected = "frozen by us"
	SelectorForeign    Selected = "frozen by another migration"
	SelectsThird       Selected = "names a third store"
	SelectorGone       Selected = "gone"
	SelectorUnreadable Selected = "unreadable"
)

// WriterFence is the state of LoopX's writer fence, which stops writes to the Markdown files.
type WriterFence string

// The states of the writer fence. WriterFenceOurs means that the migration in the manifest engaged it.
const (
	WriterFenceAbsent     WriterFence = "absent"
	WriterFenceOurs       WriterFence = "ours"
	WriterFenceLoopX      WriterFence = "LoopX's"
	WriterFenceUnreadable WriterFence = "unreadable"
)

// OwnFence is the state of the fence inside the store that is the authority.
type OwnFence string

// The states of a fence inside a store. FenceUnasked means that the store was not queried or did
// not answer. FenceOurs is a fence of loopx-migrate, FenceForeign one of another program.
const (
	FenceUnasked OwnFence = "unasked"
	FenceNone    OwnFence = "none"
	FenceOurs    OwnFence = "ours"
	FenceForeign OwnFence = "foreign"
)

// Held summarizes the holds that block the next command of the migration.
type Held string

// The summaries of a list of holds. HeldUnasked means that the holds were not collected.
const (
	HeldUnasked    Held = "unasked"
	HeldNone       Held = "none"
	HeldAcceptable Held = "acceptable"
	HeldFinal      Held = "final" // at least one hold cannot be accepted
)

// Role identifies a store by its role in the migration: source (A) or target (B).
type Role string

// The roles. RoleNone means that no store is the authority.
const (
	RoleNone   Role = "nobody"
	RoleSource Role = "A"
	RoleTarget Role = "B"
	RoleOther  Role = "another store" // neither source nor target; Position.A then describes this store
)

// StoreState is the state of the source or the target: its kind, its location and its condition.
type StoreState struct {
	Kind  authority.Kind // empty if there is no such store
	Where Where
	How   Condition
	// Damaged is set if the store was read in full, and its rows do not verify or are not the
	// history that the manifest records.
	Damaged bool

	verified         bool               // the store was read in full and matches the manifest
	location         string             // the store's location, as holds name it
	missingPrivilege string             // PostgreSQL's message about a privilege that it denied
	inServer         bool               // the store is in a server, not in the runtime root
	tenant           string             // the Goal's tenant in that server
	hasOwner         bool               // the server names a runtime root as the Goal's owner
	viaService       bool               // the store is reached through the service of another host
	writable         bool               // the store has commits and no fence
	otherIdentity    bool               // actualID differs from expectedID
	expectedID       authority.Identity // the identity in the manifest or the selector
	pinned           bool               // the manifest records a last commit for the store
	lastCursor       authority.Cursor   // the cursor of the newest commit, if the store was queried
	lastDigest       string             // the digest of the newest commit
	diverged         bool               // a commit that this host saw in the store was replaced by another
	actualID         authority.Identity // the identity that the store reported
	missingCommits   authority.Cursor   // see StoreStatus.Missing
	cause            diagnosis.Cause    // why the store is unreachable
	mayBeIndexDamage bool               // its server cannot read a page or a file
}

// Where is the location at which a store's files or rows were found.
type Where string

// The locations of a store. A journal or SQLite file is moved when it is retired or quarantined. A
// store in PostgreSQL stays under the Goal's name when it is retired, so it is then WhereHome and
// fenced.
const (
	WhereUnasked Where = "unasked"
	WhereHome    Where = "home"       // at the default location, where LoopX looks for it
	WhereStaged  Where = "staged"     // where a candidate, or the copy for a rollback, is built
	WhereAside   Where = "aside"      // retired, or in quarantine
	WhereTwo     Where = "two places" // found twice: an unexpected file occupies the default location
	WhereNowhere Where = "nowhere"
	WhereOther   Where = "elsewhere" // at a path that the operator chose; LoopX never looks there
)

// Condition is the condition of a store, compared with the identity and the last commit that the manifest
// records for it.
type Condition string

// The conditions of a store. StoreNotQueried means that it was not queried, StoreMatches that it matches the
// manifest.
const (
	StoreNotQueried  Condition = "unasked"
	StoreMatches     Condition = "as bound"
	StoreLonger      Condition = "longer"        // the store has commits after the recorded one
	StoreShorter     Condition = "shorter"       // some or all of the recorded commits are gone
	StoreDamaged     Condition = "damaged"       // the store exists but cannot be read
	StoreReplaced    Condition = "another store" // the identity or the history is not the recorded one
	StoreUnreachable Condition = "away"          // the store is unreachable
)

// seemsIntact reports whether no problem with the store is known. That includes a store that was
// not queried.
func (s StoreState) seemsIntact() bool {
	return !s.Damaged && (s.How == StoreNotQueried || s.How == StoreMatches || s.How == StoreLonger)
}

// Live reports whether a write that follows LoopX's rules would succeed now: the authority was
// queried, has every recorded commit and is not fenced, and the Goal was not handed over to another
// machine.
func (p Position) Live() bool { return p.confirmedWritable() && p.transfer != "handed_over" }

// confirmedWritable is like Live, but is also true for a writable Goal that was handed over to
// another machine.
func (p Position) confirmedWritable() bool {
	s := p.authorityStore()
	asked := s.How == StoreMatches || s.How == StoreLonger
	return asked && !s.Damaged && p.Fence == FenceNone && !p.hasNoAuthority() && p.missingCommits == 0 && !p.hasConflict() && !p.seenDamaged
}

// authorityStore returns the store that is the authority, or the zero value if there is none.
func (p Position) authorityStore() StoreState {
	switch p.Leads {
	case RoleNone:
		return StoreState{}
	case RoleTarget:
		return p.B
	}
	return p.A
}

// Exit returns the exit status of the status command: failure.KindDone if the Goal is live,
// failure.KindUnreachable if the authority is unreachable or was not queried, and failure.KindUnproved
// otherwise.
func (p Position) Exit() failure.Kind {
	switch {
	case p.Live():
		return failure.KindDone
	case p.unreachable,
		p.Leads != RoleNone && p.authorityStore().How == StoreNotQueried && !p.authorityStore().isMissing():
		return failure.KindUnreachable
	}
	return failure.KindUnproved
}

// State returns one word for the state of the Goal: the phase of the manifest, or the name of a
// problem.
func (p Position) State() string {
	switch {
	case p.transfer == "handed_over":
		return p.transfer
	case p.transfer != "":
		return "unfinished"
	case p.Record == ManifestMissing, p.Record == ManifestUnreadable:
		return "record_" + string(p.Record)
	case p.Walk != NotInterrupted && p.conflict != storeOutdated:
		return "unfinished"
	case p.Record == ManifestBehind, p.hasConflict():
		return "record_outdated"
	case p.inDowntime() && p.Selector != SelectorFrozen:
		return "fence_lost"
	case p.missingCommits != 0:
		return "commits_missing"
	case p.seenDamaged && p.seemsWritable():
		return "record_" + string(ManifestUnreadable)
	case p.Live(), p.inDowntime():
		return string(p.Phase)
	}
	return "blocked"
}

// hasNoAuthority reports whether no store can act as the authority: none is selected, or the
// selected store is fenced by loopx-migrate or is not at its location. The location is checked
// because a server reports its identity even if it no longer has the Goal.
func (p Position) hasNoAuthority() bool {
	return p.Leads == RoleNone || p.Fence == FenceOurs || p.authorityStore().isRemoved()
}

// isRemoved reports whether the store is retired, quarantined or missing.
func (s StoreState) isRemoved() bool { return s.Where == WhereAside || s.Where == WhereNowhere }

// inDowntime reports whether the move stopped at a stage in which no store may take writes.
func (p Position) inDowntime() bool { return p.Reached >= StageFrozen && p.Reached < StagePublished }

// inProgress reports whether a migration or a rollback has begun and is not finished.
func (p Position) inProgress() bool { return p.Leg != NoDirection && p.Reached < StageFinished }
