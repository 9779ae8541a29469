package pgstore

import (
	"context"
	_ "embed" // the schema is SQL, to be read as such
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
)

//go:embed sql/hosts.sql
var hostsSQL string

// Use adds the runtime root in Options.Lead to the list of hosts that use the Goal, or removes it. The
// list is only informational. Use fails with ReasonNotInstalled if the list is not installed, or if the
// role may not write to it.
func (s *Store) Use(ctx context.Context, uses bool) error {
	root := s.options.Lead
	err := s.runner.withWriteTx(ctx, writeTx, "join", func(ctx context.Context, in *session) error {
		if !uses {
			in.queue("DELETE FROM loopx_control_plane.loopx_migrate_hosts WHERE tenant_id = $1 AND goal_id = $2 AND root = $3",
				in.tenant, in.goal, root.Root)
			return nil
		}
		return in.queryRow(ctx, []any{&root.Name}, `INSERT INTO loopx_control_plane.loopx_migrate_hosts AS h (tenant_id, goal_id, root, name)
			VALUES ($1, $2, $3, $4) ON CONFLICT ON CONSTRAINT loopx_migrate_hosts_pkey DO UPDATE SET name = excluded.name RETURNING h.name`,
			in.tenant, in.goal, root.Root, root.Name)
	})
	return s.wrapError("join", translateAmbiguousCommit(translateHostsAccessError(err), "it is not known whether this was done; run the same command again to find out"), defaultWriteError)
}

// Users lists the runtime roots that use the Goal, other than its owner. It fails as Use does.
func (s *Store) Users(ctx context.Context) (names []string, err error) {
	var all string
	err = s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		return in.queryRow(ctx, []any{&all}, `SELECT coalesce(string_agg(h.name, E'\n' ORDER BY h.name COLLATE "C"), '')
			FROM loopx_control_plane.loopx_migrate_hosts AS h JOIN loopx_control_plane.loopx_migrate_fences AS f USING (tenant_id, goal_id)
			WHERE h.tenant_id = $1 AND h.goal_id = $2 AND h.root <> f.lead`, in.tenant, in.goal)
	})
	return strings.Fields(all), s.wrapError("hosts", translateHostsAccessError(err), defaultReadError)
}

// Tenants lists the other tenants that have a writable Goal with this id, limited to the tenants that
// this role may use. The result is empty if there is none. It fails as Use does.
func (s *Store) Tenants(ctx context.Context) (names string, err error) {
	err = s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		return in.queryRow(ctx, []any{&names}, "SELECT loopx_control_plane.loopx_migrate_tenants($1)", in.goal)
	})
	return names, s.wrapError("tenants", translateHostsAccessError(err), defaultReadError)
}

func translateHostsAccessError(err error) error {
	if code := sqlStateOf(err); slices.Contains([]string{codeUndefinedTable, codeUndefinedFunction, codeNoPrivilege}, code) {
		return refuse(authority.ClassFailed, ReasonNotInstalled, "this role cannot see which hosts use the Goal").Because(err)
	}
	return err
}

// Hosts lists every runtime root that owns or uses a Goal in the database. Connect as the owner of the tables.
func Hosts(ctx context.Context, server Server) (names []string, err error) {
	err = runAdminTransaction(ctx, server, "list hosts", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT h.name FROM loopx_control_plane.loopx_migrate_hosts AS h UNION
			SELECT f.lead_name FROM loopx_control_plane.loopx_migrate_fences AS f WHERE f.lead_name <> '' ORDER BY 1`)
		if err != nil {
			return err
		}
		names, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	if sqlStateOf(err) == codeUndefinedTable {
		return nil, nil
	}
	return names, wrapStoreError("list hosts", "", err, defaultReadError)
}
