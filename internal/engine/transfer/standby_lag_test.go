package transfer_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestBackupFromAStandbyWaitsOutOrdinaryLag_Slow(t *testing.T) {
	primary := pgtest.Own(t)
	d := primary.Database(t)
	m, server := changeServerStore(t, d)
	standby := d.On(primary.Standby(t))
	primary.WaitForNobody(t)
	standby.Exec(t, "ALTER SYSTEM SET recovery_min_apply_delay = '2s'", "SELECT pg_reload_conf()")
	require.NoError(t, m.direct(server, "on-its-way"))
	m.status()
	m.options.Postgres = urlOf(standby, pgtest.Admin)

	assert.NoError(t, m.runRequest(exportTo(t.TempDir())))
}
