package position

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/diagnosis"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Position is where a Goal stands: all that decides what can be done next, as one value that
// [Locate] makes. A is the store that a migration begins with, B the one it goes to. Every
// fact is a word that can be printed; what was not looked at, or could not be read, is a
// word too.
type Position struct {
	Record   Recorded
	Lead     Lead
	Leg      Leg
	Reached  Reached
	Walk     Walk
	Selector Selected
	Writers  LegacyGate
	A, B     Spot
	Fence    OwnFence
	Incident bool // a store was opened, found wrong, and the Goal is frozen again
	Holds    Held

	// Authority is what fence.Observation.Authority said, and nobody else decides it. Leads is
	// which of the two stores that is.
	Authority fence.Verdict
	Leads     End
	// Phase is the record's own word for how far it came.
	Phase manifest.Phase

	interrupted    string           // the command of the step that did not finish
	newMigration   Request          // what a migration that began now would ask for
	holds          []manifest.Hold  // the ones behind Holds
	unreachable    bool             // the authority did not answer
	cause          diagnosis.Cause  // it did not
	lossAccepted   bool             // the step that died may lose commits
	freezeRecorded bool             // the record knows what stood at the selector's place
	rollbackPruned bool             // prune has given up the rollback
	hadNoSelector  bool             // A was the authority without a selector
	missingCommits authority.Cursor // how many commits at least the authority lacks that were seen there
	root           manifest.Place   // who leads, where this root does not
	movedTo        authority.Kind   // where that one took the Goal, as far as its server knows
	leftServer     manifest.Left    // the server that this host worked in until the Goal was taken out of it
	lastResult     *commandResult   // what a command was told here; see After

	repair      Repair
	transfer    string // see Sight.Transfer
	conflict    conflict
	joinTarget  Target           // the server of a conflict
	seenCursor  authority.Cursor // the newest commit that this host saw
	seenDamaged bool             // seen.json is damaged
}

// Recorded is what became of the record of the migration.
type Recorded string

// The states of a record.
const (
	RecordNone       Recorded = "none"
	RecordGood       Recorded = "good"
	RecordUnreadable Recorded = "unreadable"
	RecordMissing    Recorded = "missing" // a frozen selector names a migration that has none
	RecordBehind     Recorded = "behind"  // selector or fence is further than it says
)

// Lead is which runtime root leads the migration: the one whose commands can move the Goal.
type Lead string

// Who leads.
const (
	LeadUnknown Lead = "unknown"
	LeadHere    Lead = "this root"
	LeadCopy    Lead = "the root that this one is a copy of"
	LeadAnother Lead = "another root"
	LeadNobody  Lead = "nobody yet"
)

// Leg is which way the line between the two stores is walked.
type Leg string

// The ways to walk.
const (
	LegNone    Leg = "none"
	LegForward Leg = "forward" // from A to B
	LegBack    Leg = "back"    // from B to A
)

// Reached is how far the line was walked. What comes later is greater.
type Reached int

// The places on the line. "New" and "old" are the ends of the leg.
const (
	ReachedLive      Reached = iota // the old store is live
	ReachedAhead                    // the same, and the new one has taken a part
	ReachedClosed                   // nobody may write; the old store's end is bound
	ReachedLoaded                   // the new store has taken all
	ReachedProved                   // both were compared
	ReachedExchanged                // the new store stands at its place
	ReachedOpened                   // the selector names the new store
	ReachedSettled                  // both were read in full and the record is closed
)

// String is the place in plain English.
func (r Reached) String() string {
	words := [...]string{"live", "loaded ahead", "closed", "loaded", "proved", "exchanged", "opened", "settled"}
	return words[r]
}

// Walk is whether a run died on the line.
type Walk string

// What the last run left.
const (
	WalkStanding Walk = "standing"
	WalkOnward   Walk = "died going on"
	WalkTurning  Walk = "died while being undone"
)

// Selected is whom LoopX's selector serves.
type Selected string

// The states of a selector. An absent one is as A wants it where it was absent before.
const (
	SelectsA           Selected = "as A wants it"
	SelectsB           Selected = "as B wants it"
	SelectorFrozen     Selected = "frozen by us"
	SelectorForeign    Selected = "frozen by another migration"
	SelectsThird       Selected = "names a third store"
	SelectorGone       Selected = "gone"
	SelectorUnreadable Selected = "unreadable"
)

// LegacyGate is LoopX's fence before the writers of the legacy files.
type LegacyGate string

// The states of that fence.
const (
	GateAbsent     LegacyGate = "absent"
	GateOurs       LegacyGate = "ours"
	GateLoopX      LegacyGate = "LoopX's"
	GateUnreadable LegacyGate = "unreadable"
)

// OwnFence is the fence inside the store that should take writes.
type OwnFence string

// The states of a fence inside a store.
const (
	FenceUnasked OwnFence = "unasked"
	FenceNone    OwnFence = "none"
	FenceOurs    OwnFence = "ours"
	FenceForeign OwnFence = "foreign"
)

// Held is what stands against the next stop of the line.
type Held string

// What holds come to.
const (
	HeldUnasked    Held = "unasked"
	HeldNone       Held = "none"
	HeldAcceptable Held = "acceptable"
	HeldFinal      Held = "final" // one of them nobody may accept
)

// End is a store as an end of the line.
type End string

