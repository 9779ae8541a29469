package pgstore

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgdial"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Pool shares connections among all stores and candidates that name it in their Server. It connects on demand
// and asks the server for every answer, but does not download an unchanged head again.
// The zero value is ready for use, and it is safe for concurrent use.
type Pool struct {
	mu        sync.Mutex
	endpoints map[endpointKey]*endpoint
}

type endpointKey struct {
	dsn         string
	connections int
	connectWait time.Duration
}

// sharedConnections is the default size of a Pool for each database. A migration uses one or two.
const sharedConnections = 64

// Close ends all connections, once the open views are closed. Stores opened afterwards connect anew.
func (p *Pool) Close() {
	p.mu.Lock()
	endpoints := p.endpoints
	p.endpoints = nil
	p.mu.Unlock()
	for _, e := range endpoints {
		e.close()
	}
}

// endpoint returns the shared connections to a server, or private ones if p is nil.
func (p *Pool) endpoint(server Server) (*endpoint, error) {
	if p == nil {
		p = &Pool{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	key := endpointKey{server.DSN, server.Connections, server.ConnectWait}
	if e := p.endpoints[key]; e != nil {
		return e, nil
	}
	config, err := buildPoolConfig(server)
	if err != nil {
		return nil, err
	}
	if p.endpoints == nil {
		p.endpoints = map[endpointKey]*endpoint{}
	}
	connectWait := max(server.ConnectWait, config.ConnConfig.ConnectTimeout)
	p.endpoints[key] = &endpoint{
		dsn:         server.DSN,
		config:      config,
		hosts:       pgdial.CountHosts(&config.ConnConfig.Config),
		connectWait: connectWait,
	}
	return p.endpoints[key], nil
}

// endpoint holds the connections to one database, and what earlier transactions observed about it.
type endpoint struct {
	dsn         string
	config      *pgxpool.Config
	hosts       int
	connectWait time.Duration // applies separately to connecting and to the first answer
	heads       headCache
	replicated  sync.Map // for each goalKey, the latest commitID that a synchronous standby would have

	mu            sync.Mutex
	pool          *pgxpool.Pool // made on first use
	closed        bool
	observed      observation
	orphans       []int64   // tags of locking transactions whose connection was lost
	readOnlySince time.Time // when the pool first got a connection with default_transaction_read_only; or zero
	skipUntil     time.Time // the server missed a final deadline; do not try it again until then
	skipCause     deadline.Error
	silentUntil   time.Time // the server exceeded connectWait; until then, a glance fails at once
}

// observation is what the latest transaction saw of the database.
type observation struct {
	layout
	at     time.Time     // zero before the first transaction
	offset time.Duration // the server's clock minus ours
}

func (e *endpoint) lastObservation() observation {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.observed
}

func (e *endpoint) recordObservation(s observation) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.observed, e.silentUntil = s, time.Time{}
}

// connect opens a connection outside the pool.
func (e *endpoint) connect(ctx context.Context) (*pgx.Conn, error) {
	return awaitConnection(ctx, e, func(ctx context.Context) (*pgx.Conn, error) {
		config := e.config.ConnConfig.Copy()
		if err := e.config.BeforeConnect(ctx, config); err != nil {
			return nil, err
		}
		return pgx.ConnectConfig(ctx, config)
	})
}

// startingPause is the time between attempts to connect to a server that says that it is starting.
const startingPause = 250 * time.Millisecond

// awaitConnection waits for a connection, up to connectWait for each host. A suspended database that is waking up
// either keeps the client waiting or answers that it is starting; that answer is retried for connectWait. All errors
// are *connectError.
func awaitConnection[C any](ctx context.Context, e *endpoint, connect func(context.Context) (C, error)) (C, error) {
	w := e.startWait(ctx, e.waitForAllHosts())
	retrying, cancel := context.WithTimeout(w.ctx, e.connectWait+deadline.ExtraPatience)
	defer cancel()
	conn, err := connect(w.ctx)
	for starting := err; isServerStarting(err) && lockfile.Pause(retrying, startingPause) == nil; {
		if conn, err = connect(w.ctx); err != nil && w.ctx.Err() != nil {
			err = starting
		}
	}
	if refusals, is := errors.AsType[pgdial.Refusals](err); is && pgdial.IsStandbyError(refusals) {
		cause := e.diagnoseHosts(ctx, refusals)
		err = &driverError{message: cause.What, cause: cause}
	}
	if err = w.end(ignoreSilentHosts(err)); err != nil {
		return conn, &connectError{e.explainRefusedLogin(ctx, err)}
	}
	return conn, nil
}

// waitForAllHosts allows for asking each host in turn, and then connecting to the chosen one.
func (e *endpoint) waitForAllHosts() time.Duration {
	if e.hosts == 1 {
		return e.connectWait
	}
	return e.connectWait * time.Duration(e.hosts+1)
}

// ignoreSilentHosts reduces the errors of several hosts to the answer of one, since a cluster that answers is not
// unreachable. A server's own error has precedence anyway, unless it is a pooler's report of a silent server.
func ignoreSilentHosts(err error) error {
	cause, found := diagnoseConnectError(err)
	said, hasSaid := errors.AsType[*pgconn.PgError](err)
	hasPrecedence := hasSaid && diagnosis.OfAnswer(said.Code, said.Message).Condition != diagnosis.NoAnswer
	if !found || cause.Condition == diagnosis.NoAnswer || hasPrecedence {
		return err
	}
	return &driverError{message: cause.What, cause: cause}
}

// explainRefusedLogin says which of the host's logins the server has refused.
func (e *endpoint) explainRefusedLogin(ctx context.Context, err error) error {
	said, is := errors.AsType[*pgconn.PgError](err)
	if !is {
		return err
	}
	cause := diagnosis.OfAnswer(said.Code, said.Message)
	return &diagnosedError{err, login.ExplainRefusal(ctx, cause, e.dsn, e.config.ConnConfig.User)}
}

func isServerStarting(err error) bool {
	said, is := errors.AsType[*pgconn.PgError](err)
	return is && diagnosis.OfAnswer(said.Code, said.Message) == diagnosis.Starting
}

// recordIfUnresponsive remembers that the server did not answer on a new connection. A command makes many queries,
// and would otherwise wait for each of them.
func (e *endpoint) recordIfUnresponsive(err error) {
	if isNoResponseError(err) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.silentUntil = time.Now().Add(e.config.ConnConfig.ConnectTimeout)
	}
}

