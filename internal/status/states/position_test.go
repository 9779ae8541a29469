package states_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	idA = authority.Identity("file:00000000000000000000000000000001")
	idB = authority.Identity("sqlite:00000000000000000000000000000002")
)

// scene is a Goal that moves from a journal (A, 5 commits) to SQLite (B), as it was found.
type scene struct {
	phase    manifest.Phase
	died     string // command whose intent stands
	settled  bool   // a promotion was read in full
	back     bool   // a rollback is on record
	opened   bool   // the rollback had published A
	selector string // absent, A, B, frozen, frozen back, foreign, third, unreadable
	a, b     states.StoreStatus
	record   error
	holds    []manifest.Hold
}

func home(id authority.Identity, end authority.Cursor) states.StoreStatus {
	return states.StoreStatus{
		Where:    states.WhereHome,
		Asked:    true,
		Identity: id,
		End:      authority.Applied{Cursor: end},
		Name:     "its/place",
	}
}

// at is the glance at another place.
func at(g states.StoreStatus, where states.Where) states.StoreStatus {
	g.Where = where
	return g
}

const goal = "harbour-crane"

var nowhere = states.StoreStatus{Where: states.WhereNowhere}

func (s scene) manifest() *manifest.Manifest {
	if s.phase == "" || s.record != nil {
		return nil
	}
	m := &manifest.Manifest{MigrationID: "mig-1", GoalID: goal, Phase: s.phase,
		Source: manifest.Binding{Kind: authority.KindFile, Identity: idA, Cursor: 5},
		Target: manifest.Binding{Kind: authority.KindSQLite, Identity: idB, Cursor: 5}}
	if s.phase != manifest.PhasePlanned {
		m.Fence = &manifest.Fence{ID: "loopx-migrate:mig-1"}
	}
	if s.died != "" {
		m.Intent = &manifest.Intent{Command: s.died}
	}
	if s.phase == manifest.PhasePromoted || s.back {
		m.Promotion = &manifest.Promotion{FullReread: s.settled || s.back}
	}
	if s.back {
		m.Rollback = &manifest.Rollback{FenceID: "loopx-migrate:mig-1:rollback"}
		m.Rollback.RolledBackFrom = manifest.Binding{Kind: authority.KindSQLite, Identity: idB, Cursor: 7}
		if s.opened {
			m.Rollback.RestoredAt = m.Rollback.FrozenAt.Add(1)
		}
	}
	return m
}

func selectorView(state string) fence.SelectorView {
	frozen := func(migration, id string) fence.SelectorView {
		return fence.SelectorView{
			State:  fence.SelectorFrozen,
			Frozen: &fence.Frozen{MigrationID: migration, FenceID: id},
		}
	}
	selects := func(kind authority.Kind, id authority.Identity) fence.SelectorView {
		s := fence.Selection{Provider: kind, GoalID: goal, StoreIdentity: id}
		return fence.SelectorView{State: fence.SelectorSelection, Selection: &s, Text: []byte(id)}
	}
	return map[string]fence.SelectorView{
		"absent":      {State: fence.SelectorAbsent},
		"unreadable":  {State: fence.SelectorUnreadable, Problem: "it is torn"},
		"frozen":      frozen("mig-1", "loopx-migrate:mig-1"),
		"frozen back": frozen("mig-1", "loopx-migrate:mig-1:rollback"),
		"foreign":     frozen("mig-2", "loopx-migrate:mig-2"),
		"A":           selects(authority.KindFile, idA), "B": selects(authority.KindSQLite, idB),
		"third": selects(authority.KindSQLite, "sqlite:00000000000000000000000000000003"),
	}[state]
}

func (s scene) locate() states.Position { return states.Locate(s.found()) }

// found is what a command gathers of a scene.
func (s scene) found() (states.LoadedManifest, states.Facts) {
	o := fence.Observation{
		WriterFence: fence.WriterFence{State: fence.WriterFenceEngaged, ID: "loopx"},
		Selector:    selectorView(s.selector),
	}
	at := func(g states.StoreStatus) bool {
		return g.Where == states.WhereHome || g.Where == states.WhereTwo
	}
	o.Journal, o.Database = at(s.a), at(s.b) || s.selector == "third"
	switch s.selector {
	case "A":
		o.Selected, o.SelectedErr = s.a.Identity, s.a.Err
	case "B":
		o.Selected, o.SelectedErr = s.b.Identity, s.b.Err
	case "third":
		o.Selected = o.Selector.Selection.StoreIdentity
	}
	return states.LoadedManifest{Manifest: s.manifest(), Err: s.record},
		states.Facts{Observation: o, A: s.a, B: s.b, Holds: s.holds,
			Begin: request.Request{To: request.Target{Kind: authority.KindSQLite}}}
}

