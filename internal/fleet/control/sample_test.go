package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// checks are the pending health checks, as the agents read them.
func (w *world) checks() (items []fleet.Item) {
	w.Helper()
	for _, l := range w.agents {
		var ids []string
		w.must(l.Pool.QueryRow(w.Context(), "SELECT array_agg(request::text) FROM loopx_fleet.health WHERE pending").Scan(&ids))
		for _, id := range ids {
			item, _, err := l.Item(w.Context(), id)
			w.must(err)
			items = append(items, item)
		}
	}
	return items
}

func TestAGateAsksLoopXAboutTheLastWaveAndOneGoalOfEachHost_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const waves, size = 4, 4 // each wave has Goals of both hosts
	w := newWorld(t, 8, 8)
	w.started("spring", strings.Repeat(fmt.Sprint(size, ","), waves-1)+"rest")
	var skipped fleet.Item
	for wave := 1; wave <= waves; wave++ {
		w.say(fleet.Progress{State: fleet.Settled}, released)
		w.tick()
		checks, sample := w.checks(), map[string]int{}
		for _, item := range checks {
			switch {
			case item.SkipLoopX && item.Wave == wave:
				t.Errorf("gate %d skips LoopX for %s of its own wave", wave, item.Key)
			case item.SkipLoopX:
				skipped = item
			case item.Wave < wave:
				sample[item.Host]++
			}
		}
		if want := min(wave-1, 1); len(checks) != wave*size || sample["north"] != want || sample["south"] != want {
			t.Fatalf("gate %d: %d checks, and LoopX is asked about these earlier Goals: %v", wave, len(checks), sample)
		}
		if wave < waves {
			w.pass()
		}
	}
	w.must(Retry(t.Context(), w.operator, "spring", skipped.Key))
	if item, _, err := w.agents[skipped.Host].Item(t.Context(), skipped.ID); err != nil || item.SkipLoopX {
		t.Errorf("a retry skips LoopX: %v", err)
	}
}
