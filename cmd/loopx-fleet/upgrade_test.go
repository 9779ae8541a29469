//go:build compat

package main

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// The released programs install a fleet, move the first wave of one plan and approve another. This release finishes both.
func TestAPlanOfTheLastReleaseFinishes(t *testing.T) {
	o := newOneHostFleet(t, 3)
	site, north := o.site, o.site.Hosts[0]
	owner := person{t, site.Server.URL("postgres", "loopx_admin"), released.Program(t, "1e0fbee", "loopx-fleet")}
	db := pgtest.Database{Cluster: &pgtest.Cluster{Cluster: site.Server}, Name: "postgres"}
	db.Exec(t, "DROP SCHEMA loopx_fleet, loopx_fleet_river CASCADE")
	owner.types(0, "install")
	owner.types(0, "host", "add", "north", "loopx_fleet_north")
	today := site.Program
	site.Program, north.Flags = owner.program, []string{"--program=" + released.Program(t, "1e0fbee", "loopx-migrate")}
	t.Setenv("LOOPX_MIGRATE_LOOPX", "") // that release does not know "none"
	server := owner.command(owner.program, "serve", "--listen=127.0.0.1:0")
	require.NoError(t, errors.Join(server.Start(), north.Start()))
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return counted(f) == 3 })
	o.mustRun("plan", "autumn", "--to", "sqlite", "--max-stall", "1m", "--soak", "0s", "--second-person", "--registry", "pier-3")
	o.waitForState(fleet.Ready, 1)
	owner.pastes(owner.types(0, "plan", "autumn"))
	o.mustRun("plan", "spring", "--to", "sqlite", "--max-stall", "1m")
	o.waitForState(fleet.Ready, 2)
	start := o.mustRun("start", "spring").Facts.Start
	o.mustRun("start", "spring", "--digest", start.Digest, "--execute")
	o.waitUntil(3*time.Minute, func(fleet.Snapshot) bool { return db.Text(t, "SELECT count(*)::text FROM loopx_fleet.evidence") == "1" })
	report := t.TempDir()
	o.mustRun("report", "spring", "--to", report)

	owner.program = today
	owner.types(0, "install")
	o.mustRun("status") // the old program, on the new tables
	require.NoError(t, errors.Join(server.Process.Signal(os.Interrupt), server.Wait()))
	site.Program = today
	_, err := site.Serve()
	require.NoError(t, err)
	commit(t, at(t, site, start.Waves[0].First[0]), "ends-the-soak")
	// The old agent completes its Goal and cannot answer the gate.
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].Gate.Pending == 1 })
	north.Kill()
	north.Flags = nil
	t.Setenv("LOOPX_MIGRATE_LOOPX", "none")
	require.NoError(t, north.Start())
	o.mustRun("start", "autumn", "--waves", "rest", "--digest", o.mustRun("start", "autumn", "--waves", "rest").Facts.Start.Digest, "--execute")
	o.waitForState(fleet.Moved, 1)
	commit(t, at(t, site, start.Waves[1].First[0]), "ends-the-soak")
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].Phase == fleet.Done && f.Plans[1].Phase == fleet.Done })
	o.mustRun("verify", report)
	if r := o.writeAndReadReport("spring"); r.Plan.States()[fleet.Settled] != 2 || r.Stalls.Total() != 2 {
		t.Errorf("%+v, %+v", r.Plan, r.Stalls)
	}
}
