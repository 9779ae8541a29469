package pgstore

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgdial"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// txRunner runs the transactions of one store or candidate.
type txRunner struct {
	*endpoint
	server           Server
	tenant           string
	goal             string
	expectedIdentity authority.Identity
	quarantineID     string // if set, reads go to this quarantined copy of the Goal
	lead             authority.Lead
	isClosed         atomic.Bool
}

func newTxRunner(server Server) (*txRunner, error) {
	e, err := server.Pool.endpoint(server)
	if err != nil {
		return nil, err
	}
	return &txRunner{endpoint: e, server: server}, nil
}

// dial opens one connection to a server, without a pool.
func dial(ctx context.Context, server Server) (*txRunner, *pgx.Conn, error) {
	server.setDefaults()
	l, err := newTxRunner(server)
	if err != nil {
		return nil, nil, err
	}
	conn, err := l.connect(ctx)
	return l, conn, err
}

func (l *txRunner) close() {
	l.isClosed.Store(true)
	if l.server.Pool == nil {
		l.endpoint.close()
	}
}

// txOptions says how a transaction begins, and sets its time limits.
type txOptions struct {
	lock         bool          // it may write, and so takes the lock that excludes a rotation of the identity
	passID       string        // the id of a fence or candidate under which it may write
	stream       bool          // rows must come from an index scan, since a sort would first materialize all of them
	singleFlush  bool          // the first flush also ends the transaction
	silenceLimit time.Duration // how long the server may be silent; zero means LockWait plus answerWait
	glance       bool          // replace a connection that exceeds silenceLimit; a new one gets the connect time-out
	idleLimit    time.Duration // how long the client may be silent; zero means no limit
}

// How long client and server wait for each other, unless a deadline comes first.
const (
	answerWait        = 30 * time.Second
	historyWait       = 15 * time.Minute // for a statement that reads or moves a whole history
	lockedIdleTimeout = 10 * time.Second // the server then ends an idle transaction that blocks writers
	rollbackWait      = 5 * time.Second
)

var (
	snapshotTx  = txOptions{singleFlush: true}
	streamingTx = txOptions{stream: true, silenceLimit: historyWait}
	writeTx     = txOptions{lock: true, idleLimit: lockedIdleTimeout}
	longWriteTx = txOptions{lock: true, idleLimit: lockedIdleTimeout, silenceLimit: historyWait}
)

func (s *session) responseTimeout() time.Duration {
	return cmp.Or(s.options.silenceLimit, s.runner.server.LockWait+answerWait)
}

var errLayout = errors.New("the layout of the database changed")

// run runs work in a transaction, which stays open until leave is called. It repeats work if the first
// flush finds that the connection died or hung while idle, or that the layout is not the assumed one. None of
// work's row callbacks has run by then.
func (l *txRunner) run(ctx context.Context, how txOptions, work func(*session) error) (s *session, leave func(), err error) {
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	if l.isClosed.Load() {
		return nil, nil, fs.ErrClosed
	}
	if how.glance && l.wasRecentlyUnresponsive() {
		return nil, nil, &connectError{&deadline.Error{Silent: true}}
	}
	if how.lock {
		l.dropReadOnlyConnections(0)
	} else {
		l.dropReadOnlyConnections(readOnlyLifetime)
	}
	assumed := layout{cmp.Or(l.lastObservation().format, FormatV0), true}
	var previousErr error
	for attempt := 1; ; attempt++ {
		conn, isNew, err := l.acquire(ctx)
		l.recordIfUnresponsive(err)
		if refused, is := errors.AsType[*connectError](err); is && previousErr != nil && how.lock {
			return nil, nil, errors.Join(refused.err, previousErr) // the transaction may have been under way
		}
		if err != nil {
			return nil, nil, err
		}
		s = &session{
			layout:  assumed,
			runner:  l,
			conn:    conn.Conn(),
			options: how,
			tag:     rand.Int64(),
			tenant:  l.tenant,
			goal:    l.goal,
			lead:    l.lead,
		}
		if how.glance && isNew { // a pooler accepts the connection at once, and then wakes its server
			s.options.silenceLimit = l.connectWait
		}
		if err = s.run(ctx, work); err == nil {
			return s, func() { s.finish(ctx, conn) }, nil
		}
		_, timedOut := errors.AsType[*deadline.Error](err)
		if how.glance && isNew {
			l.recordIfUnresponsive(err)
		} else if how.glance && isNoResponseError(err) {
			timedOut = false
		}
		timedOut = timedOut && !s.hostWatch.hasEndedWait()
		closedBeforeAnswer := s.conn.IsClosed() && s.identity == ""
		diedWhileIdle := closedBeforeAnswer && !timedOut && ctx.Err() == nil
		mayRepeat := (diedWhileIdle && attempt == 1) || (errors.Is(err, errLayout) && attempt <= 2)
		s.finish(ctx, conn)
		if !mayRepeat {
			return nil, nil, s.addDiagnosis(err)
		}
		assumed, previousErr = s.layout, err
	}
}

