package control

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// world is a fleet whose agents are pretended.
type world struct {
	*testing.T
	site     *ledgertest.Site
	operator *ledger.Ledger
	agents   ledgertest.Agents
}

// newWorld has the hosts north and south, with some Goals each: north/harbour/g1, g2, ... in files.
func newWorld(t *testing.T, north, south int) *world {
	w := &world{T: t, site: ledgertest.New(t, "north", "south")}
	w.operator, w.agents = w.site.As(t, ledgertest.Operator), w.site.Agents(t, "north", "south")
	for host, count := range map[string]int{"north": north, "south": south} {
		var goals []fleet.Goal
		for i := range count {
			goals = append(goals, fleet.Goal{Key: goal(host, i+1), Authority: "file", Live: true})
		}
		w.agents.Report(t, host, goals...)
	}
	return w
}

func goal(host string, n int) fleet.Key {
	return fleet.Key{Host: host, Registry: "harbour", Goal: fmt.Sprint("g", n)}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) refused(err error, reason, part string) {
	w.Helper()
	if ledgertest.Reason(err) != reason || !strings.Contains(err.Error(), part) {
		w.Errorf("want %s with %q, got %v", reason, part, err)
	}
}

// open are the open requests, by Goal.
func (w *world) open() map[string]fleet.Item {
	w.Helper()
	items := map[string]fleet.Item{}
	for _, item := range w.agents.Open(w) {
		items[item.Key.String()] = item
	}
	return items
}

func (w *world) say(p fleet.Progress, which func(fleet.Item) bool) {
	w.Helper()
	w.agents.Say(w, p, which)
}

func all(fleet.Item) bool           { return true }
func released(item fleet.Item) bool { return item.Released != nil }
func is(host string, n int) func(fleet.Item) bool {
	return func(item fleet.Item) bool { return item.Key == goal(host, n) }
}

// tick looks at the plans as two servers do at once.
func (w *world) tick() {
	w.Helper()
	done := make(chan error)
	go func() { done <- advanceAllPlans(w.Context(), w.operator, time.Now()) }()
	w.must(advanceAllPlans(w.Context(), w.operator, time.Now()))
	w.must(<-done)
}

// pass lets a gate ask for its checks, and all of them pass.
func (w *world) pass() {
	w.Helper()
	w.tick()
	w.agents.Check(w, fleet.Health{})
	w.tick()
}

// begun are the Goals that may move.
func (w *world) begun() []string {
	w.Helper()
	items := w.open()
	maps.DeleteFunc(items, func(_ string, item fleet.Item) bool { return !released(item) })
	return slices.Sorted(maps.Keys(items))
}

// started is a plan of all Goals that has just begun.
func (w *world) started(name, waves string) {
	w.Helper()
	_, err := Draft(w.Context(), w.operator, fleet.Plan{Name: name, Target: "sqlite"}, fleet.Filter{}, nil)
	w.must(err)
	w.say(fleet.Progress{State: fleet.Ready}, all)
	s, err := Preview(w.Context(), w.operator, name, waves)
	w.must(err)
	_, err = Execute(w.Context(), w.operator, name, waves, s.Digest)
	w.must(err)
	w.tick()
}

func (w *world) phase(name string) fleet.Phase {
	w.Helper()
	p, err := w.operator.Plan(w.Context(), name)
	w.must(err)
	return p.Phase
}

func (w *world) count(sql string, args ...any) (n int) {
	w.Helper()
	w.must(w.operator.Pool.QueryRow(w.Context(), "SELECT count(*) FROM "+sql, args...).Scan(&n))
	return n
}

func TestWavesOfAPlan(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, 2)
	w.started("spring", "1,3,rest")
	for _, want := range [][]string{
		{"north/harbour/g1"},
		{"north/harbour/g2", "south/harbour/g1", "south/harbour/g2"},
		{"north/harbour/g3"},
	} {
		if got := w.begun(); !slices.Equal(got, want) {
			t.Fatalf("begun: %v, want %v", got, want)
		}
		w.say(fleet.Progress{State: fleet.Moved}, released)
		w.tick()
		if got := w.begun(); !slices.Equal(got, want) {
			t.Fatalf("before all is settled: %v, want %v", got, want)
		}
		w.say(fleet.Progress{State: fleet.Settled}, released)
		w.pass()
	}
	if got := w.phase("spring"); got != fleet.Done || len(w.open()) > 0 {
		t.Error(got, w.open())
	}
	for what, want := range map[string]int{"released wave%": 3, "done:%": 1} {
		if got := w.count("loopx_fleet.event WHERE what LIKE $1", what); got != want {
			t.Errorf("%s: %d events, want %d", what, got, want)
		}
	}
}

