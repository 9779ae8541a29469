package cutover_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// model is what is explored. A test replaces a part of it by one with a mistake in it.
type model struct {
	pair   pair
	line   []cutover.Step
	locate func(position.Record, position.Sight) cutover.Position
	ways   func(cutover.Position) []cutover.Way

	came   map[world]crumb
	queue  []world
	faults []string
	told   map[string]bool
	most   int             // faults, after which it is enough
	met    map[string]bool // rows of the table of positions
	out    map[world]int   // how many printed commands recover the Goal, as far as is known
}

// crumb is how a world was reached first.
type crumb struct {
	from world
	by   string
}

func newModel(p pair) *model {
	return &model{pair: p, line: cutover.Line(), locate: position.Locate, ways: cutover.Position.Ways,
		most: 40, told: map[string]bool{}, met: map[string]bool{}, came: map[world]crumb{}, out: map[world]int{}}
}

func (m *model) at(w world) cutover.Position { return m.locate(m.pair.record(w), m.pair.sight(w)) }

// meet does what a next step needs from a person.
func (m *model) meet(w world, need string) world {
	for _, s := range []struct {
		store *shop
		kind  authority.Kind
	}{{&w.a, m.pair.a}, {&w.b, m.pair.b}} {
		switch {
		case s.store.harm == away && need == "make "+s.kind.Called()+" reachable",
			slices.Contains([]harm{gone, damaged, short, copied}, s.store.harm) &&
				strings.HasPrefix(need, "put "+s.kind.Called()+" back"),
			strings.HasPrefix(need, "put back the store whose identity") && s.store.harm == copied,
			strings.Contains(need, "move away the file at") && s.store.harm == doubled:
			s.store.harm = whole
		}
	}
	if strings.HasPrefix(need, "go to the host that owns the Goal") {
		w.lead = ""
	}
	if strings.Contains(need, "migration folder") {
		w.bookHarm = whole
	}
	if strings.HasPrefix(need, "repair what LoopX needs") { // by a Goal that was never migrated
		w.selector, w.a.harm, w.b.harm = "A", whole, whole
		w.a.fence = w.a.fence && m.pair.a != "legacy"
	}
	return w
}

// walk carries out a printed next step, including what it needs from a person.
func (m *model) walk(w world, way cutover.Way) (world, bool) {
	if way.Need != "" {
		w = m.meet(w, way.Need)
	}
	if way.Do.Command == "status" {
		return w, true
	}
	return m.give(w, way.Do, func(world) {})
}

// taking is the store that takes the writes of this host, if it is what it should be.
func (m *model) taking(w world) string {
	end, s := m.pair.authority(w), w.a
	if end == "B" {
		s = w.b
	}
	if end == "third" || m.pair.takes(w, end) && (s.harm == whole || s.harm == doubled) {
		return end
	}
	return ""
}

// lines returns how many printed commands it takes to reach a store that takes writes, or a number
// above most if it takes more.
func (m *model) lines(w world, most int) int {
	if m.taking(w) != "" {
		return 0
	}
	if n, known := m.out[w]; known && (n <= most || most == 0) {
		return n
	}
	least := 9
	if most > 0 {
		for _, way := range m.ways(m.at(w)) {
			if after, ok := m.walk(w, way); ok {
				least = min(least, 1+m.lines(after, most-1))
			}
		}
		if least <= most {
			m.out[w] = least
		}
	}
	return least
}

func (m *model) fault(w world, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if m.told[text] {
		return
	}
	m.told[text] = true
	text += fmt.Sprintf("\n    in %+v", w)
	for range 20 {
		c, known := m.came[w]
		if !known || c.by == "" {
			break
		}
		text += "\n    after " + c.by
		w = c.from
	}
	m.faults = append(m.faults, text)
}

// check tests one state of the model against the invariants of a migration.
func (m *model) check(w world) {
	p := m.at(w)
	a, b := m.pair.takes(w, "A"), m.pair.takes(w, "B")
	if a && b {
		m.fault(w, "two stores take writes")
	}
	if lost := w.acked &^ w.excused; a && lost&^w.a.rows != 0 || b && lost&^w.b.rows != 0 {
		m.fault(w, "the store that takes writes lacks a commit that was acknowledged: %04b", lost)
	}
	if p.Exit() == hold.KindDone && m.taking(w) == "" {
		m.fault(w, "status answers 0 and nobody takes a write")
	}
	m.promises(w, p)
	if m.lines(w, 3) > 3 {
		m.fault(w, "%s: no three printed lines lead out: %s", p.Row().Name, formatNextSteps(m.ways(p)))
	}
}

