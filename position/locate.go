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
		Authority: seen.Authority(), Leads: leads(m, seen.Observation), A: spot(a, seen.A), B: spot(b, seen.B),
		Selector: record.selector(seen.Observation), Writers: record.gate(seen.WriterFence), Fence: FenceUnasked,
		Holds: heldBy(seen), holds: seen.Holds, begin: seen.Begin, repair: seen.Repair,
	}
	switch p.Leads {
	case EndA, EndOther:
		p.Fence = seen.A.fence()
	case EndB:
		p.Fence = seen.B.fence()
	}
	p.away = errors.Is(seen.SelectedErr, authority.ErrUnavailable) && !p.selected().Damaged || p.leading().How == HowAway
	p.why = cmp.Or(diagnosis.Of(seen.SelectedErr), p.leading().why)
	if m != nil {
		p.Phase, p.kept, p.found, p.final = m.Phase, m.Fence != nil, !m.Selector.Present, m.Final()
		p.walked(m)
		if p.Selector == SelectorFrozen && backUnknown(m, seen.Selector) {
			p.Leg, p.Reached = LegBack, ReachedLive
		}
		p.given = p.mayLose(m, hold.CommitsLost)
		p.Incident = p.Selector == SelectorFrozen && foundWrong(m)
	}
	switch {
	case record.Err != nil:
		p.Record, p.Lead = RecordUnreadable, LeadUnknown
	case p.Selector == SelectorForeign:
		p.Record, p.Lead = RecordMissing, LeadUnknown
	case m == nil:
		p.Record, p.Lead = RecordNone, LeadUnknown
	case p.behind(m, seen.Selector):
		p.Record = RecordBehind
	}
	p.reached()
	p.conflict, p.join = p.compare(seen), seen.Join
	p.Lead, p.root = p.lead(seen), seen.Root
	if p.Lead == LeadAnother {
		p.root.Name, p.went = cmp.Or(seen.B.LeadName, seen.A.LeadName), cmp.Or(seen.B.Went, seen.A.Went)
	}
	p.left, p.lacks = seen.Left, p.lacking(seen.Seen)
	p.saw, p.blind = seen.Seen.Cursor, seen.SeenDamaged
	p.transfer = seen.Transfer
	return p
}