func TestNothingBeginsAfterASurprise(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 2)
	ctx := t.Context()
	w.started("spring", "2,rest")
	w.say(fleet.Progress{State: fleet.Settled}, is("north", 1))
	w.say(fleet.Progress{State: fleet.Differs, Sentence: "commit 7 is missing"}, is("south", 1))
	w.tick()
	if got := w.phase("spring"); got != fleet.Stopped || !slices.Equal(w.begun(), []string{"south/harbour/g1"}) {
		t.Fatal(got, w.begun())
	}
	first, err := Continue(ctx, w.operator, "spring")
	w.refused(err, "surprise_open", "south/harbour/g1 (differs): commit 7 is missing")
	if first == nil || first.Key != goal("south", 1) {
		t.Fatal(first)
	}
	before := w.open()["south/harbour/g1"].ID
	w.must(Retry(ctx, w.operator, "spring", goal("south", 1)))
	if now := w.open()["south/harbour/g1"]; now.ID == before || now.Progress.State != fleet.Waiting || now.Released == nil || now.Wave != 1 {
		t.Fatalf("retried as %+v", now)
	}
	w.refused(Retry(ctx, w.operator, "spring", goal("south", 1)), "nothing_to_retry", "is waiting")
	w.say(fleet.Progress{State: fleet.Held}, is("south", 1))
	if n, err := RetryHeld(ctx, w.operator, "spring"); err != nil || n != 1 || w.open()["south/harbour/g1"].Progress.State != fleet.Waiting {
		t.Fatal(n, err)
	}
	w.refused(second(RetryHeld(ctx, w.operator, "spring")), "nothing_held", "")
	_, err = Continue(ctx, w.operator, "spring")
	w.must(err)
	w.tick()
	w.say(fleet.Progress{State: fleet.Incident}, is("south", 1))
	w.refused(Skip(ctx, w.operator, "spring", goal("south", 1), ""), "reason_missing", "--reason")
	w.must(Skip(ctx, w.operator, "spring", goal("south", 1), "its owner looks at it"))
	if _, err = Continue(ctx, w.operator, "spring"); err != nil {
		t.Fatal(err)
	}
	w.pass()
	if want := []string{"north/harbour/g2", "south/harbour/g2"}; !slices.Equal(w.begun(), want) {
		t.Fatal(w.begun(), want)
	}
}

// A standby that takes over can lack the newest jobs, and River gives some up.
func TestLostJobsAreMadeAnew_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 1)
	w.started("spring", "2,rest")
	jobs := func() int { return w.count("loopx_fleet_river.river_job WHERE state = 'available'") }
	if got := jobs(); got != 3 {
		t.Fatalf("%d jobs for 3 Goals", got)
	}
	owner := w.site.As(t, ledgertest.Owner)
	_, err := owner.Pool.Exec(t.Context(), "DELETE FROM loopx_fleet_river.river_job")
	w.must(err)
	w.tick()
	if got := jobs(); got != 2 {
		t.Errorf("%d jobs for the 2 Goals that may move", got)
	}
	w.must(Stop(t.Context(), w.operator, "spring"))
	w.say(fleet.Progress{State: fleet.Moved}, is("north", 1))
	_, err = owner.Pool.Exec(t.Context(), "UPDATE loopx_fleet_river.river_job SET state = 'completed', finalized_at = now()")
	w.must(err)
	w.tick()
	if got := jobs(); got != 1 {
		t.Errorf("%d jobs for a plan that is stopped, where one Goal has moved", got)
	}
}

// The previews of a plan that has not started get new jobs too, until an agent has answered.
func TestLostPreviewsAreMadeAnew_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 4, 0)
	w.must(second(Draft(t.Context(), w.operator, fleet.Plan{Name: "spring", Target: "sqlite"}, fleet.Filter{}, nil)))
	w.say(fleet.Progress{State: fleet.Ready}, is("north", 1))
	w.say(fleet.Progress{State: fleet.Held}, is("north", 2))
	w.say(fleet.Progress{State: fleet.Later}, is("north", 3))
	_, err := w.site.As(t, ledgertest.Owner).Pool.Exec(t.Context(), "DELETE FROM loopx_fleet_river.river_job")
	w.must(err)
	w.tick()
	if got := w.count("loopx_fleet_river.river_job WHERE state = 'available' AND priority = 3"); got != 2 {
		t.Errorf("%d jobs for the 2 Goals that no agent has answered for", got)
	}
}
