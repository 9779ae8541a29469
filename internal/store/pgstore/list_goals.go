package pgstore

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
)

// GoalRow is one Goal of a database.
type GoalRow struct {
	Tenant, Goal string
	// State is the Goal's fence state, or StateAside if its rows are only in the quarantine.
	State FenceState
	// Cursor is the newest commit's, and CommittedAt is when its head was written; nil before the first commit.
	Cursor      authority.Cursor
	CommittedAt *time.Time
	// Bytes is the stored, compressed size of the Goal's values in LoopX's tables and this tool's. It
	// excludes indexes and free space.
	Bytes int64
	// LeadName is the display name of the runtime root that owns the Goal; empty if it has no owner.
	LeadName string
}

// StateAside is the state of a Goal whose rows are only in the quarantine.
const StateAside FenceState = "set aside"

// sizesQuery generates the query that adds up the sizes of a Goal's values, from the columns that the
// installed schema has. pg_column_size reads only the length of a long value.
const sizesQuery = `SELECT string_agg(format('SELECT t.goal_id, %s AS bytes FROM loopx_control_plane.%I AS t WHERE t.tenant_id = $1', s.sum, s.relname), ' UNION ALL ')
	FROM (SELECT c.relname, string_agg(format('coalesce(pg_column_size(t.%I), 0)', a.attname), ' + ' ORDER BY a.attnum) AS sum
		FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_attribute AS a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
		WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND c.relkind IN ('r', 'p') AND NOT c.relispartition
			AND (starts_with(c.relname::text, 'authority_') OR starts_with(c.relname::text, 'loopx_migrate_'))
		GROUP BY c.relname HAVING count(*) FILTER (WHERE a.attname IN ('tenant_id', 'goal_id')) = 2) AS s`

// goalsQuery reads the Goals of one tenant. It skips an open fence row that has neither a head row nor a
// quarantined copy.
const goalsQuery = `WITH sizes AS (SELECT b.goal_id, sum(b.bytes)::bigint AS bytes FROM (@sizes) AS b GROUP BY b.goal_id),
	heads AS (SELECT h.goal_id, h.cursor, h.updated_at FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = $1),
	aside AS (SELECT DISTINCT ON (q.goal_id) q.goal_id, h.cursor, h.updated_at FROM loopx_control_plane.loopx_migrate_quarantine AS q
		LEFT JOIN loopx_control_plane.loopx_migrate_quarantine_heads AS h USING (quarantine_id)
		WHERE q.tenant_id = $1 AND q.restored_at IS NULL ORDER BY q.goal_id, q.moved_at DESC)
	SELECT f.goal_id, CASE WHEN h.goal_id IS NULL AND a.goal_id IS NOT NULL THEN 'set aside' ELSE f.state END,
		coalesce(h.cursor, a.cursor, 0), CASE WHEN coalesce(h.cursor, a.cursor, 0) > 0 THEN coalesce(h.updated_at, a.updated_at) END,
		coalesce(s.bytes, 0), f.lead_name
	FROM loopx_control_plane.loopx_migrate_fences AS f LEFT JOIN heads AS h USING (goal_id) LEFT JOIN aside AS a USING (goal_id) LEFT JOIN sizes AS s USING (goal_id)
	WHERE f.tenant_id = $1 AND (f.state <> 'open' OR h.goal_id IS NOT NULL OR a.goal_id IS NOT NULL) ORDER BY f.goal_id COLLATE "C"`

// Goals lists the Goals of every tenant from one read-only snapshot. It must run as the owner of the
// tables (ReasonNotOwner). Row-level security stays in force: each tenant is set in turn. The tenants are
// taken from this tool's objects, so without those it fails with ReasonNotInstalled.
func Goals(ctx context.Context, server Server) (all []GoalRow, err error) {
	err = runAdminTransaction(ctx, server, "list goals", func(ctx context.Context, conn *pgx.Conn) error {
		if _, err := conn.Exec(ctx, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY"); err != nil {
			return err
		}
		all, err = listGoalsOfAllTenants(ctx, conn)
		return err
	})
	return all, wrapStoreError("list goals", "", err, defaultReadError)
}

func listGoalsOfAllTenants(ctx context.Context, conn *pgx.Conn) (all []GoalRow, err error) {
	if err := requireTableOwner(ctx, conn); err != nil {
		return nil, err
	}
	var found triggers
	if err := conn.QueryRow(ctx, triggersQuery).Scan(found.scanTargets()...); err != nil {
		return nil, err
	}
	if err := found.check(); err != nil {
		return nil, err
	}
	var sizes string
	if err := conn.QueryRow(ctx, sizesQuery).Scan(&sizes); err != nil {
		return nil, err
	}
	rows, err := conn.Query(ctx, `SELECT f.tenant_id FROM loopx_control_plane.loopx_migrate_fences AS f GROUP BY 1 ORDER BY f.tenant_id COLLATE "C"`)
	if err != nil {
		return nil, err
	}
	tenants, err := pgx.CollectRows(rows, pgx.RowTo[string])
	for _, tenant := range tenants {
		if _, err := conn.Exec(ctx, "SELECT set_config('loopx.tenant_id', $1, TRUE)", tenant); err != nil {
			return nil, err
		}
		rows, err := conn.Query(ctx, strings.Replace(goalsQuery, "@sizes", sizes, 1), tenant)
		if err != nil {
			return nil, err
		}
		one := GoalRow{Tenant: tenant}
		_, err = pgx.ForEachRow(rows, []any{&one.Goal, &one.State, &one.Cursor, &one.CommittedAt, &one.Bytes, &one.LeadName}, func() error {
			all = append(all, one)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, err
}
