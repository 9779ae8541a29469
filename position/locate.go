package position

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Record is the record of a migration as it was loaded. Both fields are nil for a Goal that was
// never migrated, and one of them is always nil.
type Record struct {
	Manifest *manifest.Manifest
	Err      error // why there is none that can be trusted
}

// Sight is what was gathered of a Goal for Locate. Whoever gathers it asks Record.Stores which
// two stores to look at. Everything but the observation may be left out and is then unasked: a
// command asks for what it needs, and status for what is cheap.
type Sight struct {
	fence.Observation
	manifest.Known
	A, B Glance
	// Server is the Goal in PostgreSQL where neither store is there and a server is known all the same.
	Server Glance
	Join   Target // names that server
	// Begin is what a migration that began now would ask for: To is a target that suits the live
	// store, WritersStopped is set where nobody but the operator can stop its writers.
	Begin Request
	// Holds stand against the next stop of the line. None is an answer only with HoldsAsked.
	Holds      []manifest.Hold
	HoldsAsked bool
	// Transfer is the state of an open restore or hand-over, and empty for none.
	Transfer string
	Repair   Repair
}

// Glance is a short look at one store, and no audit. On the way back the copy that is to be the
// store again counts, and not the retired one beside it, as soon as the record says exported.
// Legacy files have no head: their end is the bound one while they say what was kept of them,
// and one cursor more when they do not.
type Glance struct {
	Where Where
	Name  string // its place as a hold names it, relative to the runtime root
	Asked bool   // a store that is nowhere is not asked
	// Err is why it did not answer: authority.ErrUnavailable is "away", authority.ErrMissing a
	// store without a row, and anything else is damage.
	Err        error
	Identity   authority.Identity
	End        authority.Applied
	Fence      string           // id of the fence inside it, empty for none
	Lacks      string           // a right that its server refused, as it has to be granted
	Mark       string           // digest of its newest commit, where it keeps one
	Other      bool             // it has another commit than this host saw there
	Lead       string           // id of the runtime root that leads the Goal in a server, empty for none
	LeadName   string           // the same for people
	Went       authority.Kind   // where that root took a Goal that is fenced there, empty for unknown
	Ahead      bool             // the server's last step for this runtime root is not the manifest's
	Missing    authority.Cursor // how many commits it lacks at least, of those that this host saw there
	Rewound    bool             // Ahead, and the server is the older of the two
	Superseded bool             // this runtime root took ownership from the one that Lead names
	// One of these is set where all its rows were read after all.
	Verified, Damaged bool
}

// Locate says where a Goal stands. It is pure and never fails.
func Locate(record Record, seen Sight) Position {
	a, b := record.Stores(seen.Observation)
	m := record.Manifest
	p := Position{
		Record: RecordGood, Lead: LeadHere, Leg: LegNone, Walk: WalkStanding, Phase: manifest.PhaseNone,
		Authority: seen.Authority(), Leads: identifyAuthority(m, seen.Observation), A: newSpot(a, seen.A), B: newSpot(b, seen.B),
		Selector: record.classifySelector(seen.Observation), Writers: record.classifyWriterFence(seen.WriterFence), Fence: FenceUnasked,
		Holds: classifyHolds(seen), holds: seen.Holds, newMigration: seen.Begin, repair: seen.Repair,
	}
	switch p.Leads {
	case EndA, EndOther:
		p.Fence = seen.A.classifyFence()
	case EndB:
		p.Fence = seen.B.classifyFence()
	}
	p.unreachable = errors.Is(seen.SelectedErr, authority.ErrUnavailable) && !p.selectedStore().Damaged || p.authorityStore().How == HowAway
	p.cause = cmp.Or(diagnosis.Of(seen.SelectedErr), p.authorityStore().cause)
	if m != nil {
		p.Phase, p.freezeRecorded, p.hadNoSelector, p.rollbackPruned = m.Phase, m.Fence != nil, !m.Selector.Present, m.Final()
		p.setProgress(m)
		if p.Selector == SelectorFrozen && isUnrecordedRollback(m, seen.Selector) {
			p.Leg, p.Reached = LegBack, ReachedLive
		}
		p.lossAccepted = p.hasAcceptedLoss(m, hold.CommitsLost)
		p.Incident = p.Selector == SelectorFrozen && publishedButUnverified(m)
	}
	switch {
	case record.Err != nil:
		p.Record, p.Lead = RecordUnreadable, LeadUnknown
	case p.Selector == SelectorForeign:
		p.Record, p.Lead = RecordMissing, LeadUnknown
	case m == nil:
		p.Record, p.Lead = RecordNone, LeadUnknown
	case p.manifestOutdated(m, seen.Selector):
		p.Record = RecordBehind
	}
	p.correctProgress()
	p.conflict, p.joinTarget = p.findConflict(seen), seen.Join
	p.Lead, p.root = p.classifyOwner(seen), seen.Root
	if p.Lead == LeadAnother {
		p.root.Name, p.movedTo = cmp.Or(seen.B.LeadName, seen.A.LeadName), cmp.Or(seen.B.Went, seen.A.Went)
	}
	p.leftServer, p.missingCommits = seen.Left, p.countMissingCommits(seen.Seen)
	p.seenCursor, p.seenDamaged = seen.Seen.Cursor, seen.SeenDamaged
	p.transfer = seen.Transfer
	return p
}

