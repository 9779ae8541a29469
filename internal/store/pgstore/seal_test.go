package pgstore

import (
	"fmt"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// Seals that one call makes for many rows are those that a call for each row makes, and an
// audit, which computes them without the database, accepts them.
func TestSealsOfManyRows_Slow(t *testing.T) {
	t.Parallel()
	const rows = 1100 // more than are inserted at once
	b := newTestDB(t)
	// Autovacuum would replace the statistics that the import gathers, which are checked below.
	b.Exec(t, "ALTER TABLE loopx_control_plane.authority_commits SET (autovacuum_enabled = false)")
	o := b.candidate(b.operator, freshGoal())
	o.BatchRows = 700
	c := createCandidate(t, o)
	load(t, c, slices.Values(rowsOf(fixture.History(7, rows, 1, 60))))
	if err := c.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if lineage := requireAudit(t, b.store(t, o.GoalID)); lineage.Transactions != rows {
		t.Fatalf("%d rows are sealed, want %d", lineage.Transactions, rows)
	}

	seals := func() string {
		return b.Text(t, `SELECT string_agg(s::text, chr(10) ORDER BY s.cursor) FROM loopx_control_plane.loopx_migrate_seals AS s WHERE s.goal_id = $1`, o.GoalID)
	}
	made := seals()
	b.Exec(t, "CREATE TABLE kept AS SELECT cursor, head_updated_at FROM loopx_control_plane.loopx_migrate_seals",
		"DELETE FROM loopx_control_plane.loopx_migrate_seals",
		fmt.Sprintf(`SELECT loopx_control_plane.loopx_migrate_seal_rows('%s', '%s', cursor - 1, cursor, head_updated_at, 'import')
			FROM (SELECT * FROM kept ORDER BY cursor) AS k`, o.Tenant, o.GoalID))
	if seals() != made {
		t.Error("seals made row by row differ")
	}
	// One is missing, and those behind it stand: it is made as it was.
	b.Exec(t, "DELETE FROM loopx_control_plane.loopx_migrate_seals WHERE cursor = 5",
		fmt.Sprintf(`SELECT loopx_control_plane.loopx_migrate_seal_rows('%s', '%s', 0, %d, now(), 'import')`, o.Tenant, o.GoalID, rows))
	if seals() != made {
		t.Error("a seal that was made again differs, or one that stood was replaced")
	}
	if known := b.Text(t, "SELECT reltuples::bigint::text FROM pg_class WHERE oid = 'loopx_control_plane.authority_commits'::regclass"); known != "700" {
		t.Errorf("PostgreSQL knows of %s rows after the first batch of 700", known)
	}
}
