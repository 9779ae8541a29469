package pgstore

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func (b *testDB) alter(t *testing.T, statements string) {
	t.Helper()
	b.Exec(t, strings.ReplaceAll(statements, "@", "loopx_control_plane.authority_"))
}

func (b *testDB) schemaFindings(t *testing.T) (all []string) {
	t.Helper()
	found, err := b.store(t, freshGoal()).CheckSchema(t.Context())
	require.NoError(t, err)
	for _, f := range found {
		all = append(all, f.Code+": "+f.Field)
	}
	return all
}

func TestHarmlessSchemaChangesAreNoFindings(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.alter(t, `CREATE UNLOGGED TABLE @scratch (id int PRIMARY KEY);
		CREATE INDEX ON @commits (committed_at);
		CREATE UNIQUE INDEX ON @commits (cursor, goal_id, tenant_id, operation_id);
		ALTER TABLE @commits ADD note text, ADD site text NOT NULL DEFAULT 'a', ADD n int GENERATED ALWAYS AS IDENTITY;
		ALTER TABLE @commits DROP CONSTRAINT authority_commits_tenant_id_goal_id_operation_id_key;
		CREATE UNIQUE INDEX ON @commits (operation_id, goal_id, tenant_id) INCLUDE (cursor)`)
	assert.Empty(t, b.schemaFindings(t), "in schema v0")
	b.Exec(t, fixture.UpgradePostgreSQL)
	assert.Empty(t, b.schemaFindings(t), "in schema v1")
}

func TestEachHarmfulSchemaChangeIsFound(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.Exec(t, fixture.UpgradePostgreSQL)
	var want []string
	for _, step := range []struct{ change, finding string }{
		{"ALTER TABLE @receipts SET UNLOGGED", "schema_differs: table authority_receipts"},
		{"ALTER TABLE @checkpoints SET UNLOGGED", "schema_differs: table authority_checkpoints"},
		{"ALTER TABLE @store_metadata SET UNLOGGED", "schema_differs: table authority_store_metadata"},
		{"ALTER TABLE loopx_control_plane.loopx_migrate_seals SET UNLOGGED", "schema_differs: table loopx_migrate_seals"},
		{"ALTER TABLE @events ADD site text NOT NULL", "schema_differs: column site of authority_events"},
		{"ALTER TABLE @events DROP event", "schema_differs: column event of authority_events"},
		{"ALTER TABLE @commits ALTER committed_at DROP DEFAULT", "schema_differs: column committed_at of authority_commits"},
		{"ALTER TABLE @commits ALTER projection SET NOT NULL", "schema_differs: column projection of authority_commits"},
		{"ALTER TABLE @commits ALTER operation_id TYPE varchar(20)", "schema_differs: column operation_id of authority_commits"},
		{`ALTER TABLE @commits DROP CONSTRAINT authority_commits_tenant_id_goal_id_operation_id_key;
			CREATE UNIQUE INDEX ON @commits (tenant_id, goal_id, operation_id) WHERE cursor < 9;
			CREATE UNIQUE INDEX ON @commits (tenant_id, goal_id, operation_id, cursor)`,
			"schema_differs: key (tenant_id, goal_id, operation_id) of authority_commits"},
		{"ALTER TABLE @events DISABLE ROW LEVEL SECURITY", "schema_differs: row security of authority_events"},
		{"DROP POLICY authority_receipts_tenant_scope ON @receipts", "schema_differs: row security of authority_receipts"},
		{"CREATE UNIQUE INDEX once ON @commits (operation_id)", "extra_object: unique index once on authority_commits"},
		{"ALTER TABLE @commits ADD CONSTRAINT few CHECK (cursor < 9)", "extra_object: constraint few on authority_commits"},
	} {
		b.alter(t, step.change)
		want = append(want, step.finding)
		require.ElementsMatch(t, want, b.schemaFindings(t), "after %s", step.change)
	}
}

func TestDoctorPrintsTheStatementThatRepairsATable_Slow(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	ask := func(name string) Check {
		checks, err := Doctor(t.Context(), Server{DSN: b.DSN(b.operator)}, DoctorOptions{})
		require.NoError(t, err)
		at := slices.IndexFunc(checks, func(c Check) bool { return c.Name == name })
		require.NotEqual(t, -1, at, "there is no check %s", name)
		return checks[at]
	}
	b.alter(t, "ALTER TABLE @commits ADD CONSTRAINT few CHECK (cursor < 9); CREATE RULE tell AS ON INSERT TO @events DO ALSO NOTIFY x")
	assert.Contains(t, ask("foreign_objects").Detail, "rule tell on authority_events, constraint few on authority_commits")
	for _, change := range []string{
		"ALTER TABLE @receipts SET UNLOGGED",
		"ALTER TABLE @commits DROP CONSTRAINT authority_commits_tenant_id_goal_id_operation_id_key",
	} {
		b.alter(t, change)
		check := ask("table_definitions")
		require.False(t, check.OK, "not noticed: %s", change)
		_, statement, _ := strings.Cut(check.Fix, "; run ")
		b.Exec(t, statement)
		require.True(t, ask("table_definitions").OK, "not repaired by %s", statement)
	}
}
