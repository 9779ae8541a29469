// Package ledger stores a fleet's reports, plans, requests and River job queue in PostgreSQL. schema.sql defines the
// tables and each role's privileges.
package ledger

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgdial"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
)

// Ledger is a connection pool for a fleet's database.
type Ledger struct {
	Pool      *pgxpool.Pool
	clockSkew atomic.Int64 // how far this process's clock is ahead of the database's, in nanoseconds, rounded to minutes
}

// Open connects, and refuses a database whose tables this release cannot use. The URL is in libpq's format and
// should contain no password: PGPASSFILE, PGPASSWORD and service files are honoured. If it names several hosts,
// the primary is preferred.
func Open(ctx context.Context, url string) (*Ledger, error) {
	settings, err := parseConfig(url)
	if err != nil {
		return nil, err
	}
	return open(ctx, settings)
}

// OpenAgent is Open with a pool of one connection. An agent holds a second one for its Claim.
func OpenAgent(ctx context.Context, url string) (*Ledger, error) {
	settings, err := parseConfig(url)
	if err != nil {
		return nil, err
	}
	settings.MaxConns = 1
	return open(ctx, settings)
}

// As opens the same database as another role, so that the database checks and records what that person does.
func (l *Ledger) As(ctx context.Context, name, password string) (*Ledger, error) {
	settings := l.Pool.Config()
	setCredentials(settings.ConnConfig, name, password)
	prepare := settings.BeforeConnect
	settings.BeforeConnect = func(ctx context.Context, next *pgx.ConnConfig) error {
		err := prepare(ctx, next) // it loads the server's own credentials
		setCredentials(next, name, password)
		return err
	}
	return open(ctx, settings)
}

func open(ctx context.Context, settings *pgxpool.Config) (*Ledger, error) {
	l, err := connect(ctx, settings)
	if err != nil {
		return nil, err
	}
	if _, err := l.checkSchemaVersion(ctx); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// Check validates a database address without connecting.
func Check(url string) error {
	_, err := parseConfig(url)
	return err
}

// answerWait is how long one of several hosts, or an idle connection, may be silent before it is taken for hung.
const answerWait = 10 * time.Second

func parseConfig(url string) (*pgxpool.Config, error) {
	if url == "" {
		return nil, failure.Refuse(failure.KindUsage, "database_required", "which database? Give --database, or set LOOPX_FLEET_DATABASE")
	}
	source := "--database"
	if url == os.Getenv("LOOPX_FLEET_DATABASE") {
		source = "LOOPX_FLEET_DATABASE"
	}
	invalid := func(why string) error {
		return failure.Refuse(failure.KindUsage, "database_url", "%s: %s", source, why)
	}
	at, err := pgurl.Parse(url)
	if err != nil {
		return nil, invalid(err.Error())
	}
	settings, err := pgxpool.ParseConfig(at.Reveal())
	if err != nil {
		return nil, invalid(pgurl.Explain(err))
	}
	if err := pgurl.KeepSettings(settings.ConnConfig.RuntimeParams); err != nil {
		return nil, invalid(err.Error())
	}
	settings.ConnConfig.RuntimeParams["application_name"] = "loopx-fleet"
	if pgdial.CountHosts(&settings.ConnConfig.Config) > 1 {
		settings.ConnConfig.ConnectTimeout = cmp.Or(settings.ConnConfig.ConnectTimeout, answerWait)
	}
	settings.PingTimeout = cmp.Or(settings.PingTimeout, answerWait)
	finder := new(pgdial.PrimaryFinder)
	settings.BeforeConnect = func(ctx context.Context, next *pgx.ConnConfig) error {
		// Reload the password and certificate files, which may have changed. If that fails, try their last content.
		if now, err := parseConfig(url); err == nil {
			*next = *now.ConnConfig
		}
		if err := finder.ChooseHost(ctx, &next.Config, pgurl.TargetSessionAttrs(url)); err != nil {
			return err
		}
		pgdial.InstallCancelGuard(&next.Config)
		return nil
	}
	// The timeouts keep an open transaction, ours or that of a stolen role, from blocking others forever. They are
	// set by a statement, because PgBouncer refuses them as startup parameters.
	lockTimeout := cmp.Or(settings.ConnConfig.RuntimeParams["lock_timeout"], "5s")
	delete(settings.ConnConfig.RuntimeParams, "lock_timeout")
	settings.ConnConfig.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		pgdial.EngageCancelGuard(conn) // for good, since any statement outside a transaction commits
		return conn.ExecParams(ctx, "SELECT set_config('lock_timeout', $1, false), set_config('idle_in_transaction_session_timeout', '1min', false), "+
			"set_config('jit', 'off', false)", // compiling these queries takes longer than running them
			[][]byte{[]byte(lockTimeout)}, nil, nil, nil).Read().Err
	}
	return settings, nil
}

func connect(ctx context.Context, settings *pgxpool.Config) (_ *Ledger, err error) {
	l := &Ledger{}
	settings.AfterConnect = l.inspectConnection
	settings.PrepareConn = l.useReadOnlyConnectionOnce
	if l.Pool, err = pgxpool.NewWithConfig(ctx, settings); err != nil {
		return nil, unreachableError(err)
	}
	return l, nil
}

