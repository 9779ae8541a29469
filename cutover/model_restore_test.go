package cutover_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/position"
)

func (s shop) history() (h reconcile.History) {
	rows := map[harm]commits{whole: s.rows, doubled: s.rows, short: oldest}[s.harm]
	for bit := oldest; bit&every != 0; bit <<= 1 {
		if rows&bit != 0 {
			h = append(h, authority.Digest{byte(rows & (2*bit - 1))})
		}
	}
	return h
}

// reconcile is adopt after a restore, decided by the function that the program uses.
func (m *model) reconcile(w world) world {
	stores := []*shop{&w.a, &w.b}
	chosen, _ := reconcile.Decide([]reconcile.History{w.a.history(), w.b.history()}, 0)
	*stores[chosen] = shop{where: position.WhereHome, rows: stores[chosen].rows}
	stores[1-chosen].where, stores[1-chosen].fence = position.WhereAside, true
	w.selector, w.book = []string{"A", "B"}[chosen], book{}
	return w
}

// reachable are all worlds that commands, kills and writers lead to.
func reachable(p pair) map[world]crumb {
	m, w := newModel(p), p.begin()
	w.harmed = true // so that moves adds no harm
	for m.reach(w, "", w); len(m.queue) > 0; m.queue = m.queue[1:] {
		m.moves(m.queue[0])
	}
	return m.came
}

// The runtime root of any world meets the server of any other, as after a restore of either. The model has
// no epochs, so this holds even where the server's epoch shows nothing.
func TestModelRestoresLeaveOneWriter(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, p := range pairs[3:] {
		worlds, servers, mixed := reachable(p), map[shop]bool{}, map[world]bool{}
		server := func(w *world) *shop { return map[bool]*shop{true: &w.a, false: &w.b}[p.servedA] }
		for w := range worlds {
			servers[*server(&w)] = true
		}
		for w := range worlds {
			for *server(&w) = range servers {
				mixed[w] = true
			}
		}
		m := newModel(p)
		for w := range mixed {
			if w.book.phase != "" { // the model gathers the server through the manifest
				m.checkRestored(w)
			}
		}
		t.Logf("%s to %s: %d restored states", p.a, p.b, len(mixed))
		for _, f := range m.faults {
			t.Errorf("%s to %s: %s", p.a, p.b, f)
		}
	}
}

func (m *model) checkRestored(w world) {
	split := func(w world) bool { return m.pair.takes(w, "A") && m.pair.takes(w, "B") }
	p := m.at(w)
	if split(w) && p.Exit() == hold.KindDone {
		m.fault(w, "%s: status exits 0, and two stores take writes", p.Row().Name)
	}
	for _, way := range p.Ways() {
		after, ok := m.walk(w, way)
		if !ok || way.Need != "" {
			continue
		}
		if split(after) {
			m.fault(w, "%s: two stores take writes after %s", p.Row().Name, way.Do.Command)
		}
		kept := map[string]commits{"A": after.a.rows, "B": after.b.rows}[m.taking(after)]
		if way.Do.Command == cutover.CommandAdopt && kept != w.a.rows|w.b.rows {
			m.fault(w, "%s: adopt continues with the shorter store", p.Row().Name)
		}
	}
}
