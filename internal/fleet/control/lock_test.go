package control

import (
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// Whoever has the password of an agent can leave a transaction open that has locked a plan and a job.
func TestALockHoldsUpOnePlanAlone_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	w := newWorld(t, 1, 1)
	for name, host := range map[string]string{"first": "north", "second": "south"} {
		w.must(w.operator.Draft(t.Context(), fleet.Plan{Name: name, Target: "sqlite"}, []fleet.Key{goal(host, 1)}))
	}
	w.say(fleet.Progress{State: fleet.Ready}, all)
	for _, name := range []string{"first", "second"} {
		s, err := Preview(t.Context(), w.operator, name, "rest")
		w.must(err)
		w.must(second(Execute(t.Context(), w.operator, name, "rest", s.Digest)))
	}
	tx, err := w.agents["north"].Pool.Begin(t.Context())
	w.must(err)
	for _, statement := range []string{
		"UPDATE loopx_fleet.progress SET state = 'incident'", // the trigger locks the plan
		"UPDATE loopx_fleet_river.river_job SET metadata = '{}'",
	} {
		_, err := tx.Exec(t.Context(), statement)
		w.must(err)
	}
	hasty, err := ledger.Open(t.Context(), w.site.URL(ledgertest.Operator)+" lock_timeout=500ms")
	w.must(err)
	defer hasty.Close()
	w.refused(advanceAllPlans(t.Context(), hasty, time.Now()), "lock_timeout", "")
	if got := w.begun(); len(got) != 1 || got[0] != "south/harbour/g1" {
		t.Error("begun:", got)
	}
	w.must(tx.Rollback(t.Context()))
	w.must(advanceAllPlans(t.Context(), w.operator, time.Now()))
	if got := w.begun(); len(got) != 2 {
		t.Error("begun after the lock:", got)
	}
}
