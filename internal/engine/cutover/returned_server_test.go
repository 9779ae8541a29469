package cutover_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// hideDatabase ends a database's sessions and renames it. The returned function gives it its name back.
func hideDatabase(t *testing.T, db *pgtest.Database) (bringBack func()) {
	maintenance := &pgtest.Database{Cluster: db.Cluster, Name: "postgres"}
	rename := func(from, to string) {
		maintenance.Exec(t,
			"SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datname = '"+from+"'",
			"ALTER DATABASE "+from+" RENAME TO "+to)
	}
	rename(db.Name, db.Name+"_lost")
	return func() { rename(db.Name+"_lost", db.Name) }
}

// Other hosts may keep writing to a server that was given up and has come back. That must not keep it open.
func TestReturnedServerIsClosedWhileOtherHostsCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	r := rig.NewTiny(t)
	db := pgtest.New(t)
	r.InstallSchema(db)
	r.CutoverToServer()

	bringBack := hideDatabase(t, db)
	holds, err := r.TryRunAcceptingHolds(request.Request{Command: request.CommandAdopt})
	bringBack()
	require.NoError(t, err, "the server could not be given up")
	require.Equal(t, []string{"server_lost"}, holds, "adopt has the wrong holds")

	request, _ := r.PreviewAdoption()
	otherHost, stop := r.CommitBeforeEveryOpen()
	otherHost.Server = driver.Ref{
		Kind:   authority.KindPostgreSQL,
		Goal:   rig.Goal,
		Server: r.Flow.Server,
		Tenant: rig.Tenant,
		Access: driver.AccessWrite,
	}
	_, err = adopt.Run(t.Context(), r.Flow, request)
	stop()

	require.NoError(t, err, "the server could not be closed")
	require.NotEmpty(t, otherHost.Acknowledged, "the other host committed nothing")
	assert.Error(t, otherHost.TryCommit(), "the server still takes commits")
	quarantined := db.Text(t, `SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_quarantine_commits
		WHERE operation_id LIKE 'agent-%'`)
	assert.Equal(t, strconv.Itoa(len(otherHost.Acknowledged)), quarantined, "the other host's commits were not kept")
}