// addDiagnosis adds the cause to an error that is due to a standby server or a missing schema.
func (s *session) addDiagnosis(err error) error {
	noSchema := sqlStateOf(err) == codeUndefinedTable && s.identity == ""
	switch {
	case s.standby && (noSchema || sqlStateOf(err) == codeReadOnly):
		return &diagnosedError{err, s.whyStandby}
	case noSchema:
		return &diagnosedError{err, diagnosis.Empty}
	}
	return err
}

func (s *session) run(ctx context.Context, work func(*session) error) error {
	if err := s.runner.terminateOrphanedTransactions(ctx, s.conn, min(answerWait, s.responseTimeout())); err != nil {
		return err
	}
	s.queueBegin(ctx)
	if s.runner.quarantineID != "" {
		s.redirectToQuarantine(s.runner.quarantineID)
	}
	if s.options.stream && s.runner.lastObservation().at.IsZero() { // a wrong guess of the layout would read the history twice
		if err := s.flush(ctx); err != nil {
			return err
		}
	}
	if err := work(s); err != nil {
		return err
	}
	return s.flush(ctx)
}

// finish rolls the transaction back if it is still open, and returns its connection to the pool unless
// that leads to a standby.
func (s *session) finish(ctx context.Context, conn *pgxpool.Conn) {
	if !s.conn.IsClosed() && s.conn.PgConn().TxStatus() != 'I' {
		w := s.runner.startWait(context.WithoutCancel(ctx), rollbackWait)
		_, err := s.conn.Exec(w.ctx, "ROLLBACK")
		_ = w.end(err) // if the ROLLBACK failed, the pool drops the connection
	}
	if s.options.lock && (s.conn.IsClosed() || s.conn.PgConn().TxStatus() != 'I') {
		s.runner.addOrphanedTransactions(s.tag)
	}
	if s.readOnly {
		s.runner.noteReadOnlyConnection()
	}
	if s.standby { // a new connection may find the primary
		w := s.runner.startWait(context.WithoutCancel(ctx), rollbackWait)
		_ = w.end(s.conn.Close(w.ctx)) // it is closed in any case
	}
	s.runner.release(conn)
}

// identityLock takes the advisory lock that LoopX's commits take in shared mode, and that a rotation of
// the identity takes exclusively. It ends with the transaction, so a pooler cannot leave it held.
const identityLock = "SELECT pg_advisory_xact_lock_shared(5522768808912313929)"

