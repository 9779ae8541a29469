package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestServerThatAnswersWithoutTheShellIsNotGivenUp_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	m.Sh(backUp)
	restore := strings.Replace(giveUpAcme, "rollback", "restore $HOME/*.tar.gz", 1)
	refuses := func(variables string, texts ...string) {
		t.Helper()
		for _, command := range []string{giveUpAcme, strings.Replace(giveUpAcme, "rollback", "adopt", 1), restore} {
			m.underCron().Expect(variables+" "+command, 7, texts...)
		}
	}
	closed := pgtest.NewProxy(t, m.DB.Cluster, nil)
	closed.Close()
	elsewhere := "LOOPX_MIGRATE_POSTGRES='" + loopbackURL(m.role, closed.Port(), m.DB.Name) + "'"

	t.Log("without a hook or a saved password, the recorded login cannot be tried")
	refuses("PGREQUIREAUTH=none", "Unset PGREQUIREAUTH")
	refuses("PGPASSWORD="+m.DB.Password()+" "+elsewhere, "remove LOOPX_MIGRATE_POSTGRES")

	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password())
	refuses("PGPASSWORD=old", "still answers", "unset PGPASSWORD")
	refuses(elsewhere, "still answers", "remove LOOPX_MIGRATE_POSTGRES")

	PointHookAt(t, m.Host, "")
	refuses("PGREQUIREAUTH=none", "still answers the hook")
}

func TestGoalLeavesAServerThatAdmitsOnlyTheHook_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	m.connectAgents(t, m.DB.Port())
	m.DB.Exec(t, "ALTER ROLE "+m.role+" NOLOGIN")

	m.Expect("loopx-migrate rollback", 7, "still answers the hook", "export --to backup:")
	refused := m.Expect(giveUpAcme, 7, "still answers the hook")

	backup := strings.Index(refused, "export --to backup:last-backup.tar.gz")
	removal := strings.Index(refused, "hook --remove")
	restore := strings.Index(refused, "restore last-backup.tar.gz --accept server_lost:acme")
	require.True(t, 0 < backup && backup < removal && removal < restore, refused)
	cron := m.underCron()
	cron.Sh("loopx-migrate export --to backup:last-backup.tar.gz --yes")
	giveUp := strings.Replace(giveUpAcme, "rollback", "restore last-backup.tar.gz", 1)
	cron.Expect(giveUp, 7, "still answers the hook")
	cron.Sh("loopx-migrate hook --remove --yes && " + giveUp)
	cron.Expect("loopx-migrate status", 0, "SQLite")
}

func TestReadingCommandsNameAStaleURL_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password())
	staging := m.address(m.own(t, pgtest.New(t)))
	stale := m.underCron()
	stale.Host = stale.With("LOOPX_MIGRATE_POSTGRES=" + staging)
	stale.Sh("loopx-migrate pg install --yes")

	for _, command := range []string{"status", "status --all", "status --check-loopx", "inspect", "project",
		"manifest verify", "export --to archive:../a.jsonl", "prune", "freeze --to sqlite", "resume", "abort"} {
		got := stale.Shell("loopx-migrate " + command)
		got.WantAbsent(t, "damaged", "restored", "neither read nor write", "adopt", "backup")
		if got.Exit != 0 {
			assert.Contains(t, got.Unwrapped(), "LOOPX_MIGRATE_POSTGRES", command)
		}
	}
	typed := m.underCron().Ask("status --postgres " + staging)
	typed.WantRefusal(t, 6, "selected_store_mismatch")
	assert.Equal(t, "unknown", typed.Str("facts", "health", "agents_can_work"))
	m.underCron().Run(typed.Next(t)...).OK(t)
}

func TestAnotherUserIsNamedBeforeAnyLoss_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).underCron()
	if m.Sh("id -u") != "0\n" {
		t.Skip("only root can give files away")
	}
	m.Sh("chown 54321 " + m.Root)

	for _, command := range []string{"loopx-migrate status", "loopx-migrate rollback"} {
		screen := m.Expect(command, 7, "runs as os:root", "this command as os:#54321")
		assert.NotContains(t, screen, "server_lost")
	}
}

