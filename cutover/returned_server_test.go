package cutover_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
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
	r := newTinyRig(t)
	db := pgtest.New(t)
	r.installSchema(db)
	r.cutoverToServer()

	bringBack := hideDatabase(t, db)
	holds, err := r.tryRunAcceptingHolds(cutover.Request{Command: cutover.CommandAdopt})
	bringBack()
	require.NoError(t, err, "the server could not be given up")
	require.Equal(t, []string{"server_lost"}, holds, "adopt has the wrong holds")

	request, _ := r.previewAdoption()
	otherHost, stop := r.commitBeforeEveryOpen()
	otherHost.server = side.Ref{
		Kind:   authority.KindPostgreSQL,
		Goal:   goal,
		Server: r.flow.Server,
		Tenant: tenant,
		Access: side.AccessWrite,
	}
	_, err = beside.Adopt(t.Context(), r.flow, request)
	stop()

	require.NoError(t, err, "the server could not be closed")
	require.NotEmpty(t, otherHost.acknowledged, "the other host committed nothing")
	assert.Error(t, otherHost.tryCommit(), "the server still takes commits")
	quarantined := db.Text(t, `SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_quarantine_commits
		WHERE operation_id LIKE 'agent-%'`)
	assert.Equal(t, strconv.Itoa(len(otherHost.acknowledged)), quarantined, "the other host's commits were not kept")
}
