package pgstore

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/loopx-project/loopx-migrate/authority"
)

// InstalledIdentity returns the identity of a database, or "" if LoopX's schema is not installed. It
// needs no tenant, because the identity belongs to the database and not to a Goal.
func InstalledIdentity(ctx context.Context, server Server) (authority.Identity, error) {
	var identity authority.Identity
	err := runAdminTransaction(ctx, server, "read identity", func(ctx context.Context, conn *pgx.Conn) error {
		var there bool
		if err := conn.QueryRow(ctx, "SELECT to_regclass('loopx_control_plane.authority_store_metadata') IS NOT NULL").Scan(&there); err != nil || !there {
			return err
		}
		err := conn.QueryRow(ctx, "SELECT store_identity FROM loopx_control_plane.authority_store_metadata WHERE singleton").Scan(&identity)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})
	return identity, wrapStoreError("identity", "", err, defaultReadError)
}

// Whereabouts identifies the database that a connection reaches, regardless of the host name, address,
// socket or pooler used. Equal values mean the same database.
type Whereabouts struct {
	// System is the cluster's system identifier. A standby and a physical copy have the same one, so a
	// copy of production still counts as production.
	System string
	// Database is the oid of the database in that cluster and its name.
	Database string
}

// Locate asks the server which database the connection reaches. It runs one query and changes nothing.
// Its errors are *authority.Error, like those of a store.
func Locate(ctx context.Context, server Server) (Whereabouts, error) {
	at, err := identifyDatabase(ctx, server)
	return at, wrapStoreError("locate", "", err, defaultReadError)
}

func identifyDatabase(ctx context.Context, server Server) (at Whereabouts, err error) {
	_, conn, err := dial(ctx, server)
	if err != nil {
		return at, err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	err = conn.QueryRow(ctx, locateQuery).Scan(&at.System, &at.Database)
	return at, err
}

const locateQuery = `SELECT c.system_identifier::text, d.oid::text || ':' || d.datname
	FROM pg_catalog.pg_control_system() c, pg_catalog.pg_database d WHERE d.datname = pg_catalog.current_database()`

// Locate is the function [Locate] over the store's own connection. It returns the Whereabouts as one text.
// primary tells a running primary from a promoted physical copy of it, and is empty on a standby.
func (s *Store) Locate(ctx context.Context) (place, primary string, err error) {
	const query = `SELECT *, CASE WHEN pg_catalog.pg_is_in_recovery() THEN ''
		ELSE extract(epoch FROM pg_catalog.pg_postmaster_start_time())::text END FROM (` + locateQuery + `) located`
	var at Whereabouts
	err = s.runner.withRolledBackTx(ctx, glanceTx, func(in *session) error {
		return in.queryRow(ctx, []any{&at.System, &at.Database, &primary}, query)
	})
	return at.System + "/" + at.Database, primary, s.wrapError("locate", err, defaultReadError)
}

// SessionRole returns the role that the server authenticated the connection as. It ignores SET ROLE,
// because many users may be allowed to switch to the same role.
func SessionRole(ctx context.Context, server Server) (role string, err error) {
	err = runAdminTransaction(ctx, server, "session role", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, "SELECT session_user::text").Scan(&role)
	})
	return role, wrapStoreError("open", "", err, defaultReadError)
}

// Database returns a handle for a verifier that runs its own queries and shares nothing with this store.
// It does not connect until the first query. An invalid connection string is ReasonDSN.
func (s Server) Database() (*sql.DB, error) {
	s.setDefaults()
	l, err := newTxRunner(s)
	if err != nil {
		return nil, err
	}
	return stdlib.OpenDB(*l.config.ConnConfig, stdlib.OptionBeforeConnect(l.config.BeforeConnect)), nil
}
