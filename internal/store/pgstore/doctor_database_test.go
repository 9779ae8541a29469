package pgstore

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func (b *testDB) examineAs(t *testing.T, role string) Checkup {
	t.Helper()
	checks, err := Doctor(t.Context(), Server{DSN: b.DSN(role)}, DoctorOptions{})
	require.NoError(t, err)
	return checks
}

func (b *testDB) checkAs(t *testing.T, role, name string) Check {
	t.Helper()
	checks := b.examineAs(t, role)
	at := slices.IndexFunc(checks, func(c Check) bool { return c.Name == name })
	require.NotEqual(t, -1, at, "there is no check %s", name)
	return checks[at]
}

func (b *testDB) runFix(t *testing.T, check Check) {
	t.Helper()
	require.False(t, check.OK, "%s passes", check.Name)
	_, statement, _ := strings.Cut(check.Fix, " run ")
	b.Exec(t, statement)
}

func TestDoctorReportsACopyToAnOperator(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.Exec(t, "INSERT INTO loopx_control_plane.loopx_migrate_bindings VALUES ('"+b.operator+"', 'tenant-a')")
	assert.Equal(t, "the database is not a copy", b.checkAs(t, b.operator, driver.OriginalCheck).Detail)

	b.Exec(t, "UPDATE loopx_control_plane.loopx_migrate_home SET place = 'where it was dumped'")

	copied := b.checkAs(t, b.operator, driver.OriginalCheck)
	assert.False(t, copied.OK)
	assert.Equal(t, pgtest.Admin, copied.Role)
	assert.Contains(t, b.checkAs(t, b.runtime, driver.OriginalCheck).Fix, "connect as an operator")
}

func TestDoctorNotesAPublication(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.Exec(t, "CREATE PUBLICATION everything FOR ALL TABLES")
	note := b.checkAs(t, b.operator, "logical_replication")
	assert.True(t, note.OK)
	assert.Contains(t, note.Detail, "everything")
}

func TestSerialColumnIsAFindingUntilEveryWriterMayUseItsSequence(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.alter(t, "ALTER TABLE @commits ADD id bigserial")
	assert.Equal(t, []string{"schema_differs: column id of authority_commits"}, b.schemaFindings(t))
	able, obstacles, err := b.store(t, freshGoal()).Writers(t.Context(), 0)
	require.NoError(t, err)
	assert.Empty(t, able)
	assert.Contains(t, strings.Join(obstacles, ""), "USAGE on the sequence")

	b.runFix(t, b.checkAs(t, b.operator, "table_definitions"))
	assert.Empty(t, b.schemaFindings(t), "after the printed statement")
	b.alter(t, "ALTER TABLE @events ADD id bigserial")
	b.install(t, testIdentity)
	assert.Empty(t, b.schemaFindings(t), "after pg install")
	commitHistory(t, b.store(t, freshGoal()), 1)
}

func TestQuarantinedRowsComeBackIntoTablesWithComputedColumns(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.alter(t, "ALTER TABLE @events ADD n int GENERATED ALWAYS AS IDENTITY, ADD twice bigint GENERATED ALWAYS AS (cursor * 2) STORED")
	s, _, end := b.newOwnedGoal(t)
	require.NoError(t, s.EngageFence(t.Context(), "fence-1", end))
	id := setAside(t, s, "fence-1")
	b.alter(t, "ALTER TABLE @commits ADD site text NOT NULL DEFAULT 'a'")

	_, err := s.BringBack(t.Context(), id)

	require.NoError(t, err)
	assert.Equal(t, end.Cursor, requireAudit(t, s).End.Cursor)
}

func TestPartitionedTablePassesTheDoctor(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.alter(t, `ALTER TABLE @events RENAME TO old_events;
		CREATE TABLE @events (LIKE loopx_control_plane.old_events INCLUDING ALL) PARTITION BY HASH (tenant_id);
		CREATE TABLE @events_0 PARTITION OF @events FOR VALUES WITH (MODULUS 1, REMAINDER 0);
		DROP TABLE loopx_control_plane.old_events`)
	b.install(t, testIdentity)

	assert.Empty(t, slices.DeleteFunc(b.examineAs(t, b.operator), func(c Check) bool { return c.OK }))
	require.NoError(t, Uninstall(t.Context(), Server{DSN: b.DSN(pgtest.Admin)}))
}

func TestFixesWorkForAnOwnerOfTheTablesWhoDoesNotOwnTheDatabase(t *testing.T) {
	t.Parallel()
	b := newTestDBWithRoles(t, pgtest.New(t))
	b.Exec(t, "GRANT CREATE ON DATABASE "+b.Name+" TO "+b.operator, "REVOKE TEMPORARY ON DATABASE "+b.Name+" FROM PUBLIC")
	_, err := Install(t.Context(), Server{DSN: b.DSN(b.operator)}, InstallOptions{Identity: testIdentity, Operators: []string{b.operator}})
	require.NoError(t, err)
	b.runFix(t, b.checkAs(t, b.operator, "operator_rights"))
	b.alter(t, "ALTER TABLE @events OWNER TO "+b.runtime)
	b.runFix(t, b.checkAs(t, b.operator, "table_owners"))

	assert.Empty(t, slices.DeleteFunc(b.examineAs(t, b.operator), func(c Check) bool { return c.OK }))
	s, _, end := b.newOwnedGoal(t)
	assert.NoError(t, s.EngageFence(t.Context(), "fence-1", end), "naming the owner as an operator took its privileges")
}