func (e *endpoint) wasRecentlyUnresponsive() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return time.Now().Before(e.silentUntil)
}

func isNoResponseError(err error) bool {
	waited, is := errors.AsType[*deadline.Error](err)
	return is && waited.Silent && waited.Blockers == ""
}

func (e *endpoint) openPool() (*pgxpool.Pool, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.closed:
		return nil, fs.ErrClosed
	case time.Now().Before(e.skipUntil):
		return nil, &connectError{new(e.skipCause)}
	case e.pool == nil:
		pool, err := pgxpool.NewWithConfig(context.Background(), e.config)
		if err != nil {
			return nil, &connectError{err}
		}
		e.pool = pool
	}
	return e.pool, nil
}

func (e *endpoint) close() {
	e.mu.Lock()
	pool := e.pool
	e.closed, e.pool = true, nil
	e.mu.Unlock()
	if pool != nil {
		pool.Close()
	}
}

// acquire takes a connection from the pool. Its errors are *connectError.
func (e *endpoint) acquire(ctx context.Context) (conn *pgxpool.Conn, isNew bool, err error) {
	pool, err := e.openPool()
	if err != nil {
		return nil, false, err
	}
	if conn, err = awaitConnection(ctx, e, pool.Acquire); err != nil {
		return nil, false, err
	}
	data := conn.Conn().PgConn().CustomData()
	isNew, data["used"] = data["used"] == nil, true
	return conn, isNew, nil
}

// release returns a connection to the pool, which keeps it only if no transaction is open. If the
// connection is closed, all the others are closed too, since a restart or a failover has probably made
// them all useless.
func (e *endpoint) release(conn *pgxpool.Conn) {
	if !conn.Conn().IsClosed() {
		conn.Release()
		return
	}
	conn.Hijack() // the driver cancels and closes it in the background; the pool would wait 15 s for that
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.pool != nil {
		e.pool.Reset()
	}
}

// readOnlyLifetime is how long connections with default_transaction_read_only serve reads. A session keeps a role's
// setting after that was lifted, so a long-lived process must connect anew to notice.
const readOnlyLifetime = 5 * time.Second

func (e *endpoint) noteReadOnlyConnection() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.readOnlySince.IsZero() {
		e.readOnlySince = time.Now()
	}
}

// dropReadOnlyConnections empties the pool if it has had such a connection for that long.
func (e *endpoint) dropReadOnlyConnections(after time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.pool != nil && !e.readOnlySince.IsZero() && time.Since(e.readOnlySince) >= after {
		e.pool.Reset()
		e.readOnlySince = time.Time{}
	}
}
