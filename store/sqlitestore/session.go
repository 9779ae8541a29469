package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// session is one connection, its prepared statements and what it remembers. It is
// used by one goroutine at a time.
type session struct {
	pool *sql.DB
	conn *sql.Conn
	stmt map[string]*sql.Stmt

	file     os.FileInfo // what was opened, to notice that another stands there now
	goal     string
	expected authority.Identity
	identity authority.Identity

	metadataChecked cachedCheck // when the identity was checked
	rowsCounted     cachedCheck // when the rows were counted
	rows            uint64      // how many there were, 1..rows without a gap
	countedThrough  uint64      // a row up to which they were counted before this connection, zero for none
}

// cachedCheck is something proved at one PRAGMA data_version, which changes when, and
// only when, another connection has committed.
type cachedCheck struct {
	known   bool
	version int64
}

func (m cachedCheck) isValidAt(version int64) bool { return m.known && m.version == version }

// openSession opens one connection. The file must belong to the Goal and, where an
// identity is expected, be of it; that is checked with the first transaction.
func openSession(ctx context.Context, path string, how access, mode journalMode, o Options) (*session, error) {
	if err := requireFiles(path); err != nil {
		return nil, err
	}
	link, err := newConnector(path, how, o.BusyWait, mode)
	if err != nil {
		return nil, err
	}
	pool := sql.OpenDB(link)
	pool.SetMaxOpenConns(1)
	conn, err := pool.Conn(ctx)
	if err != nil {
		return nil, errors.Join(err, pool.Close())
	}
	s := &session{pool: pool, conn: conn, stmt: map[string]*sql.Stmt{}, goal: o.GoalID, expected: o.ExpectedIdentity, countedThrough: uint64(o.Proved)}
	if s.file, err = os.Stat(path); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// requireFiles refuses a named pipe or a device in the place of a database or of what SQLite keeps
// beside it: SQLite would wait for it for ever.
func requireFiles(path string) error {
	for _, suffix := range []string{"", "-wal", "-shm", "-journal"} {
		info, err := os.Stat(path + suffix)
		if err == nil && !info.Mode().IsRegular() {
			return &fs.PathError{Op: "open", Path: path + suffix, Err: system.ErrNotRegular}
		}
	}
	return nil
}

// isSameFile reports whether the file at path is still the one that was opened.
func (s *session) isSameFile(path string) bool {
	now, err := os.Stat(path)
	return err == nil && os.SameFile(now, s.file)
}

// close ends statements first: a connection with a live statement would linger, and
// its -wal with it.
func (s *session) close() error {
	var errs []error
	for _, stmt := range s.stmt {
		errs = append(errs, stmt.Close())
	}
	return errors.Join(append(errs, s.conn.Close(), s.pool.Close())...)
}

// prepared returns the statement for a text, compiled once a connection.
func (s *session) prepared(text string) (*sql.Stmt, error) {
	if stmt := s.stmt[text]; stmt != nil {
		return stmt, nil
	}
	stmt, err := s.conn.PrepareContext(context.Background(), text)
	if err != nil {
		return nil, err
	}
	s.stmt[text] = stmt
	return stmt, nil
}

// Statements run without the caller's context: an interrupted statement would cost
// the connection, and none runs long. Loops ask the context between rows.

func (s *session) exec(text string, args ...any) error {
	stmt, err := s.prepared(text)
	if err != nil {
		return err
	}
	_, err = stmt.Exec(args...)
	return err
}

func (s *session) query(text string, args ...any) (*sql.Rows, error) {
	stmt, err := s.prepared(text)
	if err != nil {
		return nil, err
	}
	return stmt.Query(args...)
}

// queryRow scans the only row of a query; sql.ErrNoRows when there is none.
func (s *session) queryRow(dest []any, text string, args ...any) error {
	stmt, err := s.prepared(text)
	if err != nil {
		return err
	}
	return stmt.QueryRow(args...).Scan(dest...)
}

// eachRow shows the rows of a query, one after the other.
func (s *session) eachRow(show func(*sql.Rows) error, text string, args ...any) (err error) {
	rows, err := s.query(text, args...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		if err := show(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// inReadTransaction runs work in a read transaction: everything work sees is one state.
func (s *session) inReadTransaction(ctx context.Context, work func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := s.exec("BEGIN"); err != nil {
		return err
	}
	return errors.Join(work(), s.exec("ROLLBACK"))
}

// inWriteTransaction runs work in a write transaction and commits it. The wait for another
// writer ends with ctx. An error before COMMIT rolls back and nothing was written;
// an error of COMMIT is uncertain.
func (s *session) inWriteTransaction(ctx context.Context, label string, work func() error) error {
	if _, err := s.conn.ExecContext(ctx, "BEGIN IMMEDIATE"); err != nil {
		// A context that ends just as the lock is had leaves the transaction open; when
		// there is none this fails and means nothing.
		_ = s.exec("ROLLBACK")
		return err
	}
	if err := work(); err != nil {
		return errors.Join(err, s.exec("ROLLBACK"))
	}
	return s.commit(label)
}

// commit ends the transaction. Whether a COMMIT that failed has happened all the same
// is not known, so nothing is remembered and the answer is ambiguous.
func (s *session) commit(label string) error {
	err := faultio.Commit(label, func() error { return s.exec("COMMIT") })
	if err == nil {
		return nil
	}
	s.metadataChecked, s.rowsCounted = cachedCheck{}, cachedCheck{}
	// SQLite may have rolled back already; then this fails and means nothing.
	_ = s.exec("ROLLBACK")
	return newDraft(authority.ClassAmbiguous, authority.ReasonOutcomeUnknown, outcomeUnknown).Because(err)
}

const outcomeUnknown = "SQLite COMMIT outcome is unknown; read the operation receipt before any retry"

// dataVersion is PRAGMA data_version; inside a transaction it stands still.
func (s *session) dataVersion() (version int64, err error) {
	err = s.queryRow([]any{&version}, "PRAGMA data_version")
	return version, err
}

// pause waits a little before another try, unless the context or the deadline ends it.
func pause(ctx context.Context, wait time.Duration, deadline time.Time) error {
	left := time.Until(deadline)
	if left <= 0 {
		return errAlwaysWritten
	}
	return lockfile.Pause(ctx, min(wait, left))
}

var errAlwaysWritten = errors.New("the database was written each time it was read")
