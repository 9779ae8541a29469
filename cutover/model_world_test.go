package cutover_test

import (
	"errors"
	"math/bits"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// pair is which kinds of stores the model moves a Goal between, and what they can do.
type pair struct {
	a, b             authority.Kind
	fenceA, fenceB   bool // it has a fence of its own; that of the legacy files is LoopX's writer fence
	servedA, servedB bool // it is in a server: other hosts write to it whenever it is open
	selected         bool // A stood under a selection before the migration
}

var pairs = []pair{
	{a: authority.KindFile, b: authority.KindSQLite, fenceB: true},
	{a: authority.KindSQLite, b: authority.KindFile, fenceA: true, selected: true},
	{a: authority.KindLegacy, b: authority.KindSQLite, fenceA: true, fenceB: true},
	{a: authority.KindFile, b: authority.KindPostgreSQL, fenceB: true, servedB: true},
	{
		a:        authority.KindPostgreSQL,
		b:        authority.KindSQLite,
		fenceA:   true,
		fenceB:   true,
		servedA:  true,
		selected: true,
	},
}

// commits is a set of commits, one bit each.
type commits uint8

// The commits of the model. A Goal begins with two, and LoopX's writers make two more.
const (
	begun  commits = 0b0011
	oldest commits = 0b0001
	every  commits = 0b1111
)

func (c commits) next() commits { return (c + 1) &^ c & every }

// harm is what the world did to a store.
type harm string

const (
	whole   harm = ""
	gone    harm = "gone"
	damaged harm = "damaged"
	short   harm = "short"   // restored from an older copy
	copied  harm = "another" // a copied root acted, and its store was put here: same identity, other commits
	doubled harm = "doubled" // something else is at the default location
	away    harm = "away"
)

// shop is one store of the model.
type shop struct {
	where position.Where
	rows  commits
	fence bool
	harm  harm
}

// book is the record, as far as anything depends on it.
type book struct {
	phase    manifest.Phase
	intent   string
	fenced   bool // it says what stood at the selector's place
	promoted bool
	settled  bool
	back     bool    // a rollback is on record
	restored bool    // which had published A
	accepted commits // a store whose loss was accepted by name, as it was then

	boundA, boundB  commits
	boundBack       commits
	copied, rebuilt bool
}

// world is everything there is of a Goal.
type world struct {
	book     book
	bookHarm harm
	backup   book   // an older copy of the manifest, if one was made
	selector string // as A or B want it, "frozen", "back" (frozen for a rollback), "gone", "torn", "third"
	a, b     shop
	acked    commits // acknowledged to a writer
	excused  commits // given up by name
	harmed   bool    // one piece is harmed in a run
	lead     string  // owner of the Goal in a server: "" for this root; "copy", "nobody", "another"
}

func (p pair) begin() world {
	return world{
		selector: "A",
		a:        shop{where: position.WhereHome, rows: begun},
		b:        shop{where: position.WhereNowhere},
		acked:    begun,
	}
}

// authority is LoopX's table of who the authority is, written down a second time.
func (p pair) authority(w world) string {
	stands := func(s shop) bool { return s.where == position.WhereHome && s.harm != gone }
	switch {
	case w.selector == "frozen", w.selector == "back", w.selector == "torn":
		return ""
	case p.a == authority.KindLegacy && !w.a.fence:
		return "A"
	case w.selector == "third":
		return "third"
	case w.selector == "B" && stands(w.b) && w.b.harm != damaged && w.b.harm != away:
		return "B"
	case w.selector == "B":
		return ""
	case w.selector == "A" && p.selected:
		if stands(w.a) && w.a.harm != damaged && w.a.harm != away {
			return "A"
		}
		return ""
	}
	// There is no selector: a database blocks, and a journal is the authority.
	at := func(kind authority.Kind) bool {
		return p.a == kind && (stands(w.a) || w.a.harm == doubled) ||
			p.b == kind && (stands(w.b) || w.b.harm == doubled)
	}
	switch {
	case at(authority.KindSQLite) || !at(authority.KindFile):
		return ""
	case p.a == authority.KindFile:
		return "A"
	}
	return "B"
}

// takes reports whether a store acknowledges a commit. One in a server does for whichever
// host comes, as long as it is open.
func (p pair) takes(w world, end string) bool {
	s, served := w.a, p.servedA
	if end == "B" {
		s, served = w.b, p.servedB
	}
	readable := s.harm != gone && s.harm != damaged && s.harm != away
	if served {
		return s.where == position.WhereHome && !s.fence && readable
	}
	return p.authority(w) == end && !s.fence && readable
}

func identityOf(end string, kind authority.Kind) authority.Identity {
	return authority.Identity(string(kind) + ":0000000000000000000000000000000" + end)
}

func tenantOf(served bool) string {
	if served {
		return "harbour"
	}
	return ""
}

func binding(end string, kind authority.Kind, served bool, rows commits) manifest.Binding {
	return manifest.Binding{Kind: kind, Identity: identityOf(end, kind), Tenant: tenantOf(served),
		Cursor: authority.Cursor(bits.OnesCount8(uint8(rows))), Revision: revisionOf(end, rows)}
}

func revisionOf(end string, rows commits) authority.Revision {
	return authority.Revision(end + strconv.Itoa(int(rows)))
}

// selections are kept, since the model looks at them a million times.
var selections = map[authority.Identity]fence.SelectorView{}

// selects is a selection of a store, as LoopX would read it.
func selects(end string, kind authority.Kind, served bool) fence.SelectorView {
	if view, made := selections[identityOf(end, kind)]; made {
		return view
	}
	s := fence.Selection{
		Provider:      kind,
		GoalID:        goal,
		StoreIdentity: identityOf(end, kind),
		TenantID:      tenantOf(served),
	}
	text, err := fence.SelectionText(s)
	if err != nil {
		panic(err)
	}
	view := fence.SelectorView{State: fence.SelectorSelection, Selection: &s, Text: text}
	selections[s.StoreIdentity] = view
	return view
}

// original is what stood at the selector's place before the migration.
func (p pair) original() manifest.Selector {
	if !p.selected {
		return manifest.Selector{}
	}
	return manifest.Selector{Present: true, Text: string(selects("A", p.a, p.servedA).Text)}
}

// record returns the manifest that the book represents.
func (p pair) record(w world) position.Record {
	b := w.book
	switch {
	case w.bookHarm == damaged:
		return position.Record{Err: errors.New("it was edited")}
	case w.bookHarm == gone || b.phase == "":
		return position.Record{}
	}
	m := &manifest.Manifest{MigrationID: "mig-1", GoalID: goal, Phase: b.phase,
		Source: binding("A", p.a, p.servedA, b.boundA), Target: binding("B", p.b, p.servedB, b.boundB)}
	if b.fenced {
		m.Fence = &manifest.Fence{ID: "loopx-migrate:mig-1"}
		if p.a == authority.KindLegacy {
			m.Fence.Import = &manifest.Import{OperationID: "op-1"}
		}
		m.Selector = p.original()
	}
	if b.copied {
		m.Copied = &manifest.Copied{}
	}
	if b.intent != "" {
		m.Intent = &manifest.Intent{Command: b.intent, OperationID: "op-2"}
	}
	if b.accepted != 0 {
		m.Accepted = []manifest.Accepted{
			{Hold: "commits_lost", OperationID: "op-2", Record: binding("B", p.b, false, b.accepted).Cursor.String()},
		}
	}
	if b.promoted {
		m.Promotion = &manifest.Promotion{FullReread: b.settled}
	}
	if b.back {
		m.Rollback = &manifest.Rollback{}
		if b.boundBack != 0 {
			m.Rollback.RolledBackFrom = binding("B", p.b, p.servedB, b.boundBack)
		}
		if b.restored {
			m.Rollback.RestoredAt = m.Rollback.FrozenAt.Add(1)
		}
	}
	return position.Record{Manifest: m}
}

// glance returns what reading a store's newest commit finds.
func (p pair) glance(w world, end string) position.Glance {
	s, kind := w.a, p.a
	if end == "B" {
		s, kind = w.b, p.b
	}
	g := position.Glance{Where: s.where, Name: end, Asked: true, Identity: identityOf(end, kind)}
	rows := s.rows
	switch s.harm {
	case gone:
		return position.Glance{Where: position.WhereNowhere}
	case damaged:
		g.Err = errors.New("it is torn")
	case away:
		g.Err = authority.ErrUnavailable
	case short:
		rows = oldest
	case doubled:
		g.Where = position.WhereTwo
	}
	if s.where == position.WhereNowhere {
		return position.Glance{Where: g.Where, Err: g.Err}
	}
	g.End = authority.Applied{
		Cursor:   authority.Cursor(bits.OnesCount8(uint8(rows))),
		Revision: revisionOf(end, rows),
	}
	if s.harm == copied {
		g.End.Revision = "of a copy"
	}
	if s.fence && kind != authority.KindLegacy {
		g.Fence = "loopx-migrate:mig-1"
	}
	g.Lead = map[string]string{"": "this root", "copy": "this root", "another": "another"}[w.lead]
	return g
}

// look observes the store that the binding names, whichever it is.
func (p pair) look(w world, bound manifest.Binding) position.Glance {
	switch bound.Identity {
	case identityOf("A", p.a):
		return p.glance(w, "A")
	case identityOf("B", p.b):
		return p.glance(w, "B")
	case "":
		if bound.Kind == p.a { // the legacy files, or a journal without a selector
			return p.glance(w, "A")
		} else if bound.Kind == p.b {
			return p.glance(w, "B")
		}
		return position.Glance{}
	}
	return position.Glance{Where: position.WhereHome, Asked: true, Identity: bound.Identity}
}

// sight is what the shell would gather.
func (p pair) sight(w world) position.Sight {
	a, b := p.glance(w, "A"), p.glance(w, "B")
	o := fence.Observation{WriterFence: fence.WriterFence{State: fence.WriterFenceEngaged, ID: "loopx"}}
	if p.a == authority.KindLegacy {
		o.WriterFence = fence.WriterFence{State: fence.WriterFenceAbsent}
		if w.a.fence {
			o.WriterFence = fence.WriterFence{State: fence.WriterFenceEngaged, ID: "cold-import:op-1"}
		}
	}
	for _, s := range []struct {
		kind authority.Kind
		at   position.Where
	}{{p.a, a.Where}, {p.b, b.Where}} {
		there := s.at == position.WhereHome || s.at == position.WhereTwo
		o.Journal = o.Journal || there && s.kind == authority.KindFile
		o.Database = o.Database || there && s.kind == authority.KindSQLite
	}
	switch {
	case w.selector == "frozen", w.selector == "back":
		f := fence.Frozen{MigrationID: "mig-1", FenceID: "loopx-migrate:mig-1", Original: p.original()}
		if w.selector == "back" {
			f.FenceID, f.Original = f.FenceID+":rollback", manifest.Selector{
				Present: true,
				Text:    string(selects("B", p.b, p.servedB).Text),
			}
		}
		o.Selector = fence.SelectorView{State: fence.SelectorFrozen, Frozen: &f}
	case w.selector == "torn":
		o.Selector = fence.SelectorView{State: fence.SelectorUnreadable, Problem: "it is torn"}
	case w.selector == "third":
		o.Selector = selects("C", authority.KindSQLite, false)
		o.Selected, o.Database = o.Selector.Selection.StoreIdentity, true

	case w.selector == "B":
		o.Selector = selects("B", p.b, p.servedB)
		o.Selected, o.SelectedErr = b.Identity, b.Err
	case w.selector == "A" && p.selected:
		o.Selector = selects("A", p.a, p.servedA)
		o.Selected, o.SelectedErr = a.Identity, a.Err
	default:
		o.Selector = fence.SelectorView{State: fence.SelectorAbsent}
	}
	boundA, boundB := p.record(w).Stores(o)
	var holds []manifest.Hold
	if w.b.harm == doubled && w.book.phase == "" {
		holds = append(
			holds,
			manifest.Hold{Code: "target_in_the_way", Record: "B", Remedy: "move away the file at B"},
		)
	}
	return position.Sight{
		Observation: o,
		Known:       manifest.Known{Root: manifest.Place{ID: "this root"}, Copied: w.lead == "copy"},
		A:           p.look(w, boundA),
		B:           p.look(w, boundB),
		Holds:       holds,
		Begin:       cutover.Request{To: cutover.Target{Kind: p.b}},
	}
}
