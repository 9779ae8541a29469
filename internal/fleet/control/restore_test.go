package control

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// A plan ran when the database was dumped, and was stopped later. Restored, it must not run again by itself.
func TestARestoredPlanIsStopped_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	w := newWorld(t, 2, 0)
	if _, err := os.Stat(w.site.DB.Program("psql")); errors.Is(err, fs.ErrNotExist) {
		t.Skip("this server has no psql and no pg_dump")
	}
	w.started("spring", "1,rest")
	_, err := w.operator.Pool.Exec(t.Context(), "UPDATE loopx_fleet_river.river_job SET state = 'running', attempted_at = now()")
	w.must(err)
	restored := w.site.DB.Cluster.Database(t)
	dump := exec.CommandContext(t.Context(), w.site.DB.Program("pg_dump"), w.site.DB.DSN(pgtest.Admin))
	load := exec.CommandContext(t.Context(), w.site.DB.Program("psql"), "-q", "-v", "ON_ERROR_STOP=1", "-o", os.DevNull, restored.DSN(pgtest.Admin))
	load.Stdin, err = dump.StdoutPipe()
	w.must(err)
	load.Stderr = os.Stderr
	w.must(errors.Join(dump.Start(), load.Run(), dump.Wait()))

	open := func(who string) *ledger.Ledger {
		l, err := ledger.Open(t.Context(), restored.DSN(w.site.Role(who)))
		w.must(err)
		t.Cleanup(l.Close)
		return l
	}
	// An agent that asks before any server has looked finds it stopped.
	request := w.open()["north/harbour/g1"].ID
	if _, plan, err := open("north").Item(t.Context(), request); err != nil || plan.Phase != fleet.Stopped {
		t.Error(plan, err)
	}
	if got := w.phase("spring"); got != fleet.Moving {
		t.Error("the plan that was dumped is", got)
	}
	w.operator = open(ledgertest.Operator)
	w.must(open("north").Retake(t.Context(), "north"))
	w.must(advanceAllPlans(t.Context(), w.operator, time.Now()))
	var events, jobs int
	w.must(w.operator.Pool.QueryRow(t.Context(), `SELECT (SELECT count(*) FROM loopx_fleet.event WHERE what LIKE 'stopped: the database was restored%'),
		(SELECT count(*) FROM loopx_fleet_river.river_job WHERE state = 'available')`).Scan(&events, &jobs))
	if events != 1 || jobs != 0 {
		t.Errorf("%d events, want 1; %d jobs for a stopped plan", events, jobs)
	}
	w.must(second(Continue(t.Context(), w.operator, "spring")))
	w.tick()
	if n := w.count("loopx_fleet_river.river_job WHERE state = 'available'"); n != 1 {
		t.Errorf("%d jobs replace the one that was running for the released Goal", n)
	}
	if got := w.phase("spring"); got != fleet.Moving {
		t.Error("after continue it is", got)
	}
}
