package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestEmptiedDatabaseGivesNoBackupOfTheOldMarkdown(t *testing.T) {
	t.Parallel()
	user := NewManyGoals(t, 1)
	user.RunCLI("cutover --to sqlite --writers-stopped --handoff-mode soft_claim --yes").OK(t)
	user.Sh("mkdir ~/backups && find ~ -name '*.sqlite*' -exec truncate -s 0 {} +")

	user.Expect("loopx-migrate export --to backup:$HOME/backups --yes", 3, "no_store_is_authority")
	assert.Empty(t, user.Sh("ls ~/backups"))
}

func TestFailureToFindTheGoalNamesTheRegistry(t *testing.T) {
	t.Parallel()
	bakery, _ := openHomeWithUnlistedFiles(t)
	bakery.Expect("loopx-migrate status --goal-id windmill", 3, "~/bakery/.loopx/registry.json", "that project's folder")
	bakery.Expect("LOOPX_REGISTRY=/nonexistent loopx-migrate status", 3, "unset LOOPX_REGISTRY")
	const export = "LOOPX_MIGRATE_RUNTIME_ROOT=~/.loopx loopx-migrate export --goal-id bakery --to backup:$HOME"
	bakery.Sh(export)
	bakery.Sh("rm ~/.loopx/registry.global.json")
	bakery.Expect(export, 2, "without --runtime-root and LOOPX_MIGRATE_RUNTIME_ROOT")
}

func TestNoCommandChangesTheGoalOfAnotherProject(t *testing.T) {
	t.Parallel()
	bakery, garden := openHomeWithUnlistedFiles(t)
	for _, command := range []string{"rollback --yes", "rollback --since 2020-01-01T00:00:00Z --yes", "abort --yes",
		"resume", "promote", "adopt", "prune", "project", "export --hand-over --to backup:$HOME --yes", "leave"} {
		garden.Expect("loopx-migrate "+command, 2, "goal_id_required", "garden", "--goal-id")
	}
	garden.Expect("loopx-migrate abort --goal-id bakery", 3, "wrong_phase")
	bakery.Expect("mkdir -p a/b && cd a/b && loopx-migrate abort", 3, "wrong_phase")
	bakery.Expect("cd ~ && loopx-migrate abort", 3, "wrong_phase")

	goal, err := migrate.Open(migrate.Options{Surroundings: &fence.Surroundings{Folder: garden.Dir, Home: garden.Home}})
	require.NoError(t, err)
	_, err = goal.Preview(t.Context(), migrate.Request{Command: migrate.Rollback})
	assert.Equal(t, "goal_id_required", failure.AsRefusal(err).Reason)
}

// promoteCopy returns a physical copy of the user's database, which has every commit and takes writes.
func (m ServerUser) promoteCopy(t *testing.T) *pgtest.Database {
	clone := m.DB.Standby(t)
	m.DB.WaitForNobody(t)
	clone.Promote(t)
	return m.DB.On(clone)
}

func newUserOfOwnServer(t *testing.T) ServerUser {
	fixture.SkipIfShort(t)
	m := newServerUserOf(t, pgtest.Own(t).Database(t))
	m.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant acme" + waiveAndMove)
	return m
}

// The copy is complete, so only the comparison of the databases can refuse these commands.
func TestNothingMovesThroughACopy_Slow(t *testing.T) {
	t.Parallel()
	m := newUserOfOwnServer(t)
	copied := m.promoteCopy(t)
	stale := m.withURL(copied.URL(m.role, 0))
	stale.Expect("loopx-migrate rollback", 0, "names the agents' database or a copy")

	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password())
	for _, command := range []string{"status", "rollback --yes", "cutover --to sqlite --yes", "freeze --to sqlite --yes",
		"import --to sqlite --yes", "export --to backup:.. --yes"} {
		stale.wantURLBlamed(t, command, 6)
	}
	stale.wantURLBlamed(t, "export --hand-over --to backup:.. --yes", 3)
	t.Log("an execution asks again")
	stale.Run(m.Ask("rollback").Next(t)...).Want(t, 6, "a copy")

	t.Log("nor does the Goal move while agents work in the copy")
	agents := copied.Role(t, "agents")
	stale.Sh("loopx-migrate pg install --yes --runtime-role " + agents)
	m.addPasswordLine(copied.Port(), agents, copied.Password())
	PointHookAt(t, m.Host, loopbackURL(agents, copied.Port(), copied.Name))
	for _, variables := range []string{"", "PGCONNECT_TIMEOUT=30"} { // with a variable, the hook's own process asks
		m.Expect(variables+" loopx-migrate rollback --yes", 6, "two copies", "postgres://"+m.role+"@")
	}
	PointHookAt(t, m.Host, "")

	t.Log("nor does it return into a copy")
	m.Sh(moveToSQLite)
	m.withURL(m.promoteCopy(t).URL(m.role, 0)).wantURLBlamed(t, "rollback --yes", 6)
	m.Sh("loopx-migrate rollback --yes")
}

func TestJSONKeepsItsFieldsInAWrongShell_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).underCron()
	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password())
	m.Host = m.With("PGPASSWORD=old")

	status := m.Ask("status").Want(t, 7, "PGPASSWORD")
	assert.NotNil(t, status.At("facts", "loopx"))
	assert.Equal(t, "postgresql", status.Str("next", "ends_on"))
	verified := m.Ask("manifest verify").Want(t, 7, "PGPASSWORD")
	for _, fact := range []string{"sides", "files", "migration_id"} {
		assert.NotNil(t, verified.At("facts", fact), fact)
	}
}

func TestGoalIsNotPromotedInACopy_Slow(t *testing.T) {
	t.Parallel()
	fixture.SkipIfShort(t)
	m := newServerUserOf(t, pgtest.Own(t).Database(t))
	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password())
	m.Sh("loopx-migrate pg install --yes")
	m.Sh("loopx-migrate freeze --to postgres --tenant acme --accept needs_service_runtime --reason test --yes")
	m.Sh("loopx-migrate import --yes && loopx-migrate compare --yes")

	const promote = "promote --accept rehearsal_missing --reason test --yes"
	m.withURL(m.promoteCopy(t).URL(m.role, 0)).wantURLBlamed(t, promote, 6)
	m.RunCLI(promote).OK(t)
}

func TestVariableThatLeadsToACopyIsNamed_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).underCron()
	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password())
	stale := m.With("PGDATABASE=" + m.copyDatabase(t).Name)
	unnamed := m
	unnamed.DB = &pgtest.Database{}
	unnamed.recordPort(t, m.Root, "harbour-crane", m.DB.Port()) // a URL without the database's name

	stale.Expect("loopx-migrate status", 0, "PGDATABASE", "or a copy")
	PointHookAt(t, m.Host, m.address(m.DB))
	stale.Expect("loopx-migrate status", 6, "unset PGDATABASE", "a copy")
}

func TestHandOverDoesNotBeginOnAReadOnlyServer_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	m.DB.Exec(t, "ALTER DATABASE "+m.DB.Name+" SET default_transaction_read_only = on")
	m.Expect("loopx-migrate export --hand-over --to backup:.. --yes", 7, "read-only", "Nothing was changed")
	m.Sh(backUp)
}