// Stores are the two stores to look at, as they were bound: those of the record, while one of
// them is the authority or nobody is. Where another store is, that one is a. Without a record a
// is the authority, or the store that would be it if a frozen selector were lifted.
func (r Record) Stores(o fence.Observation) (a, b manifest.Binding) {
	v, m, from := o.Authority(), r.Manifest, authority.Kind("")
	if r.selector(o) == SelectorForeign {
		from = o.Selector.Frozen.From
		o.Selector = beforeFreeze(o.Selector)
		if s := o.Selector.Selection; s != nil {
			o.Selected, o.SelectedErr = s.StoreIdentity, nil // it is there or not; who it is, a glance says
		}
		v, m = o.Authority(), nil
	}
	if m != nil && leads(m, o) != EndOther {
		return boundNow(m)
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

// beforeFreeze is the selector that a frozen one took the place of.
func beforeFreeze(frozen fence.SelectorView) fence.SelectorView {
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

// boundNow is what both stores have to hold at least, as far as the record has come. A source
// that takes the rest on the way back has revisions of its own for it.
func boundNow(m *manifest.Manifest) (a, b manifest.Binding) {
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

// leads says which store of a record the authority is. Two stores of a record are never of one
// kind, so that the kind tells them apart where no selector names an identity.
func leads(m *manifest.Manifest, o fence.Observation) End {
	v := o.Authority()
	is := func(b manifest.Binding) bool {
		return b.Kind == v.Kind && (v.Identity == "" || b.Identity == "" || names(o.Selector.Selection, b))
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

func names(s *fence.Selection, b manifest.Binding) bool {
	return s != nil && s.Provider == b.Kind && s.StoreIdentity == b.Identity && s.TenantID == b.Tenant
}

// selector says whom the selector serves.
func (r Record) selector(o fence.Observation) Selected {
	m, view := r.Manifest, o.Selector
	switch {
	case view.State == fence.SelectorUnreadable:
		return SelectorUnreadable
	case view.State == fence.SelectorFrozen && m != nil && m.MigrationID == view.Frozen.MigrationID:
		return SelectorFrozen
	case view.State == fence.SelectorFrozen:
		return SelectorForeign
	case m != nil && names(view.Selection, m.Target):
		return SelectsB
	case m == nil || m.Fence == nil: // nobody has touched it
		if view.State == fence.SelectorAbsent && o.Authority().Blocked {
			return SelectorGone
		}
	case view.State == fence.SelectorAbsent && m.Selector.Present:
		return SelectorGone
	case view.State == fence.SelectorSelection && string(view.Text) != m.Selector.Text:
		if !names(view.Selection, m.Source) {
			return SelectsThird
		}
	}
	return SelectsA
}

// gate says whose the legacy writer fence is.
func (r Record) gate(f fence.WriterFence) LegacyGate {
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

func heldBy(seen Sight) Held {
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

func spot(b manifest.Binding, g Glance) Spot {
	s := Spot{Kind: b.Kind, Where: g.Where, How: g.how(b), Damaged: g.Damaged, sound: g.Verified,
		name: g.Name, lacks: g.Lacks, served: b.Tenant != "", joined: b.Tenant == storename.ServiceTenant,
		other: g.Asked && g.Err == nil && b.Identity != "" && g.Identity != b.Identity, open: g.fence() == FenceNone && g.End.Cursor > 0, id: b.Identity, bound: b.Cursor != 0, end: g.End.Cursor,
		mark: g.Mark, strange: g.Other, has: g.Identity, missing: g.Missing}
	if s.How == HowAway {
		s.why = diagnosis.Of(g.Err)
	}
	if s.Where == "" {
		s.Where = WhereUnasked
	}
	return s
}

// how holds a store against what was bound of it.
func (g Glance) how(bound manifest.Binding) How {
	switch {
	case errors.Is(g.Err, authority.ErrUnavailable) && !g.Damaged:
		return HowAway
	case errors.Is(g.Err, authority.ErrMissing):
		return HowShorter
	case g.Err != nil:
		return HowDamaged
	case !g.Asked:
		return HowUnasked
	case g.Other, bound.Identity != "" && g.Identity != bound.Identity:
		return HowAnother
	case g.End.Cursor < bound.Cursor:
		return HowShorter
	case bound.Cursor == 0: // nothing was bound yet
		return HowBound
	case g.End.Cursor > bound.Cursor:
		return HowLonger
	case bound.Revision != "" && g.End.Revision != bound.Revision:
		return HowAnother
	}
	return HowBound
}

// fence says whose the fence inside a store is. Every fence of this tool begins with its name.
func (g Glance) fence() OwnFence {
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

// walked takes from the record which way the line is walked, how far, and what died on it.
func (p *Position) walked(m *manifest.Manifest) {
	places := map[manifest.Phase]Reached{
		manifest.PhaseFrozen: ReachedClosed, manifest.PhaseImported: ReachedLoaded,
		manifest.PhaseVerified: ReachedProved, manifest.PhasePromoted: ReachedOpened,
		manifest.PhaseTargetFenced: ReachedClosed, manifest.PhaseExported: ReachedProved,
		manifest.PhaseRolledBack: ReachedSettled,
	}
	p.Leg, p.Reached = LegForward, places[m.Phase]
	if m.Phase == manifest.PhasePlanned && m.Copied != nil {
		p.Reached = ReachedAhead
	}
	if i := m.Intent; i != nil {
		p.died, p.Walk = i.Command, WalkOnward

		if i.Command == CommandAbort {
			p.Walk = WalkTurning
		}
	}
	settled := m.Promotion != nil && m.Promotion.FullReread
	switch {
	case m.Phase == manifest.PhaseAborted:
		p.Leg = LegNone
	case p.died == CommandRollback && p.mayLose(m, hold.TargetRewound): // that undoes the promotion, and exports nothing
		p.Reached, p.Walk = ReachedOpened, WalkTurning
	case m.Phase == manifest.PhasePromoted && settled && p.died == "":
		p.Reached = ReachedSettled
	case m.Phase == manifest.PhasePromoted && settled: // all that can begin on a settled record is the way back
		p.Leg, p.Reached = LegBack, ReachedLive
	case m.Rollback != nil:
		p.Leg = LegBack
	}
}

// mayLose reports whether the step that died may lose the commits of the store that it takes out of
// use. They were accepted up to a cursor, and one that came later was not.
func (p Position) mayLose(m *manifest.Manifest, code string) bool {
	_, leaving := p.leg()
	return m.Intent != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.Hold == code && a.OperationID == m.Intent.OperationID && (code != hold.CommitsLost || a.Record == leaving.endsAt())
	})
}

// backUnknown reports whether a frozen selector is that of a way back which the record does not
// know of: each leg has a fence id of its own.
func backUnknown(m *manifest.Manifest, view fence.SelectorView) bool {
	return m.Rollback == nil && view.Frozen.FenceID == "loopx-migrate:"+m.MigrationID+":rollback"
}

// foundWrong reports whether the record says of a store that was opened, and not yet that it was
// read in full. With a frozen selector that means: it was read, and is not what was verified.
func foundWrong(m *manifest.Manifest) bool {
	if back := m.Rollback; back != nil {
		return !back.RestoredAt.IsZero() && m.Phase != manifest.PhaseRolledBack
	}
	return m.Promotion != nil && !m.Promotion.FullReread
}

// behind reports whether selector or fence are further than the record says. The record is
// always written first: it was restored from an older copy, or is that of a copied root.
func (p Position) behind(m *manifest.Manifest, view fence.SelectorView) bool {
	fenced := p.Fence == FenceOurs
	switch {
	case p.Selector == SelectorFrozen:
		return m.Fence == nil || backUnknown(m, view)
	case p.Leg == LegForward && p.Reached == ReachedSettled:
		return p.Leads == EndA && !fenced || p.Leads == EndB && fenced
	case !p.open():
		return p.Leads == EndB && !fenced || p.Leads == EndA && fenced
	case p.Leg == LegForward && p.Reached < ReachedOpened && p.Selector == SelectsB:
		return p.died != CommandPromote && p.died != CommandCutover && p.died != CommandAbort
	}
	return false
}

// reached puts right what was done after the record was written last: a store that came home,
// a selector that was published.
func (p *Position) reached() {
	entered, published := p.B, p.Selector == SelectsB || p.Leads == EndB
	if p.Leg == LegBack {
		// An absent selector may be what A wants and may have been removed by hand: then B is still there.
		entered = p.A
		published = p.Selector == SelectsA && p.B.Where != WhereHome || p.Leads == EndA && !p.nobody()
	}
	switch {
	case !p.open() || p.Incident || p.Walk == WalkTurning:
	case published:
		p.Reached = ReachedOpened
	case p.nobody() && p.Reached == ReachedProved && entered.Where == WhereHome:
		p.Reached = ReachedExchanged
	case p.died == CommandCutover && p.closed() && p.Selector == SelectsA: // it takes itself back
		p.Walk = WalkTurning
	}
}