// prepareConnection returns the configuration for a connection outside the pool.
func (l *Ledger) prepareConnection(ctx context.Context) (*pgx.ConnConfig, error) {
	settings := l.Pool.Config()
	if settings.BeforeConnect == nil {
		return settings.ConnConfig, nil
	}
	return settings.ConnConfig, toRefusal(settings.BeforeConnect(ctx, settings.ConnConfig))
}

// keyReadOnly is a key of a connection's custom data.
const keyReadOnly = "read_only"

// inspectConnection notes whether a new connection takes writes, and compares this process's clock with the
// database's. The pool makes a new one at least hourly.
func (l *Ledger) inspectConnection(ctx context.Context, conn *pgx.Conn) error {
	var there time.Time
	var isReadOnly bool
	err := conn.QueryRow(ctx, "SELECT now(), current_setting('transaction_read_only')::boolean").Scan(&there, &isReadOnly)
	if err == nil {
		l.clockSkew.Store(int64(now().Sub(there).Round(time.Minute)))
		conn.PgConn().CustomData()[keyReadOnly] = isReadOnly
	}
	return err
}

// useReadOnlyConnectionOnce keeps the pool from staying on a demoted primary, or with a setting that has been lifted.
// It refuses no connection: the pool gives up after a few refusals, which competing callers can use up.
func (l *Ledger) useReadOnlyConnectionOnce(_ context.Context, conn *pgx.Conn) (isUsable bool, _ error) {
	if isReadOnly, _ := conn.PgConn().CustomData()[keyReadOnly].(bool); isReadOnly {
		l.Pool.Reset() // this connection is closed when it is released
	}
	return true, nil
}

// now is the clock of this process.
var now = time.Now

// Now is the time by the clock of the database.
func (l *Ledger) Now() time.Time { return now().Add(-time.Duration(l.clockSkew.Load())) }

// correctForClockSkew converts the times in an agent's report to the database's clock, in place, and reports any
// skew as the agent's problem.
func (l *Ledger) correctForClockSkew(a *fleet.Agent, goals []fleet.Goal) {
	ahead := time.Duration(l.clockSkew.Load())
	if ahead == 0 {
		return
	}
	a.Problem = cmp.Or(a.Problem, fmt.Sprintf("its clock differs by %s from that of the database", ahead.Abs()))
	for i, g := range goals {
		if g.Frozen != nil {
			goals[i].Frozen = new(g.Frozen.Add(-ahead))
		}
	}
}

// checkSchemaVersion returns the version of the tables, or 0 if there are none. The error says why this release
// cannot use them.
func (l *Ledger) checkSchemaVersion(ctx context.Context) (found int, err error) {
	var oldest int
	err = l.Pool.QueryRow(ctx, "SELECT version, oldest FROM loopx_fleet.version").Scan(&found, &oldest)
	return found, schemaVersionError(found, oldest, err)
}

func schemaVersionError(found, oldest int, err error) error {
	var server *pgconn.PgError
	switch {
	case errors.As(err, &server) && (server.Code == "42P01" || server.Code == "3F000"):
		return failure.Refuse(failure.KindRefused, "fleet_not_installed", "this database has no fleet; the owner of the database can run: loopx-fleet install")
	case errors.As(err, &server) && server.Code == "42501":
		return failure.Refuse(failure.KindRefused, "permission_denied", "this role has no privileges in the fleet; grant it loopx_fleet_viewer or loopx_fleet_operator, or run: loopx-fleet host add")
	case errors.As(err, &server) && server.Code[:2] == "28":
		return failure.Refuse(failure.KindRefused, "sign_in_refused", "the database refused the login: %s", server.Message)
	case errors.As(err, &server) && isPreparedStatementMismatch(server.Code):
		return toRefusal(err)
	case err != nil:
		return unreachableError(err)
	case oldest > len(scripts):
		return failure.Refuse(failure.KindRefused, "fleet_newer", "the tables of this fleet need a newer loopx-fleet: one that knows version %d of them, and this one knows %d", oldest, len(scripts))
	case found < len(scripts): // unreachable, so that an agent waits for the upgrade
		return failure.Refuse(failure.KindUnreachable, "fleet_older",
			"the tables of this fleet have version %d and this program needs %d; the owner of the database can run the loopx-fleet install of this release", found, len(scripts))
	}
	return nil
}

func unreachableError(err error) error {
	return failure.Unreachable("fleet_unreachable", "the fleet's database is unreachable", err)
}

// Close ends all connections.
func (l *Ledger) Close() { l.Pool.Close() }

// querier is a pool or a transaction.
type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// queryJSON runs a query with one JSON column, and decodes each row into a T.
func queryJSON[T any](ctx context.Context, q querier, sql string, args ...any) ([]T, error) {
	rows, err := q.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (value T, err error) {
		var text []byte
		if err = row.Scan(&text); err == nil {
			err = json.Unmarshal(text, &value)
		}
		return value, err
	})
}