// The ends.
const (
	EndNone  End = "nobody"
	EndA     End = "A"
	EndB     End = "B"
	EndOther End = "another store" // which Position.A then is
)

// Spot is one of the two stores: what it is, where it was found, and how.
type Spot struct {
	Kind  authority.Kind // empty where there is no such store
	Where Where
	How   How
	// Damaged is set where all its rows were read, and do not verify or are not the recorded ones.
	Damaged bool

	verified         bool               // all its rows were read, and are as recorded
	location         string             // where it is, as a hold names it
	missingPrivilege string             // a right that its server refused
	inServer         bool               // it is in a server
	viaService       bool               // it is another host's service
	writable         bool               // no fence is inside it, and it has rows
	otherIdentity    bool               // it has another identity than the one that was bound
	expectedID       authority.Identity // as it was bound
	pinned           bool               // the record says where it has to end
	lastCursor       authority.Cursor   // where it ends, if it was asked
	lastDigest       string             // digest of its newest commit
	diverged         bool               // it has another commit than this host saw there
	actualID         authority.Identity // as it answered
	missingCommits   authority.Cursor   // see Glance.Missing
	cause            diagnosis.Cause    // it is away
}

// Where is where the files or rows of a store were found.
type Where string

// The places of a store. A file store is retired or set aside by being moved. One in a server
// stays under the Goal's own name when it is retired, and is then at home and fenced.
const (
	WhereUnasked Where = "unasked"
	WhereHome    Where = "home"       // at LoopX's place
	WhereStaged  Where = "staged"     // where a candidate, or a copy for the way back, is built
	WhereAside   Where = "aside"      // retired, or in quarantine
	WhereTwo     Where = "two places" // something stands at LoopX's place that should not, too
	WhereNowhere Where = "nowhere"
	WhereOther   Where = "elsewhere" // where an operator wanted it; LoopX never looks there
)

// How is how a store stands, held against what was bound of it.
type How string

// The states of a store.
const (
	HowUnasked How = "unasked"
	HowBound   How = "as bound"
	HowLonger  How = "longer"        // commits came since
	HowShorter How = "shorter"       // commits are gone, or all of them
	HowDamaged How = "damaged"       // it is there and cannot be read as a store
	HowAnother How = "another store" // another identity, or other commits
	HowAway    How = "away"          // it cannot be reached
)

// seemsIntact reports whether nothing is known against a store.
func (s Spot) seemsIntact() bool {
	return !s.Damaged && (s.How == HowUnasked || s.How == HowBound || s.How == HowLonger)
}

// Live reports whether a write that follows LoopX's rules would succeed now: the authority was
// asked, holds what was bound of it and has no fence.
func (p Position) Live() bool { return p.confirmedWritable() && p.transfer != "handed_over" }

// confirmedWritable is Live, also for a Goal that should not be.
func (p Position) confirmedWritable() bool {
	s := p.authorityStore()
	asked := s.How == HowBound || s.How == HowLonger
	return asked && !s.Damaged && p.Fence == FenceNone && !p.hasNoAuthority() && p.missingCommits == 0 && !p.hasConflict() && !p.seenDamaged
}

// authorityStore is the authority, and the zero value while nobody is.
func (p Position) authorityStore() Spot {
	switch p.Leads {
	case EndNone:
		return Spot{}
	case EndB:
		return p.B
	}
	return p.A
}

// Exit is how status ends: hold.KindDone while the Goal is live, hold.KindUnreachable while the authority
// does not answer, hold.KindUnproved while nobody may write.
func (p Position) Exit() hold.Kind {
	switch {
	case p.Live():
		return hold.KindDone
	case p.unreachable, p.Leads != EndNone && p.authorityStore().How == HowUnasked && !p.authorityStore().isMissing():
		return hold.KindUnreachable
	}
	return hold.KindUnproved
}

// State is one word for where the Goal stands: the phase of the record, or what is the matter.
func (p Position) State() string {
	switch {
	case p.transfer == "handed_over":
		return p.transfer
	case p.transfer != "":
		return "unfinished"
	case p.Record == RecordMissing, p.Record == RecordUnreadable:
		return "record_" + string(p.Record)
	case p.Walk != WalkStanding:
		return "unfinished"
	case p.Record == RecordBehind, p.hasConflict():
		return "record_outdated"
	case p.inDowntime() && p.Selector != SelectorFrozen:
		return "fence_lost"
	case p.missingCommits != 0:
		return "commits_missing"
	case p.seenDamaged && p.seemsWritable():
		return "record_" + string(RecordUnreadable)
	case p.Live(), p.inDowntime():
		return string(p.Phase)
	}
	return "blocked"
}

// hasNoAuthority reports whether no store can be the authority: none is named, or the one that is named
// has been fenced by this tool, or is not there. A server says who it is also without the Goal.
func (p Position) hasNoAuthority() bool {
	return p.Leads == EndNone || p.Fence == FenceOurs || p.authorityStore().isRemoved()
}

// isRemoved reports whether a store is out of its place, or nowhere.
func (s Spot) isRemoved() bool { return s.Where == WhereAside || s.Where == WhereNowhere }

// inDowntime reports whether the line was left at a place where nobody may write.
func (p Position) inDowntime() bool { return p.Reached >= ReachedClosed && p.Reached < ReachedOpened }

// inProgress reports whether a migration, or the way back of one, was begun and is not over.
func (p Position) inProgress() bool { return p.Leg != LegNone && p.Reached < ReachedSettled }
