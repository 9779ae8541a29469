package ledger

import (
	"context"
	_ "embed" // the tables
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/loopx-project/loopx-migrate/hold"
)

// riverSchema has the tables of River, which its own migrations make.
const riverSchema = "loopx_fleet_river"

//go:embed schema.sql
var schema string

//go:embed schema2.sql
var schema2 string

//go:embed schema3.sql
var schema3 string

//go:embed schema4.sql
var schema4 string

// scripts make the tables, and bring them from each version to the next. Programs of the releases before go on
// meanwhile and afterwards. A script that takes something away from them sets loopx_fleet.version.oldest.
var scripts = []string{schema, schema2, schema3, schema4}

// Install makes the tables, or brings them to the version of this release, as the owner of the database, who may
// make roles. It returns both versions, and 0 where there were no tables. One that was interrupted can run again:
// River's tables come first, since an enum of theirs grows in a transaction of its own.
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
	if refusal, is := errors.AsType[*hold.Refusal](err); err != nil && (!is || refusal.Reason != "fleet_not_installed" && refusal.Reason != "fleet_older") {
		return from, from, err
	}
	// River has versions of its own, and can need a migration when the fleet does not.
	if err := l.installRiver(ctx, from); err != nil || from >= len(scripts) {
		return from, from, toRefusal(err)
	}
	err = pgx.BeginFunc(ctx, l.Pool, func(tx pgx.Tx) error {
		if from > 0 { // somebody else may be at it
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
			return hold.Refuse(hold.KindRefused, "permission_denied", "only the owner of the fleet's tables, the role that ran install, can add a host; nothing was changed")
		}
		if err != nil {
			return err
		}
		if added.RowsAffected() == 0 {
			return hold.Refuse(hold.KindRefused, "host_exists", "the fleet has a host %s already, or %s speaks for another one; nothing was changed", host, role)
		}
		_, err = tx.Exec(ctx, "GRANT loopx_fleet_agent TO "+pgx.Identifier{role}.Sanitize())
		return err
	}))
}

// isTransientCode reports whether a code is one with which a server goes away, comes back or has no room for one more.
// 25006 is that of a server that only reads, as one does after another took over.
func isTransientCode(code string) bool {
	return slices.Contains([]string{"08", "53", "57"}, code[:2]) || code == "25006"
}

var errSharedSession = hold.Refuse(hold.KindRefused, "fleet_needs_session", "a connection pooler shares sessions of the fleet's database between clients; set pool_mode = session")

// isSessionSwapCode reports whether a prepared statement exists already or is missing, as when a pooler swaps sessions.
func isSessionSwapCode(code string) bool { return code == "42P05" || code == "26000" }

// toRefusal puts an error of the server into words. The text of a server holds no secrets of ours.
func toRefusal(err error) error {
	var server *pgconn.PgError
	var known *hold.Refusal
	switch {
	case err == nil || errors.As(err, &known):
		return err
	case !errors.As(err, &server):
		return unreachableError(err)
	case server.Code == "55P03":
		return hold.Unreachable("lock_timeout", "somebody else changes the same in the database of the fleet", err)
	case isSessionSwapCode(server.Code):
		return errSharedSession
	case isTransientCode(server.Code):
		return unreachableError(err)
	case server.Code == "42501":
		return hold.Refuse(hold.KindRefused, "permission_denied", "the database refuses this to your role: %s; nothing was changed", server.Message)
	case server.Code == "42704":
		return hold.Refuse(hold.KindRefused, "role_unknown", "%s; make it first, with CREATE ROLE", server.Message)
	case server.Code[:2] == "23" || server.Code[:2] == "LF":
		return hold.Refuse(hold.KindRefused, "fleet_refuses", "%s %s; nothing was changed", server.Message, server.Detail)
	}
	return hold.Refuse(hold.KindOther, "fleet_error", "the database answers: %s (SQLSTATE %s); nothing was changed", server.Message, server.Code)
}
