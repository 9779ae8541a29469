package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestFailoverThatLosesAWholeCutoverLeadsToTheRollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	primary := pgtest.Own(t)
	m := newServerUserOf(t, primary.Database(t))
	standby := m.DB.On(primary.Standby(t))
	m.DB.Exec(t, "ALTER DATABASE "+m.DB.Name+" SET synchronous_commit = remote_apply")
	name := new(pgtest.Network)
	port := name.Start(t, primary)
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(m.role, port))
	m.connectAgents(t, port)
	primary.WaitForNobody(t)
	standby.Exec(t, "ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()")
	clitest.Await(t, "the standby is cut off", func() bool {
		return standby.Text(t, "SELECT count(*)::text FROM pg_stat_wal_receiver") == "0"
	})
	m.Sh("loopx-migrate cutover --to postgres --tenant t1" + waiveAndMove)
	SavePassword(t, m.DB, m.role)
	(&ServerCase{Database: m.DB, Goal: fixture.HistoryGoal, Operator: m.role}).CommitTo(t, "lost")

	name.Redirect(standby.Cluster)
	m.underCron().RunCLI("status --all").Want(t, 7, "standby").WantAbsent(t, "password", "rollback")
	standby.Promote(t)

	m.underCron().RunCLI("status --all").Want(t, 6, "lacks commits").WantAbsent(t, "password")
	for _, shell := range []ServerUser{m, m.underCron()} {
		status := shell.RunCLI("status").Want(t, 6).WantAbsent(t, "password")
		assert.Regexp(t, "loopx-migrate rollback.*put PostgreSQL back", status.Unwrapped())
	}
	m.RunJSON(append(m.Ask("status").NextAccepted(t), "--yes")...).OK(t)
	m.RunCLI("status").Want(t, 0, "LIVE on the journal")
}