// promises checks that every printed command can be run, and ends where it says.
func (m *model) promises(w world, p cutover.Position) {
	row := p.Row()
	m.met[row.Name] = true
	for _, way := range m.ways(p) {
		strange := w.selector != "A" || w.b.harm == away
		if way.Do.Command == "status" && way.Ends == "" ||
			(begins(way.Do) || begins(cutover.Request{Command: w.book.intent})) && strange {
			continue // status promises nothing, and what is strange is a hold that a preview names
		}
		line := row.Name + ": " + formatNextSteps([]cutover.Way{way})
		after, ok := m.walk(w, way)
		if !ok {
			m.fault(w, "%s: is refused", line)
			continue
		}
		kinds := map[string]authority.Kind{"A": m.pair.a, "B": m.pair.b, "third": authority.KindSQLite}
		if kind := kinds[m.taking(after)]; kind != way.Ends && (way.Ends != "" || way.Do.Command != cutover.CommandAdopt) { // which decides later
			m.fault(w, "%s: ends with %q", line, kind)
		}
		if !strings.Contains(row.Ways, "`"+way.Do.Command+"`") {
			m.fault(w, "%s: the table does not speak of %s", row.Name, way.Do.Command)
		}
	}
}

func begins(r cutover.Request) bool {
	return r.Command == cutover.CommandFreeze || r.Command == cutover.CommandCutover
}

func (m *model) reach(from world, by string, w world) {
	if _, known := m.came[w]; !known {
		m.came[w] = crumb{from, by}
		m.queue = append(m.queue, w)
	}
}

// explore goes to every world that can be reached.
func (m *model) explore() {
	m.reach(world{}, "", m.pair.begin())
	for len(m.queue) > 0 && len(m.faults) < m.most {
		w := m.queue[0]
		m.queue = m.queue[1:]
		m.check(w)
		m.moves(w)
	}
}

func (m *model) moves(w world) {
	for _, r := range requests {
		m.give(w, r, func(after world) { m.reach(w, formatNextSteps([]cutover.Way{{Do: r}}), after) })
	}
	for _, end := range []string{"A", "B"} { // a writer of LoopX
		after := w
		s := map[string]*shop{"A": &after.a, "B": &after.b}[end]
		if m.pair.takes(w, end) && w.acked != every && s.harm != copied && s.harm != short {
			s.rows |= w.acked.next()
			after.acked |= w.acked.next()
			m.reach(w, "a write to "+end, after)
		}
	}
	if !w.harmed {
		m.harm(w)
	}
}

// harm takes, damages or restores one piece.
func (m *model) harm(w world) {
	one := func(what string, change func(*world)) {
		after := w
		change(&after)
		if after.book != w.book || after != w && w.backup == (book{}) {
			after.harmed = true
			m.reach(w, what, after)
		}
	}
	still := w.book.intent == ""
	if w.backup != (book{}) { // of the record alone: model_restore_test.go restores roots and servers
		if still {
			one("the record is restored", func(w *world) { w.book, w.backup = w.backup, book{} })
		}
		return
	}
	if w.book.phase != "" && still {
		after := w
		after.backup = w.book
		m.reach(w, "a backup of the record", after)
	}
	if live := m.taking(w); m.pair.servedA || m.pair.servedB {
		if w.book.phase != "" {
			one("the root is copied", func(w *world) { w.lead = "copy" })
		}
		if still && (live == "A" && m.pair.servedA && w.book.phase == "" || live == "B" && m.pair.servedB && w.book.settled) {
			one("nobody leads", func(w *world) { w.lead = "nobody" })
			one("another root leads", func(w *world) { w.lead = "another" })
		}
	}
	for _, selector := range m.pair.selectors(w) {
		one("the selector is "+selector, func(w *world) { w.selector = selector })
	}
	if w.book.phase != "" {
		one("the record is gone", func(w *world) { w.bookHarm = gone })
		one("the record is damaged", func(w *world) { w.bookHarm = damaged })
	}
	for i, end := range []string{"A", "B"} {
		s := []shop{w.a, w.b}[i]
		served := i == 0 && m.pair.servedA || i == 1 && m.pair.servedB
		for _, h := range []harm{gone, damaged, short, copied, away, doubled} {
			switch {
			case h != doubled && h != away && s.where == position.WhereNowhere,
				h == short && m.bound(w, i) == 0, // nothing could tell
				h == copied && (m.bound(w, i) != s.rows || w.book.back),
				h == away && !served,
				h == doubled && (s.where == position.WhereHome || served):
				continue
			}
			one(end+" is "+string(h), func(w *world) { []*shop{&w.a, &w.b}[i].harm = h })
		}
	}
	if w.selector == "frozen" && w.a.where == position.WhereHome && !w.a.fence && w.acked != every &&
		!w.incident() {
		one(
			"somebody writes to A behind the fence",
			func(w *world) { w.a.rows |= w.acked.next(); w.acked |= w.acked.next() },
		)
	}
}

func (m *model) bound(w world, end int) commits {
	return []commits{w.book.boundA, w.book.boundB}[end]
}

// selectors returns what a person could put at the selector's location: nothing, rubbish, another
// store's selector, and the earlier one.
func (p pair) selectors(w world) []string {
	all := []string{"torn", "third", "A"}
	if p.selected {
		all = append(all, "gone")
	}
	if w.book.fenced {
		all = append(all, "frozen")
	}
	if w.book.promoted {
		all = append(all, "B")
	}
	if w.book.back {
		all = append(all, "back")
	}
	return all
}

