package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const (
	blamesURL    = "LOOPX_MIGRATE_POSTGRES is not the Goal's recorded URL"
	moveToSQLite = "loopx-migrate cutover --to sqlite --max-stall 5m --yes"
)

func (m ServerUser) withURL(url string) ServerUser {
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES=" + url)
	return m
}

func (m ServerUser) wantURLBlamed(t *testing.T, command string, exit int) {
	t.Helper()
	got := m.RunCLI(command).Want(t, exit, blamesURL)
	got.WantAbsent(t, "restored", "adopt", "pg install", "rollback_given_up", "grant")
}

func TestGoalThatHasLeftPostgreSQLHasItsDatabaseChecked_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	dump := m.withURL(m.address(m.copyDatabase(t)))
	stranger := m.withURL(m.DB.URL(m.DB.Role(t, "stranger"), 0))
	staging := m.withURL(m.address(m.own(t, pgtest.New(t))))
	staging.Sh("loopx-migrate pg install --yes")
	m.Sh(moveToSQLite)

	dump.wantURLBlamed(t, "status", 6)
	dump.wantURLBlamed(t, "cutover --to postgres --tenant acme", 3)
	stranger.wantURLBlamed(t, "rollback", 7)
	staging.wantURLBlamed(t, "status", 0)

	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password())
	m.Shell("PGPASSWORD=old loopx-migrate status").Want(t, 0, "unset PGPASSWORD").WantAbsent(t, "rollback_given_up")
	m.Expect("PGOPTIONS='-c default_transaction_read_only=on' loopx-migrate rollback", 7, "Unset PGOPTIONS")

	t.Log("a new move may lead into another database")
	staging.RunCLI("cutover --to postgres --tenant acme").Want(t, 3, "rehearsal_missing").WantAbsent(t, blamesURL)

	t.Log("the database is also checked if only an earlier manifest names the server")
	m.Sh("loopx-migrate cutover --to file --max-stall 5m --yes")
	dump.wantURLBlamed(t, "status", 6)

	t.Log("the shell hides no loss of the local store")
	m.Sh("rm " + m.Root + "/authority/file-v0/authority-store-*.json")
	dump.Expect("loopx-migrate status", 6, "BLOCKED", "from a backup")
}

func TestGoalThatMovesIntoPostgreSQLHasItsDatabaseChecked_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	m.Sh("loopx-migrate pg install --yes")
	m.Sh("loopx-migrate import --to postgres --tenant acme --accept needs_service_runtime --reason test --yes")
	m = m.withoutURL()
	stranger := m.withURL(m.DB.URL(m.DB.Role(t, "stranger"), 0))

	stranger.wantURLBlamed(t, "status", 0)
	m.Sh("loopx-migrate freeze --accept needs_service_runtime --reason test --yes && loopx-migrate import --yes")
	stranger.wantURLBlamed(t, "status", 6)
	stranger.wantURLBlamed(t, "compare", 7)

	t.Log("a real outage keeps its way out")
	m.renameDatabase(t)
	m.Expect("loopx-migrate status", 6, "loopx-migrate abort")
}

func TestLaterWorkAtAnotherURLIsNotBlamedOnTheShell_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	next := m.withURL(m.address(m.own(t, pgtest.New(t))))
	m.Sh(moveToSQLite + " && cp -a " + m.Root + " ~/saved")
	next.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant acme" + waiveAndMove)
	m.Sh("rm -r " + m.Root + "/* && cp -a ~/saved/* " + m.Root)

	screen := next.Expect("loopx-migrate status", 6, "adopt", "LOOPX_MIGRATE_POSTGRES")

	assert.NotContains(t, screen, "correct or remove")
}
