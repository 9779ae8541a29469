package pgstore

import "context"

// HasRuntimeRole reports whether pg install has given any role of the database the privileges of agents alone.
func (s *Store) HasRuntimeRole(ctx context.Context) (has bool, err error) {
	const query = `SELECT EXISTS (SELECT FROM (` + writersQuery + `)
		AS writers (name, own, runtime, can_log_in, obstacle, keeps_grants) WHERE runtime AND keeps_grants)`
	err = s.runner.withRolledBackTx(ctx, glanceTx, func(in *session) error {
		return in.queryRow(ctx, []any{&has}, query)
	})
	return has, s.wrapError("glance", err, defaultReadError)
}