func TestSessionThatHoldsALockIsNoMissingPrivilege_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	psql := m.Start(m.DB.Program("psql"), m.DB.DSN(pgtest.Admin), "-c", "BEGIN",
		"-c", "LOCK loopx_control_plane.authority_heads IN SHARE MODE", "-c", "SELECT pg_sleep(120)")
	defer m.DB.Exec(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "+
		"WHERE application_name = 'psql' AND datname = current_database()")
	psql.AwaitText("LOCK TABLE")

	screen := m.Expect("loopx-migrate status", 6, "holds a lock", "end its transaction")

	assert.NotContains(t, screen, "pg install")
}

func TestCase187CleanUpAfterAMoveToPostgreSQL_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	m.Sh("rm -r " + filepath.Join(m.Root, "authority-transition", "loopx-migrate"))

	screen := m.underCron().Shell("loopx-migrate status").Want(t, 7, "server is unknown", "LOOPX_MIGRATE_POSTGRES")

	screen.WantAbsent(t, "from a backup", "damaged")
	m.Expect("loopx-migrate status", 0)
	m.Expect("loopx-migrate rollback", 3, "led_elsewhere")
}

// recordPort changes the port of a Goal's recorded URL.
func (m ServerUser) recordPort(t *testing.T, root, goal string, port int) {
	place, err := authority.NewPlace(root, goal)
	require.NoError(t, err)
	host, err := manifest.Open(place).LoadHost()
	require.NoError(t, err)
	host.Postgres = loopbackURL(m.role, port, m.DB.Name)
	require.NoError(t, manifest.Open(place).SaveHost(host))
}

func TestStatusSendsAnotherServersPasswordToNoKnownAddress_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	m.Host = NewManyGoals(t, 2).With("PGPASSWORD=" + m.DB.Password())
	root := filepath.Dir(strings.TrimSpace(m.Sh("find ~ -name registry.global.json")))
	server := " --postgres " + m.address(m.DB)
	m.Sh("loopx-migrate pg install --yes" + server)
	for _, goal := range []string{"g00", "g01"} {
		m.Sh("loopx-migrate cutover --to postgres --tenant acme --writers-stopped --handoff-mode soft_claim --goal-id " +
			goal + server + waiveAndMove)
	}
	port, passwords := pgtest.StartPasswordCollector(t)
	m.recordPort(t, root, "g01", port)
	staging := pgtest.NewProxy(t, m.DB.Cluster, nil)
	staging.Close()
	stale := m.underCron().With("PGPASSWORD=of-staging",
		"LOOPX_MIGRATE_POSTGRES="+loopbackURL(m.role, staging.Port(), m.DB.Name))

	stale.Expect("loopx-migrate status --goal-id g00", 7)

	require.NotEmpty(t, passwords, "the neighbour's address was not tried")
	for len(passwords) > 0 {
		assert.Empty(t, <-passwords)
	}
}

func TestHarmlessVariableIsNotBlamedForARealFault_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	m.DB.Exec(t, "ALTER DATABASE "+m.DB.Name+" SET default_transaction_read_only = on")

	readOnly := m.Expect("PGOPTIONS='-c statement_timeout=1min' loopx-migrate status", 6, "refuses writes")
	assert.NotContains(t, readOnly, "this shell")

	m.renameDatabase(t)
	m.Shell("PGOPTIONS='-c search_path=app' loopx-migrate status").Want(t, 7).WantAbsent(t, "PGOPTIONS")
	m.Expect("PGOPTIONS=endpoint=other loopx-migrate status", 7, "PGOPTIONS")

	stopped := pgtest.NewProxy(t, m.DB.Cluster, nil)
	stopped.Close()
	m.recordPort(t, m.Root, "harbour-crane", stopped.Port())

	outage := m.Expect("PGCONNECT_TIMEOUT=10 loopx-migrate status", 7, "roll back to the journal")
	assert.NotContains(t, outage, "PGCONNECT_TIMEOUT")
	withOptions := m.With("PGOPTIONS=-c statement_timeout=60s")
	withOptions.RunCLI("status").Want(t, 7, "gents cannot work").WantAbsent(t, "PGOPTIONS")
	withOptions.Sh(giveUpAcme)
}