// requests are all that an operator can ask for.
var requests = []cutover.Request{
	{Command: cutover.CommandFreeze},
	{Command: cutover.CommandImport},
	{Command: cutover.CommandCompare},
	{Command: cutover.CommandPromote},
	{Command: cutover.CommandCutover},
	{Command: cutover.CommandRollback},
	{
		Command: cutover.CommandAbort,
	},
	{Command: cutover.CommandResume},
	{Command: cutover.CommandAbort, WithoutRecord: true},
	{Command: cutover.CommandAbort, Accept: []manifest.Accepted{{Hold: "commits_lost"}}},
	{Command: cutover.CommandRollback, Accept: []manifest.Accepted{{Hold: "retired_store_written"}}},
	{Command: cutover.CommandRollback, Accept: []manifest.Accepted{{Hold: "target_rewound"}}},
}

func TestEveryPositionLeadsOut_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	met := map[string]bool{}
	if testing.Short() {
		t.Skip("the race detector has nothing to find here, and takes a minute for it")
	}
	for _, p := range pairs {
		m := newModel(p)
		m.met = met
		m.explore()
		t.Logf("%s to %s: %d states", p.a, p.b, len(m.came))
		for _, f := range m.faults {
			t.Errorf("%s to %s: %s", p.a, p.b, f)
		}
	}
	// The model has no rights, holds or stores elsewhere, and does not remember; the tests of package position cover these rows.
	beyond := []string{
		"somebody else's fence in the authority",
		"the server refuses a right",
		"live, copy begun elsewhere",
		"proved, not rehearsed",
		"the server lacks commits that were seen",
		"taken out of the server from another root",
		"this host left a Goal that was taken out of its server",
		"the server has this Goal from another root",
		"the store lacks commits that were seen",
		"seen.json unreadable",
		"adopt interrupted",
		"restore interrupted", "handed over", "handed over, and writable again", "hand-over interrupted",
		"a store does not verify",
	}
	for _, row := range position.PositionsTable() {
		if !met[row.Name] && !slices.Contains(beyond, row.Name) {
			t.Errorf("nothing leads to %q: it is no position, or the model is too small", row.Name)
		}
	}
}

// Each of these is a small mistake in the steps, in the next commands or in the observations. The
// model has to find it, or it proves nothing.
func TestTheModelFindsMistakes(t *testing.T) {
	swap := func(a, b string) func(*model) {
		return func(m *model) {
			i := slices.IndexFunc(m.line, func(s cutover.Step) bool { return s.Name == a })
			j := slices.IndexFunc(m.line, func(s cutover.Step) bool { return s.Name == b })
			m.line[i], m.line[j] = m.line[j], m.line[i]
		}
	}
	drop := func(name string) func(*model) {
		return func(m *model) {
			m.line = slices.DeleteFunc(m.line, func(s cutover.Step) bool { return s.Name == name })
		}
	}
	// instead makes a row print another command, as the program of before the table did.
	instead := func(row, command string) func(*model) {
		return func(m *model) {
			m.ways = func(p cutover.Position) []cutover.Way {
				ways := p.Ways()
				if p.Row().Name == row {
					ways = []cutover.Way{{Do: cutover.Request{Command: command}, Ends: ways[0].Ends}}
				}
				return ways
			}
		}
	}
	blind := func(change func(*position.Record, *position.Sight)) func(*model) {
		return func(m *model) {
			m.locate = func(r position.Record, s position.Sight) cutover.Position {
				change(&r, &s)
				return position.Locate(r, s)
			}
		}
	}
	const served = 3 // the pair whose B is in a server
	for _, c := range []struct {
		name    string
		pair    int
		mistake func(*model)
	}{
		{"the end is bound before the selector is frozen", 0, swap(cutover.StepFrozen, cutover.StepBound)},
		{"the selector is frozen before the record says so", 0, swap(cutover.StepRecorded, cutover.StepFrozen)},
		{"the old store's own fence is left out", served, drop(cutover.StepFenced)},
		{"the selector names a store that is not there yet", 0, swap(cutover.StepEntered, cutover.StepSelected)},
		{"a store in a server is opened before it is selected", served,
			swap(cutover.StepOpened, cutover.StepSelected)},
		{"what came behind the copy is not loaded", 0, drop(cutover.StepLoaded)},
		{"the old store stays where it was", 0, drop(cutover.StepLeft)},
		{"compare, where the candidate is gone", 0, instead("candidate gone", "compare")},
		{"resume, where the retired store was written to", 0, instead("B live, retired A damaged", "resume")},
		{"status, where the selector is gone", 0, instead("live by record, selector gone or unreadable", "status")},
		{"a store that lost commits is taken for whole", 0,
			blind(func(_ *position.Record, s *position.Sight) { s.B.End.Cursor += 9 })},
		{"a fence inside a store is not seen", 0,
			blind(func(_ *position.Record, s *position.Sight) { s.B.Fence = "" })},
	} {
		m := newModel(pairs[c.pair])
		c.mistake(m)
		m.most = 1
		m.explore()
		if len(m.faults) == 0 {
			t.Errorf("not found: %s", c.name)
			continue
		}
		t.Logf("%s: %s", c.name, m.faults[0])
	}
}
