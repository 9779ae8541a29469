package ledger

import (
	"context"
	_ "embed" // for the SQL scripts
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// riverSchema is the schema of River's tables, which River's own migrations create.
const riverSchema = "loopx_fleet_river"

//go:embed schema.sql
var schema string

//go:embed schema2.sql
var schema2 string

//go:embed schema3.sql
var schema3 string

//go:embed schema4.sql
var schema4 string

// scripts create the tables and upgrade them from each version to the next. Programs of earlier releases keep
// running during and after an upgrade. A script that breaks them must set loopx_fleet.version.oldest.
var scripts = []string{schema, schema2, schema3, schema4}

// Install creates the tables, or upgrades them to this release's version. It must run as the database's owner, who
// needs CREATEROLE. It returns the old and the new version; from is 0 if there were no tables. An interrupted run
// can be repeated. River's tables come first, because one of their enums is extended in a separate transaction.
func Install(ctx context.Context, url string) (from, to int, err error) {
	settings, err := parseConfig(url)
	if err != nil {
		return 0, 0, err
	}
	l, err := connect(ctx, settings)
	if err != nil {
		return 0, 0, err
	}
	defer l.Close()
	from, err = l.checkSchemaVersion(ctx)
	if refusal, is := errors.AsType[*failure.Refusal](err); err != nil && (!is || refusal.Reason != "fleet_not_installed" && refusal.Reason != "fleet_older") {
		return from, from, err
	}
	// River has versions of its own, and can need a migration when the fleet does not.
	if err := l.installRiver(ctx, from); err != nil || from >= len(scripts) {
		return from, from, toRefusal(err)
	}
	err = pgx.BeginFunc(ctx, l.Pool, func(tx pgx.Tx) error {
		if from > 0 { // lock the version, because another install may be running
			if err := tx.QueryRow(ctx, "SELECT version FROM loopx_fleet.version FOR UPDATE").Scan(&from); err != nil {
				return err
			}
		}
		for _, script := range scripts[min(from, len(scripts)):] {
			if _, err := tx.Exec(ctx, script); err != nil {
				return err
			}
		}
		_, err := tx.Exec(ctx, "UPDATE loopx_fleet.version SET version = greatest(version, $1)", len(scripts))
		return err
	})
	return from, len(scripts), toRefusal(err)
}

func (l *Ledger) installRiver(ctx context.Context, from int) error {
	if from == 0 {
		if _, err := l.Pool.Exec(ctx, "CREATE SCHEMA IF NOT EXISTS "+riverSchema); err != nil {
			return err
		}
	} else if _, err := l.Pool.Exec(ctx, riverGrants); err != nil {
		return err
	}
	migrator, err := rivermigrate.New(riverpgxv5.New(l.Pool), &rivermigrate.Config{Schema: riverSchema})
	if err != nil {
		return err
	}
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	return err
}

// riverGrants gives the tables that a migration of River adds the privileges that schema.sql gave the first ones.
const riverGrants = `ALTER DEFAULT PRIVILEGES IN SCHEMA loopx_fleet_river GRANT SELECT ON TABLES TO loopx_fleet_viewer;
	ALTER DEFAULT PRIVILEGES IN SCHEMA loopx_fleet_river GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO loopx_fleet_operator;
	ALTER DEFAULT PRIVILEGES IN SCHEMA loopx_fleet_river GRANT USAGE ON SEQUENCES TO loopx_fleet_operator`

// AddHost binds a host to the role of its agent. Only the owner of the tables can.
func (l *Ledger) AddHost(ctx context.Context, host, role string) error {
	return toRefusal(pgx.BeginFunc(ctx, l.Pool, func(tx pgx.Tx) error {
		added, err := tx.Exec(ctx, "INSERT INTO loopx_fleet.host (name, role) VALUES ($1, $2) ON CONFLICT DO NOTHING", host, role)
		if server, is := errors.AsType[*pgconn.PgError](err); is && server.Code == "42501" {
			return failure.Refuse(failure.KindRefused, "permission_denied", "only the owner of the fleet's tables, the role that ran install, can add a host; nothing was changed")
		}
		if err != nil {
			return err
		}
		if added.RowsAffected() == 0 {
			return failure.Refuse(failure.KindRefused, "host_exists", "the fleet has a host %s already, or %s speaks for another one; nothing was changed", host, role)
		}
		_, err = tx.Exec(ctx, "GRANT loopx_fleet_agent TO "+pgx.Identifier{role}.Sanitize())
		return err
	}))
}

// isTransientCode reports whether a SQLSTATE means that the server is shutting down, starting, or out of
// connections or resources. 25006 comes from a read-only server, as after a failover, and 0A000 from a standby that is
// asked for an unlogged table.
func isTransientCode(code string) bool {
	return slices.Contains([]string{"08", "53", "57"}, code[:2]) || code == "25006" || code == "0A000"
}

var errSharedSession = failure.Refuse(failure.KindRefused, "fleet_needs_session", "a connection pooler shares sessions of the fleet's database between clients; set pool_mode = session")

// isPreparedStatementMismatch reports whether a SQLSTATE says that a prepared statement already exists or is missing, as
// when a pooler swaps sessions.
func isPreparedStatementMismatch(code string) bool { return code == "42P05" || code == "26000" }

// toRefusal converts a database error to a refusal with a reason code. The server's message is safe to include,
// because it contains none of our secrets.
func toRefusal(err error) error {
	var server *pgconn.PgError
	var known *failure.Refusal
	switch {
	case err == nil || errors.As(err, &known):
		return err
	case !errors.As(err, &server):
		return unreachableError(err)
	case server.Code == "55P03":
		return failure.Unreachable("lock_timeout", "somebody else changes the same in the database of the fleet", err)
	case isPreparedStatementMismatch(server.Code):
		return errSharedSession
	case isTransientCode(server.Code):
		return unreachableError(err)
	case server.Code == "42501":
		return failure.Refuse(failure.KindRefused, "permission_denied", "the database refuses this to your role: %s; nothing was changed", server.Message)
	case server.Code == "42704":
		return failure.Refuse(failure.KindRefused, "role_unknown", "%s; make it first, with CREATE ROLE", server.Message)
	case server.Code[:2] == "23" || server.Code[:2] == "LF":
		return failure.Refuse(failure.KindRefused, "fleet_refuses", "%s %s; nothing was changed", server.Message, server.Detail)
	}
	return failure.Refuse(failure.KindOther, "fleet_error", "the database answers: %s (SQLSTATE %s); nothing was changed", server.Message, server.Code)
}