// What status says of a position, and the facts that decide it.
func TestLocate(t *testing.T) {
	away := fmt.Errorf("no answer: %w", authority.ErrUnavailable)
	fenced := home(idB, 7)
	fenced.Fence = "loopx-migrate:mig-1:rollback"
	lost := home(idB, 0)
	lost.Err = away
	for _, c := range []struct {
		name  string
		scene scene
		state string
		exit  failure.Kind
		facts string // leg, reached, walk, selector, leads
	}{
		{"never migrated", scene{selector: "absent", a: home(idA, 5)}, "none", 0,
			"none live standing; as A wants it, A"},
		{"not asked", scene{selector: "absent", a: states.StoreStatus{Where: states.WhereHome}}, "blocked", 7,
			"none live standing; as A wants it, A"},
		{"frozen", scene{phase: manifest.PhaseFrozen, selector: "frozen", a: home(idA, 5)}, "frozen", 6,
			"forward closed standing; frozen by us, nobody"},
		{"half exchanged",
			scene{phase: manifest.PhaseVerified, died: "promote", selector: "frozen", a: a5, b: b5},

			"unfinished", 6, "forward exchanged died going on; frozen by us, nobody"},
		{"published, not recorded",
			scene{phase: manifest.PhaseVerified, died: "promote", selector: "B", a: aside(a5), b: b5},

			"unfinished", 0, "forward opened died going on; as B wants it, B"},
		{"promoted",
			scene{phase: manifest.PhasePromoted, settled: true, selector: "B", a: aside(a5), b: home(idB, 9)},

			"promoted", 0, "forward settled standing; as B wants it, B"},
		{"promoted and away", scene{phase: manifest.PhasePromoted, settled: true, selector: "B", b: lost},
			"blocked", 7,
			"forward settled standing; as B wants it, nobody"},
		{"promoted and rewound",
			scene{phase: manifest.PhasePromoted, settled: true, selector: "B", b: home(idB, 3)}, "blocked", 6,
			"forward settled standing; as B wants it, B"},
		{"fence left over", scene{phase: manifest.PhasePromoted, settled: true, selector: "B", b: fenced},
			"record_outdated", 6,
			"forward settled standing; as B wants it, B"},
		{"selector removed", scene{phase: manifest.PhaseFrozen, selector: "absent", a: home(idA, 5)}, "fence_lost",
			0,
			"forward closed standing; as A wants it, A"},
		{"way back, nothing published",
			scene{phase: manifest.PhaseExported, back: true, died: "rollback", selector: "frozen back",
				a: staged(home(idA, 7)), b: b7},

			"unfinished", 6, "back proved died going on; frozen by us, nobody"},
		{"way back, published",
			scene{phase: manifest.PhaseExported, back: true, died: "rollback", selector: "absent",
				a: home(idA, 8), b: aside(b7)},

			"unfinished", 0, "back opened died going on; as A wants it, A"},
		{"another's fence", scene{selector: "foreign", a: home(idA, 5)}, "record_missing", 6,
			"none live standing; frozen by another migration, nobody"},
		{"record torn",
			scene{phase: manifest.PhaseFrozen, record: errors.New("torn"), selector: "absent", a: home(idA, 5)},
			"record_unreadable", 0,
			"none live standing; as A wants it, A"},
	} {
		p := c.scene.locate()
		facts := fmt.Sprintf("%s %s %s; %s, %s", p.Leg, p.Reached, p.Walk, p.Selector, p.Leads)
		if p.State() != c.state || p.Exit() != c.exit || facts != c.facts {
			t.Errorf(
				"%s: %s, exit %d, %s\nwant %s, exit %d, %s",
				c.name,
				p.State(),
				p.Exit(),
				facts,
				c.state,
				c.exit,
				c.facts,
			)
		}
	}
}
