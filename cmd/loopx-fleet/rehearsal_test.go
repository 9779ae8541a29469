//go:build scale

package main

import (
	"errors"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/demo"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// A legacy Goal is rehearsed, moves to PostgreSQL under an approval, and comes back by the commands that are printed.
func TestALegacyGoalRehearsedAndRolledBack(t *testing.T) {
	o := newOneHostFleet(t, 0)
	target, err := tour.Server(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, target.Remove()) }()
	server := pgstore.Server{DSN: target.URL("postgres", "loopx_admin")}
	db, err := server.Database()
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "DROP SCHEMA loopx_control_plane CASCADE") // a private server has v0
	require.NoError(t, errors.Join(err, db.Close()))
	inV1 := pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Format: pgstore.FormatV1}
	_, err = pgstore.Install(t.Context(), server, inV1)
	require.NoError(t, err)
	north := o.site.Hosts[0]
	north.Registries = []string{filepath.Join(fixture.Copy(t, "legacy/soft"), "project", ".loopx", "registry.json")}
	north.Flags = []string{"--postgres=" + target.URL("postgres", "loopx_admin"), "--tenant=harbour"}
	_, err = o.site.Serve()
	require.NoError(t, errors.Join(err, north.Start()))
	author, approver := person{t, o.site.Server.URL("postgres", demo.Operator), o.site.Program}, person{t, o.site.Server.URL("postgres", "loopx_admin"), o.site.Program}
	shown := func(out string) string { t.Log("\n" + out); return out }
	run := func(plan string, codes ...string) {
		o.waitForState(fleet.Held, 1)
		shown(author.types(0, "plan", plan))
		o.mustRun(append([]string{"accept", plan, "--owner", "the test", "--reason", "the Goal is disposable"}, codes...)...)
		o.waitForState(fleet.Ready, 1)
		author.types(3, "start", plan)
		author.pastes(author.pastes(approver.pastes(shown(approver.types(0, "plan", plan)))))
		o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].Phase == fleet.Done })
	}
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return counted(f) == 1 })
	o.mustRun("plan", "spring", "--to", "postgres", "--max-stall", "1m", "--soak", "0s", "--second-person", "--writers-stopped", "--rehearse")
	run("spring", "needs_service_runtime", "loopx_0_5_1_seen")
	author.pastes(shown(author.types(0, "rollback", "spring", "1")))
	run("spring-rollback-1", "legacy_read_only_in_loopx_2_1")
	shown(author.types(0, "status", "spring"))
	if g := o.writeAndReadReport("spring").Goals[0]; g.Authority != "legacy" || g.Standing != fleet.GoalLive || g.Move.State != fleet.TakenBack {
		t.Errorf("%+v, %+v", g, g.Move)
	}
	folder := t.TempDir()
	o.mustRun("report", "spring", "--to", folder)
	pages, err := exec.Command("grep", "-rl", "not_included", folder).Output()
	require.Error(t, err, "the evidence lacks its rehearsal: %s", pages)
	require.NoError(t, exec.Command("grep", "-rq", "loopx_migrate_rehearsal", folder).Run())
}
