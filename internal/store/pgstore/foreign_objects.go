package pgstore

import (
	"context"
	"slices"
)

// restrictivePolicy is the prefix with which foreignObjectsQuery names a policy that can hide rows.
const restrictivePolicy = "restrictive policy "

// foreignObjectsQuery lists the third-party objects on LoopX's tables, and whether each can intercept a
// DELETE. In tgtype, 2 is BEFORE and 8 is DELETE. The query must not sort: an audit disables sorting, and
// the inflated cost of the plan would make the server compile it with JIT.
const foreignObjectsQuery = `SELECT f.name || ' on ' || c.relname, f.deletes FROM pg_catalog.pg_class AS c JOIN (
		SELECT tgrelid AS relation, 'trigger ' || tgname AS name, tgtype & 10 = 10 AS deletes FROM pg_catalog.pg_trigger
			WHERE NOT tgisinternal AND NOT starts_with(tgname, 'loopx_migrate_')
		UNION ALL SELECT ev_class, 'rule ' || rulename, ev_type = '4' FROM pg_catalog.pg_rewrite WHERE rulename <> '_RETURN'
		UNION ALL SELECT polrelid, '` + restrictivePolicy + `' || polname, polcmd IN ('*', 'r', 'd') FROM pg_catalog.pg_policy
			WHERE NOT polpermissive AND NOT starts_with(polname, 'loopx_migrate_')
		UNION ALL SELECT k.confrelid, 'foreign key ' || k.conname || ' of ' || t.relname, TRUE
			FROM pg_catalog.pg_constraint AS k JOIN pg_catalog.pg_class AS t ON t.oid = k.conrelid
			WHERE k.contype = 'f' AND NOT (t.relnamespace = to_regnamespace('loopx_control_plane')
				AND (starts_with(t.relname, 'authority_') OR starts_with(t.relname, 'loopx_migrate_')))
	) AS f ON f.relation = c.oid
	WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND starts_with(c.relname, 'authority_')`

func (s *session) queueForeignObjectsQuery(visit func(name string, interceptsDelete bool)) {
	s.queueQueryWithVisitor(func(values [][]byte) error {
		visit(string(values[0]), values[1][0] == 1)
		return nil
	}, foreignObjectsQuery)
}

// ForeignObjects lists the triggers, rules, restrictive policies and foreign keys on LoopX's tables that
// belong neither to LoopX nor to this tool. onDelete lists those that can refuse or redirect a DELETE,
// and could therefore prevent moving a Goal to quarantine.
func (s *Store) ForeignObjects(ctx context.Context) (all, onDelete []string, err error) {
	err = s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		all, onDelete = nil, nil
		in.queueForeignObjectsQuery(func(name string, interceptsDelete bool) {
			all = append(all, name)
			if interceptsDelete {
				onDelete = append(onDelete, name)
			}
		})
		return in.flush(ctx)
	})
	slices.Sort(all)
	slices.Sort(onDelete)
	return all, onDelete, s.wrapError("audit", err, defaultReadError)
}
