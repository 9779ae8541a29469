package main

import (
	"database/sql"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The first Goal loses its store while it is watched, and later its receipts, when its wave is long complete.
func TestADamagedCanaryStopsThePlan_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	o := newOneHostFleet(t, 2)
	_, err := o.site.Serve()
	require.NoError(t, errors.Join(err, o.site.Hosts[0].Start()))
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return counted(f) == 2 })
	o.mustRun("plan", "spring", "--to", "sqlite", "--max-stall", "1m")
	o.waitForState(fleet.Ready, 2)
	start := o.mustRun("start", "spring").Facts.Start
	name := start.Waves[0].First[0]
	canary, other := at(t, o.site, name), at(t, o.site, start.Waves[1].First[0])
	stops := func(code string) {
		t.Helper()
		o.waitForState(fleet.Unhealthy, 1)
		if s := o.run("status"); s.Exit != 6 || !strings.Contains(s.Sentence, name) || !strings.Contains(s.Sentence, code) || s.Facts.Fleet.Plans[0].Phase != fleet.Stopped {
			t.Fatalf("exit %d: %s", s.Exit, s.Sentence)
		}
	}
	o.mustRun("start", "spring", "--plan-digest", start.Digest, "--execute")
	o.soaks()
	require.NoError(t, os.Rename(canary.SQLiteDir(), canary.SQLiteDir()+".away"))
	stops("selected_store_missing")
	if _, err := os.Stat(other.Journal()); err != nil {
		t.Fatal("the second wave has moved:", err)
	}
	require.NoError(t, os.Rename(canary.SQLiteDir()+".away", canary.SQLiteDir()))
	commit(t, canary, "ends-the-soak")
	o.mustRun("retry", "spring", name)
	o.mustRun("continue", "spring")
	o.waitForState(fleet.Settled, 1)
	o.waitForState(fleet.Moved, 1)

	db, err := sql.Open("sqlite", canary.Database()+"?_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "UPDATE commits SET receipts = '[]' WHERE cursor = 2")
	require.NoError(t, errors.Join(err, db.Close()))
	commit(t, other, "ends-the-soak")
	stops("manifest_not_proved")
	for _, g := range o.writeAndReadReport("spring").Goals {
		if (g.Move.State == fleet.Unhealthy) != (g.String() == name) {
			t.Errorf("the report has %s as %s", g.Key, g.Move.State)
		}
	}
}

// soaks waits until a Goal has passed its first checks and is watched.
func (o *operator) soaks() {
	o.t.Helper()
	o.waitUntil(3*time.Minute, func(fleet.Snapshot) bool {
		list, _, err := o.ledger.Goals(o.t.Context(), fleet.Filter{State: "moved"}, "goal", 0, 1)
		return err == nil && len(list) == 1 && list[0].Move.Code == "not_used_yet"
	})
}
