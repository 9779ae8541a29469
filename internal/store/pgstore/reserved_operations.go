package pgstore

import "context"

// HasReserved reports whether [Store.Reserve] has blocked one of the operation ids.
func (s *Store) HasReserved(ctx context.Context, operations []string) (found bool, err error) {
	const query = `SELECT EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_lost AS l
		WHERE l.tenant_id = $1 AND l.goal_id = $2 AND l.operation_id = ANY ($3::text[]))`
	err = s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		return in.queryRow(ctx, []any{&found}, query, in.tenant, in.goal, operations)
	})
	if sqlStateOf(err) == codeUndefinedTable { // an older installation reserves nothing
		return false, nil
	}
	return found, s.wrapError("reserved", err, defaultReadError)
}
