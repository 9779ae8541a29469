package cutover_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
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

// later are all worlds that commands, kills and writers lead to.
func later(p pair, w world) map[world]crumb {
	m := newModel(p)
	w.harmed = true // so that moves adds no harm
	for m.reach(w, "", w); len(m.queue) > 0; m.queue = m.queue[1:] {
		m.moves(m.queue[0])
	}
	return m.came
}

// The runtime root or the server is backed up in any world and restored in any later one. The model has
// no epochs, so this holds even where the server's epoch shows nothing.
func TestModelRestoresLeaveOneWriter(t *testing.T) {
	for _, p := range pairs[3:] {
		mixed := map[world]bool{}
		mix := func(root, server world) {
			if p.servedA {
				root.a = server.a
			} else {
				root.b = server.b
			}
			mixed[root] = true
		}
		for backup := range later(p, p.begin()) {
			for now := range later(p, backup) {
				mix(backup, now)
				mix(now, backup)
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