// Stores are the two stores to look at, as they were bound: those of the record, while one of
// them is the authority or nobody is. Where another store is, that one is a. Without a record a
// is the authority, or the store that would be it if a frozen selector were lifted.
func (r Record) Stores(o fence.Observation) (a, b manifest.Binding) {
	v, m, from := o.Authority(), r.Manifest, authority.Kind("")
	if r.classifySelector(o) == SelectorForeign {
		from = o.Selector.Frozen.From
		o.Selector = selectorBeforeFreeze(o.Selector)
		if s := o.Selector.Selection; s != nil {
			o.Selected, o.SelectedErr = s.StoreIdentity, nil // it is there or not; who it is, a glance says
		}
		v, m = o.Authority(), nil
	}
	if m != nil && identifyAuthority(m, o) != EndOther {
		return expectedStores(m)
	}
	a = manifest.Binding{Kind: v.Kind, Identity: v.Identity}
	if s := o.Selector.Selection; s != nil && (v.Blocked || v.Identity != "") {
		a = manifest.Binding{Kind: s.Provider, Identity: s.StoreIdentity, Tenant: s.TenantID}
	}
	if a.Kind == "" {
		a.Kind = from // it is looked for, and may be elsewhere
	}
	return a, manifest.Binding{}
}

// selectorBeforeFreeze is the selector that a frozen one took the place of.
func selectorBeforeFreeze(frozen fence.SelectorView) fence.SelectorView {
	original := frozen.Original()
	if !original.Present {
		return fence.SelectorView{State: fence.SelectorAbsent}
	}
	var s fence.Selection
	if err := json.Unmarshal([]byte(original.Text), &s); err != nil {
		return fence.SelectorView{State: fence.SelectorUnreadable, Problem: err.Error()}
	}
	return fence.SelectorView{State: fence.SelectorSelection, Selection: &s, Text: []byte(original.Text)}
}

// expectedStores is what both stores have to hold at least, as far as the record has come. A source
// that takes the rest on the way back has revisions of its own for it.
func expectedStores(m *manifest.Manifest) (a, b manifest.Binding) {
	a, b = m.Source, m.Target
	if m.Rollback == nil || m.Rollback.RolledBackFrom.Cursor == 0 {
		return a, b
	}
	b = m.Rollback.RolledBackFrom
	if m.Phase == manifest.PhaseExported || m.Phase == manifest.PhaseRolledBack {
		a.Cursor, a.Revision = b.Cursor, ""
	}
	return a, b
}

// identifyAuthority says which store of a record the authority is. Two stores of a record are never of one
// kind, so that the kind tells them apart where no selector names an identity.
func identifyAuthority(m *manifest.Manifest, o fence.Observation) End {
	v := o.Authority()
	is := func(b manifest.Binding) bool {
		return b.Kind == v.Kind && (v.Identity == "" || b.Identity == "" || selectsStore(o.Selector.Selection, b))
	}
	switch {
	case v.Blocked:
		return EndNone
	case m == nil || is(m.Source):
		return EndA
	case is(m.Target):
		return EndB
	}
	return EndOther
}

func selectsStore(s *fence.Selection, b manifest.Binding) bool {
	return s != nil && s.Provider == b.Kind && s.StoreIdentity == b.Identity && s.TenantID == b.Tenant
}