// settingsQuery asks whether the server is a standby, is read-only or has a synchronous standby, and applies the
// settings that every transaction needs. It keeps the administrator's statement_timeout if that is shorter. JIT would
// compile each page's query anew.
const settingsQuery = `SELECT pg_is_in_recovery(), current_setting('default_transaction_read_only')::boolean,
	current_setting('synchronous_standby_names') <> '',
	set_config('loopx.tenant_id', $1, TRUE), set_config('lock_timeout', $2, TRUE),
	set_config('loopx_migrate.pass', $3, TRUE), set_config('enable_sort', $4, TRUE), set_config('loopx_migrate.operation', $5, TRUE),
	set_config('idle_in_transaction_session_timeout', $6, TRUE), set_config('row_security', 'on', TRUE),
	set_config('statement_timeout', coalesce(least(nullif($7::bigint, 0),
		nullif(1000 * extract(epoch FROM current_setting('statement_timeout')::interval), 0)::bigint), 0)::text, TRUE),
	set_config('jit', 'off', TRUE), pg_advisory_xact_lock($8::bigint)`

// writerSettings make a COMMIT durable, and let the server notice a host that vanishes in the middle of a request.
const writerSettings = `, set_config('synchronous_commit', replace(current_setting('synchronous_commit'), 'off', 'on'), TRUE),
	set_config('tcp_keepalives_idle', '10', TRUE), set_config('tcp_keepalives_interval', '2', TRUE)`

// historySettings lift transaction_timeout, which PostgreSQL has since version 17. A history is read in one snapshot,
// so no choice of pages can keep within that limit.
const historySettings = `, CASE WHEN current_setting('transaction_timeout', TRUE) IS NOT NULL
	THEN set_config('transaction_timeout', '0', TRUE) END`

const metadataQuery = `SELECT current_setting('loopx.tenant_id', TRUE),
	to_regclass('loopx_control_plane.loopx_migrate_fences') IS NOT NULL AND to_regclass('loopx_control_plane.loopx_migrate_seals') IS NOT NULL,
	m.schema_version, m.store_identity, transaction_timestamp(), ` + versionColumn + `
	FROM (VALUES (TRUE)) AS one (singleton) LEFT JOIN loopx_control_plane.authority_store_metadata AS m ON m.singleton = one.singleton`

// serverTimeout returns a server-side time-out in milliseconds that expires just after the client's,
// because the client can say more about the cause.
func serverTimeout(ctx context.Context, ceiling time.Duration) int64 {
	const margin = 100 * time.Millisecond
	if ceiling == 0 {
		return 0
	}
	return min(math.MaxInt32, (max(0, deadline.Left(ctx, ceiling)) + margin).Milliseconds())
}

// queueBegin queues the start of the transaction: BEGIN, the settings, and the checks of tenant, identity and layout.
func (s *session) queueBegin(ctx context.Context) {
	begin, settings, statement := "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", settingsQuery, s.responseTimeout()
	if s.options.lock {
		begin, settings = "BEGIN ISOLATION LEVEL READ COMMITTED", settingsQuery+writerSettings
	} else if s.options.stream {
		settings += historySettings
		statement = 0 // no time-out of ours: a page lasts as long as the network needs, and blocks no writer
	}
	s.queue(begin)
	s.queueQueryWithVisitor(func(values [][]byte) error {
		s.hostWatch.noteAnswer()
		s.standby = values[0][0] == 1
		if s.standby {
			s.whyStandby = s.runner.diagnoseStandby(ctx, s.conn)
		}
		s.readOnly = values[1][0] == 1
		s.waitsForStandby = values[2][0] == 1 && !s.standby && !s.readOnly
		return nil
	}, settings, s.tenant, max(1, s.runner.server.LockWait.Milliseconds()), s.options.passID, !s.options.stream, encodeOperation(s.lead.Doing),
		serverTimeout(ctx, s.options.idleLimit), serverTimeout(ctx, statement), s.tag)
	if s.options.lock {
		s.queue(identityLock)
	}
	var tenant, schema, identity *string
	var version string
	var begun time.Time
	assumed, sent := s.layout, time.Now()
	s.queueScan([]any{&tenant, &s.installed, &schema, &identity, &begun, &version}, metadataQuery)
	s.queueCheck(func() error {
		if tenant == nil || *tenant != s.tenant {
			return refuse(authority.ClassFailed, ReasonTenant, "the server did not accept the tenant").Field("tenant_id")
		}
		if err := cmp.Or(checkVersion(version), s.checkMetadata(schema, identity, s.runner.expectedIdentity)); err != nil {
			return err
		}
		s.runner.recordObservation(observation{s.layout, sent, begun.Sub(sent)})
		if s.layout != assumed {
			return errLayout
		}
		return nil
	})
}

