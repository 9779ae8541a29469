package pgstore

import (
	"context"
	_ "embed" // the schema is SQL, to be read as such
	"encoding/json"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
)

//go:embed sql/trail.sql
var trailSQL string

// encodeOperation returns the operation as JSON for the SQL functions, or "" if there is none.
func encodeOperation(o authority.Operation) string {
	if o.ID == "" {
		return ""
	}
	text, _ := json.Marshal(o) // cannot fail: it has only strings
	return string(text)
}

// Entry returns the server's log entry for an operation on the Goal. It returns nil if there is none, if
// the installation is too old to have a log, or if the role may not read it. pg doctor reports the last
// two cases.
func (s *Store) Entry(ctx context.Context, principal, operation string) (*authority.Entry, error) {
	e := authority.Entry{Goal: s.options.GoalID, Operation: authority.Operation{Principal: principal, ID: operation}}
	var fingerprint string
	err := s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		return in.queryRow(ctx, []any{&e.Command, &fingerprint, &e.Migration, &e.At, &e.Exit, &e.Reason, &e.Phase, &e.Facts, &e.User, &e.Root, &e.Host},
			`SELECT o.command, o.fingerprint, o.migration_id, coalesce(o.answered_at, o.begun_at), o.exit_status,
				coalesce(o.reason_code, ''), coalesce(o.phase, ''), o.facts, o.database_user, o.root, o.host
			FROM loopx_control_plane.loopx_migrate_outcomes AS o
			WHERE o.tenant_id = $1 AND o.goal_id = $2 AND o.principal = $3 AND o.operation_id = $4`,
			in.tenant, in.goal, principal, operation)
	})
	if code := sqlStateOf(err); errors.Is(err, pgx.ErrNoRows) || code == codeUndefinedTable || code == codeNoPrivilege {
		return nil, nil
	}
	if err == nil {
		e.Fingerprint, err = authority.ParseDigest(fingerprint)
	}
	return &e, s.wrapError("trail", err, defaultReadError)
}

// Keep stores the outcomes of commands in the server's log. It changes neither an outcome that is already
// stored nor the log of a Goal that another runtime root owns.
func (s *Store) Keep(ctx context.Context, answered []authority.Entry) error {
	text, err := json.Marshal(answered)
	if err != nil {
		return err
	}
	err = s.runner.withWriteTx(ctx, writeTx, "keep outcomes", func(_ context.Context, in *session) error {
		in.queue("SELECT loopx_control_plane.loopx_migrate_answered($1, $2, $3, $4, $5::jsonb)",
			in.tenant, in.goal, in.lead.Root, in.lead.Name, string(text))
		return nil
	})
	return s.wrapError("trail", translateAmbiguousCommit(err, "it is not known whether the server has stored the outcome"), defaultWriteError)
}

// Log returns the commands that ran on a tenant's Goals, or on one of them, oldest first. The role needs
// an operator's privileges. A role that is bound to other tenants sees nothing.
func Log(ctx context.Context, server Server, tenant, goal string) (entries []authority.Entry, err error) {
	err = runAdminTransaction(ctx, server, "log", func(ctx context.Context, conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, `SELECT at, goal_id, command, outcome, exit_status, operation_id, database_user, host, root,
			principal, migration_id, phase FROM loopx_control_plane.loopx_migrate_log($1, $2)`, tenant, goal) // rows has the error
		var e authority.Entry
		_, err := pgx.ForEachRow(rows, []any{&e.At, &e.Goal, &e.Command, &e.Reason, &e.Exit, &e.ID, &e.User, &e.Host, &e.Root,
			&e.Principal, &e.Migration, &e.Phase}, func() error {
			entries = append(entries, e)
			e.Exit = nil // the next row must not share it
			return nil
		})
		return explainMissingOperatorRights(err, server.DSN, conn.Config().User)
	})
	if code := sqlStateOf(err); code == codeUndefinedFunction || code == codeNoPrivilege {
		err = refuse(authority.ClassFailed, ReasonNotInstalled,
			"this role may not read the log, or there is none").Because(err)
	}
	return entries, wrapStoreError("log", "", err, defaultReadError)
}

// Reserve blocks the operation ids of lost commits, so that a retry of one is refused. It skips ids that
// have a commit, and returns how many it newly reserved.
func (s *Store) Reserve(ctx context.Context, operations []string) (n int, err error) {
	err = s.runner.withWriteTx(ctx, writeTx, "reserve operations", func(ctx context.Context, in *session) error {
		return in.queryRow(ctx, []any{&n}, "SELECT loopx_control_plane.loopx_migrate_reserve($1, $2, $3)", in.tenant, in.goal, operations)
	})
	if code := sqlStateOf(err); code == codeUndefinedFunction || code == codeNoPrivilege {
		err = refuse(authority.ClassFailed, ReasonNotInstalled,
			"the database cannot refuse lost operations yet, or not for this role").Because(err)
	}
	return n, s.wrapError("reserve", translateAmbiguousCommit(err, "it is not known whether the operation ids are reserved; run the same command again to find out"), defaultWriteError)
}

// Newest returns the operation ids of the last commits, at most limit, the newest first.
func (s *Store) Newest(ctx context.Context, limit int) (operations []string, err error) {
	err = s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		return in.queryRow(ctx, []any{&operations}, `SELECT ARRAY(SELECT c.operation_id FROM loopx_control_plane.authority_commits AS c
			WHERE c.tenant_id = $1 AND c.goal_id = $2 ORDER BY c.cursor DESC LIMIT $3)`, in.tenant, in.goal, limit)
	})
	return operations, s.wrapError("newest", err, defaultReadError)
}
