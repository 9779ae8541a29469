package e2e

import (
	"regexp"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestCase194SchemaPreparedByTheAdministrator(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	role := db.Role(t, "team")
	user := openProjectOfCase(t, "194-schema-prepared-by-the-administrator").
		With("LOOPX_MIGRATE_POSTGRES=" + db.URL(role, 0))
	const install = "pg install --store-format v1 --yes"
	user.RunCLI(install).Want(t, 3, "give it the schema loopx_control_plane").WantAbsent(t, "owner of the database")

	db.Exec(t, "CREATE SCHEMA loopx_control_plane AUTHORIZATION "+role)
	user.RunCLI(install).OK(t)
	user.RunCLI("cutover --to postgres --tenant acme --writers-stopped --handoff-mode auto"+waiveAndMove).
		Want(t, 0, "Migrated bakery")
}

func TestSQLOnTheScreenInstallsUnchangedFunctions(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	shown := m.RunCLI("pg install --store-format v1 --details").OK(t).Text
	script := regexp.MustCompile(`(?s)BEGIN;\n.*COMMIT;\n`).FindString(shown)
	m.DB.Exec(t, "SET ROLE "+m.role+";"+script)
	m.RunCLI("pg doctor --details").WantMatch(t, `functions +yes`)
}
