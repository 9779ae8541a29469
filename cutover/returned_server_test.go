package cutover_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Other hosts may keep writing to a server that was given up and has come back. That must not keep it open.
func TestAReturnedServerIsClosedWhileOtherHostsCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	r, db := newRig(t, "goal-file-v1"), pgtest.New(t)
	r.installSchema(db)
	r.migrateToServer()
	renameDatabase := func(from, to string) {
		(&pgtest.Database{Cluster: db.Cluster, Name: "postgres"}).Exec(t,
			"SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datname = '"+from+"'", "ALTER DATABASE "+from+" RENAME TO "+to)
	}
	renameDatabase(db.Name, db.Name+"_lost")
	holds, err := r.tryRunAcceptingHolds(cutover.Request{Command: cutover.CommandAdopt})
	renameDatabase(db.Name+"_lost", db.Name)
	if err != nil || !slices.Equal(holds, []string{"server_lost"}) {
		t.Fatalf("giving the server up: holds %v, %v", holds, err)
	}

	execute, _ := r.previewAdoption()
	otherHost, stop := r.commitBeforeEveryOpen()
	otherHost.server = side.Ref{Kind: authority.KindPostgreSQL, Goal: r.flow.Place.GoalID(), Server: r.flow.Server, Tenant: tenant, Access: side.AccessWrite}
	_, err = beside.Adopt(t.Context(), r.flow, execute)
	stop()
	if err != nil || len(otherHost.acknowledged) == 0 {
		t.Fatalf("after %d commits of another host: %v", len(otherHost.acknowledged), err)
	}
	if otherHost.tryCommit() == nil {
		t.Error("the server still takes commits")
	}
	kept := db.Text(t, "SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_quarantine_commits WHERE operation_id LIKE 'agent-%'")
	if want := strconv.Itoa(len(otherHost.acknowledged)); kept != want {
		t.Errorf("of the other host's %s commits, %s are in the quarantine", want, kept)
	}
}