// schemaVersion is the schema that this tool installs. formats lists all the schemas that it can read.
const schemaVersion = "loopx_postgresql_authority_store_v0"

var formats = map[string]authority.Format{schemaVersion: FormatV0, "loopx_postgresql_authority_store_v1": FormatV1}

func (s *session) checkMetadata(schema, identity *string, expected authority.Identity) error {
	if schema == nil || formats[*schema] == "" || identity == nil {
		return violation(sentenceMetadata).Field("authority_store_metadata")
	}
	s.format = formats[*schema]
	s.identity = authority.Identity(*identity)
	if !s.identity.Valid(authority.KindPostgreSQL) {
		return violation(sentenceMetadata).Field("authority_store_metadata.store_identity")
	}
	if expected != "" && s.identity != expected {
		return refuse(authority.ClassFailed, ReasonIdentityMismatch,
			"PostgreSQL store identity does not match the expected database incarnation").Field("authority_store_metadata.store_identity")
	}
	return nil
}

// withRolledBackTx runs work in a transaction and then rolls it back.
func (l *txRunner) withRolledBackTx(ctx context.Context, how txOptions, work func(*session) error) error {
	_, leave, err := l.run(ctx, how, work)
	if err == nil {
		leave()
	}
	return err
}

// ambiguousCommitError is the error of a COMMIT whose outcome is unknown.
type ambiguousCommitError struct{ err error }

// Error returns the driver's message.
func (u *ambiguousCommitError) Error() string { return u.err.Error() }

// Unwrap returns the driver's error.
func (u *ambiguousCommitError) Unwrap() error { return u.err }

var errRolledBack = errors.New("the server rolled the transaction back")

// withWriteTx runs work in a transaction and commits it. An error before COMMIT means that nothing was
// written. If the outcome of COMMIT is unknown, the error is an *ambiguousCommitError. Once COMMIT is
// sent, canceling the caller's context no longer ends the wait for its answer; a limit from package
// deadline does.
func (l *txRunner) withWriteTx(ctx context.Context, how txOptions, label string, work func(context.Context, *session) error) error {
	s, leave, err := l.run(ctx, how, func(s *session) error { return work(ctx, s) })
	if err != nil {
		return err
	}
	defer leave()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := l.commit(ctx, s.conn, s.tag, label); err != nil {
		return err
	}
	if s.epoch != 0 && l.lead.Done != nil {
		l.lead.Done(uint64(s.epoch))
	}
	return nil
}

// commit never cancels its COMMIT, which may be waiting for a synchronous standby. Until that has answered, the
// transaction stays invisible and keeps its locks, so no later one can take it for durable.
func (l *txRunner) commit(ctx context.Context, conn *pgx.Conn, tag int64, label string) error {
	pgdial.EngageCancelGuard(conn.PgConn())
	defer pgdial.LiftCancelGuard(conn.PgConn())
	err := faultio.Commit(label, func() error {
		w := l.startWait(context.WithoutCancel(ctx), l.server.CommitWait)
		w.watchLocks(tag, l.server.CommitWait)
		answer, err := conn.Exec(w.ctx, "COMMIT")
		if err = w.end(err); err == nil && answer.String() != "COMMIT" {
			err = errRolledBack
		}
		return err
	})
	if err == nil || errors.Is(err, errRolledBack) {
		return err
	}
	return &ambiguousCommitError{err}
}
