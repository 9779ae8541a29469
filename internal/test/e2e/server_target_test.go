package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// address returns a database's URL without the password.
func (m ServerUser) address(db *pgtest.Database) string {
	return fmt.Sprintf("postgres://%s@127.0.0.1:%d/%s", m.role, db.Port(), db.Name)
}

func (m ServerUser) own(t *testing.T, db *pgtest.Database) *pgtest.Database {
	db.Exec(t, "ALTER DATABASE "+db.Name+" OWNER TO "+m.role)
	return db
}

func (m ServerUser) copyDatabase(t *testing.T) *pgtest.Database {
	copied, drop := m.DB.Copy(t)
	t.Cleanup(drop)
	return m.own(t, copied)
}

func TestDirectMoveBetweenDatabasesIsRefusedAndLeadsThroughSQLite_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	installed := m.address(m.own(t, pgtest.New(t)))
	m.Sh("loopx-migrate pg install --yes --postgres " + installed)
	declared := m.address(m.copyDatabase(t))
	m.Sh("loopx-migrate pg install --same-database --yes --postgres " + declared)
	for name, target := range map[string]string{
		"prepared":             installed,
		"configured":           "postgres --postgres " + installed,
		"empty":                m.address(pgtest.New(t)),
		"restored from a dump": m.address(m.copyDatabase(t)),
		"declared the same":    declared,
		"another tenant":       "postgres --tenant other",
	} {
		for _, command := range []string{"cutover", "freeze", "import"} {
			refused := m.Ask(command + " --to " + target)
			refused.WantRefusal(t, 3, "pair_not_supported")
			assert.NotEqual(t, "no", refused.Str("facts", "health", "answer"), name)
			assert.Contains(t, refused.Next(t), "sqlite:", name)
		}
		m.Expect("loopx-migrate cutover --all --yes --to "+target, 3, "through SQLite")
	}
	assert.NotContains(t, m.Expect("loopx-migrate cutover --yes --to "+installed, 3, "--to sqlite"), "--yes", "nobody has agreed to that move")
	m.Run(m.Ask("cutover --to " + installed).Next(t)...).OK(t)
	m.Sh("loopx-migrate cutover --to sqlite --max-stall 5m --yes")
	m.Expect("loopx-migrate cutover --tenant acme --to "+installed+waiveAndMove, 0, "has another address than --to", "Migrated")
}

func TestAllSkipsAGoalInTheTargetHoweverItsURLIsSpelled_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	const move = "loopx-migrate cutover --all --yes --to "
	bySocket := "'" + m.DB.Cluster.URL(m.DB.Name, m.role) + "'"
	for _, target := range []string{"postgres", "postgres --tenant acme", bySocket} {
		m.Expect(move+target, 0, "already in PostgreSQL")
	}

	t.Log("without the password for the recorded address, only the target can be asked")
	copied := m.copyDatabase(t)
	stranger := m.With("LOOPX_MIGRATE_POSTGRES=")
	stranger.Expect(move+bySocket, 0, "already in PostgreSQL")
	stranger.Expect(move+"'"+copied.Cluster.URL(copied.Name, m.role)+"'", 3, "through SQLite")
}

func TestUnusableTargetIsRefusedBeforeTheFreezeAndItsRemedyWorks_Slow(t *testing.T) {
	t.Parallel()
	const install = "loopx-migrate pg install --yes"
	for name, c := range map[string]struct {
		// leave prepares the target, and returns it with the command that the refusal asks for.
		leave  func(*testing.T, ServerUser) (target *pgtest.Database, remedy string)
		exit   int
		advice string
	}{
		"made from a template": {func(t *testing.T, m ServerUser) (*pgtest.Database, string) {
			m.Sh(install)
			return m.copyDatabase(t), "loopx-migrate pg rotate-identity --yes"
		}, 5, "pg rotate-identity"},
		"only the schema was restored": {func(t *testing.T, m ServerUser) (*pgtest.Database, string) {
			m.Sh(install)
			m.DB.Exec(t, "TRUNCATE loopx_control_plane.authority_store_metadata, loopx_control_plane.loopx_migrate_home")
			return m.DB, install
		}, 3, "pg install"},
		"installed for nobody": {func(_ *testing.T, m ServerUser) (*pgtest.Database, string) {
			m.Sh(install + m.asAdmin())
			return m.DB, install + m.asAdmin() + " --operator-role " + m.role
		}, 7, "--operator-role"},
		"installed for agents only": {func(_ *testing.T, m ServerUser) (*pgtest.Database, string) {
			m.Sh(install + m.asAdmin() + " --runtime-role " + m.role)
			return m.DB, install + m.asAdmin() + " --operator-role " + m.role
		}, 3, "--operator-role"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := NewServerUser(t)
			target, remedy := c.leave(t, m)
			user := m.With("LOOPX_MIGRATE_POSTGRES=" + target.URL(m.role, 0))
			const freeze = "loopx-migrate freeze --to postgres --tenant acme --accept needs_service_runtime --reason test --yes"
			refusal := user.Expect(freeze, c.exit, c.advice, "Nothing was changed")
			assert.NotContains(t, refusal, "adopt")
			user.Sh(remedy)
			user.Sh(freeze + " && loopx-migrate import --yes")
		})
	}
}

func (m ServerUser) asAdmin() string {
	return " --postgres '" + m.DB.Cluster.URL(m.DB.Name, pgtest.Admin) + "'"
}

func TestPreviewNamesAPrivilegeThatOnlyALaterStageNeeds(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	m.Sh("loopx-migrate pg install --yes --operator-role " + m.role + m.asAdmin())
	m.DB.Exec(t, "REVOKE EXECUTE ON FUNCTION loopx_control_plane.loopx_migrate_set_aside FROM "+m.role)
	preview := m.Expect("loopx-migrate freeze --to postgres --tenant acme", 3, "lacks: EXECUTE on loopx_migrate_set_aside", "--operator-role "+m.role)
	assert.NotContains(t, preview, "is missing or outdated")
}

func TestNamesakeInAPreviewedTargetIsNoDamageToTheGoal_Slow(t *testing.T) {
	t.Parallel()
	first := NewServerUserInPostgreSQL(t)
	second := NewServerUser(t).With("LOOPX_MIGRATE_POSTGRES=", "PGPASSWORD="+first.DB.Password())
	refusal := second.Expect("loopx-migrate cutover --tenant acme --to "+first.address(first.DB), 3, "target_in_the_way", "another --tenant")
	assert.NotContains(t, refusal, "should not")
}