// classifySelector says whom the selector serves.
func (r Record) classifySelector(o fence.Observation) Selected {
	m, view := r.Manifest, o.Selector
	switch {
	case view.State == fence.SelectorUnreadable:
		return SelectorUnreadable
	case view.State == fence.SelectorFrozen && m != nil && m.MigrationID == view.Frozen.MigrationID:
		return SelectorFrozen
	case view.State == fence.SelectorFrozen:
		return SelectorForeign
	case m != nil && selectsStore(view.Selection, m.Target):
		return SelectsB
	case m == nil || m.Fence == nil: // nobody has touched it
		if view.State == fence.SelectorAbsent && o.Authority().Blocked {
			return SelectorGone
		}
	case view.State == fence.SelectorAbsent && m.Selector.Present:
		return SelectorGone
	case view.State == fence.SelectorSelection && string(view.Text) != m.Selector.Text:
		if !selectsStore(view.Selection, m.Source) {
			return SelectsThird
		}
	}
	return SelectsA
}

// classifyWriterFence says whose the legacy writer fence is.
func (r Record) classifyWriterFence(f fence.WriterFence) LegacyGate {
	switch f.State {
	case fence.WriterFenceAbsent:
		return GateAbsent
	case fence.WriterFenceUnreadable:
		return GateUnreadable
	}
	if m := r.Manifest; m != nil && m.Fence != nil && m.Fence.Import != nil {
		if f.ID == (fence.ColdImport{OperationID: m.Fence.Import.OperationID}).FenceID() {
			return GateOurs
		}
	}
	return GateLoopX
}

func classifyHolds(seen Sight) Held {
	final := func(h manifest.Hold) bool { return !h.Acceptable }
	switch {
	case slices.ContainsFunc(seen.Holds, final):
		return HeldFinal
	case len(seen.Holds) > 0:
		return HeldAcceptable
	case seen.HoldsAsked:
		return HeldNone
	}
	return HeldUnasked
}

func newSpot(b manifest.Binding, g Glance) Spot {
	s := Spot{Kind: b.Kind, Where: g.Where, How: g.compareWithManifest(b), Damaged: g.Damaged, verified: g.Verified,
		location: g.Name, missingPrivilege: g.Lacks, inServer: b.Tenant != "", viaService: b.Tenant == storename.ServiceTenant,
		otherIdentity: g.Asked && g.Err == nil && b.Identity != "" && g.Identity != b.Identity, writable: g.classifyFence() == FenceNone && g.End.Cursor > 0, expectedID: b.Identity, pinned: b.Cursor != 0, lastCursor: g.End.Cursor,
		lastDigest: g.Mark, diverged: g.Other, actualID: g.Identity, missingCommits: g.Missing}
	if s.How == HowAway {
		s.cause = diagnosis.Of(g.Err)
	}
	if s.Where == "" {
		s.Where = WhereUnasked
	}
	return s
}

// compareWithManifest holds a store against what was bound of it.
func (g Glance) compareWithManifest(expected manifest.Binding) How {
	switch {
	case errors.Is(g.Err, authority.ErrUnavailable) && !g.Damaged:
		return HowAway
	case errors.Is(g.Err, authority.ErrMissing):
		return HowShorter
	case g.Err != nil:
		return HowDamaged
	case !g.Asked:
		return HowUnasked
	case g.Other, expected.Identity != "" && g.Identity != expected.Identity:
		return HowAnother
	case g.End.Cursor < expected.Cursor:
		return HowShorter
	case expected.Cursor == 0: // nothing was bound yet
		return HowBound
	case g.End.Cursor > expected.Cursor:
		return HowLonger
	case expected.Revision != "" && g.End.Revision != expected.Revision:
		return HowAnother
	}
	return HowBound
}

// classifyFence says whose the fence inside a store is. Every fence of this tool begins with its name.
func (g Glance) classifyFence() OwnFence {
	switch {
	case !g.Asked || g.Err != nil:
		return FenceUnasked
	case g.Fence == "":
		return FenceNone
	case strings.HasPrefix(g.Fence, "loopx-migrate:"):
		return FenceOurs
	}
	return FenceForeign
}

// setProgress takes from the record which way the line is walked, how far, and what died on it.
func (p *Position) setProgress(m *manifest.Manifest) {
	stages := map[manifest.Phase]Reached{
		manifest.PhaseFrozen: ReachedClosed, manifest.PhaseImported: ReachedLoaded,
		manifest.PhaseVerified: ReachedProved, manifest.PhasePromoted: ReachedOpened,
		manifest.PhaseTargetFenced: ReachedClosed, manifest.PhaseExported: ReachedProved,
		manifest.PhaseRolledBack: ReachedSettled,
	}
	p.Leg, p.Reached = LegForward, stages[m.Phase]
	if m.Phase == manifest.PhasePlanned && m.Copied != nil {
		p.Reached = ReachedAhead
	}
	if i := m.Intent; i != nil {
		p.interrupted, p.Walk = i.Command, WalkOnward

		if i.Command == CommandAbort {
			p.Walk = WalkTurning
		}
	}
	verified := m.Promotion != nil && m.Promotion.FullReread
	switch {
	case m.Phase == manifest.PhaseAborted:
		p.Leg = LegNone
	case p.interrupted == CommandRollback && p.hasAcceptedLoss(m, hold.TargetRewound): // that undoes the promotion, and exports nothing
		p.Reached, p.Walk = ReachedOpened, WalkTurning
	case m.Phase == manifest.PhasePromoted && verified && p.interrupted == "":
		p.Reached = ReachedSettled
	case m.Phase == manifest.PhasePromoted && verified: // all that can begin on a settled record is the way back
		p.Leg, p.Reached = LegBack, ReachedLive
	case m.Rollback != nil:
		p.Leg = LegBack
	}
}

// hasAcceptedLoss reports whether the step that died may lose the commits of the store that it takes out of
// use. They were accepted up to a cursor, and one that came later was not.
func (p Position) hasAcceptedLoss(m *manifest.Manifest, code string) bool {
	_, newStore := p.oldAndNewStore()
	return m.Intent != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.Hold == code && a.OperationID == m.Intent.OperationID && (code != hold.CommitsLost || a.Record == newStore.lastCursorText())
	})
}

// isUnrecordedRollback reports whether a frozen selector is that of a way back which the record does not
// know of: each leg has a fence id of its own.
func isUnrecordedRollback(m *manifest.Manifest, view fence.SelectorView) bool {
	return m.Rollback == nil && view.Frozen.FenceID == "loopx-migrate:"+m.MigrationID+":rollback"
}

// publishedButUnverified reports whether the record says of a store that was opened, and not yet that it was
// read in full. With a frozen selector that means: it was read, and is not what was verified.
func publishedButUnverified(m *manifest.Manifest) bool {
	if rollback := m.Rollback; rollback != nil {
		return !rollback.RestoredAt.IsZero() && m.Phase != manifest.PhaseRolledBack
	}
	return m.Promotion != nil && !m.Promotion.FullReread
}

// manifestOutdated reports whether selector or fence are further than the record says. The record is
// always written first: it was restored from an older copy, or is that of a copied root.
func (p Position) manifestOutdated(m *manifest.Manifest, view fence.SelectorView) bool {
	fenced := p.Fence == FenceOurs
	switch {
	case p.Selector == SelectorFrozen:
		return m.Fence == nil || isUnrecordedRollback(m, view)
	case p.Leg == LegForward && p.Reached == ReachedSettled:
		return p.Leads == EndA && !fenced || p.Leads == EndB && fenced
	case !p.inProgress():
		return p.Leads == EndB && !fenced || p.Leads == EndA && fenced
	case p.Leg == LegForward && p.Reached < ReachedOpened && p.Selector == SelectsB:
		return p.interrupted != CommandPromote && p.interrupted != CommandCutover && p.interrupted != CommandAbort
	}
	return false
}

// correctProgress puts right what was done after the record was written last: a store that came home,
// a selector that was published.
func (p *Position) correctProgress() {
	newStore, published := p.B, p.Selector == SelectsB || p.Leads == EndB
	if p.Leg == LegBack {
		// An absent selector may be what A wants and may have been removed by hand: then B is still there.
		newStore = p.A
		published = p.Selector == SelectsA && p.B.Where != WhereHome || p.Leads == EndA && !p.hasNoAuthority()
	}
	switch {
	case !p.inProgress() || p.Incident || p.Walk == WalkTurning:
	case published:
		p.Reached = ReachedOpened
	case p.hasNoAuthority() && p.Reached == ReachedProved && newStore.Where == WhereHome:
		p.Reached = ReachedExchanged
	case p.interrupted == CommandCutover && p.inDowntime() && p.Selector == SelectsA: // it takes itself back
		p.Walk = WalkTurning
	}
}
