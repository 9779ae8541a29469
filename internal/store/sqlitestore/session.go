package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// session is one connection with its prepared statements and cached checks. It is not safe for concurrent use.
type session struct {
	pool *sql.DB
	conn *sql.Conn
	stmt map[string]*sql.Stmt

	file     os.FileInfo // the opened file, to detect that the path was replaced
	goal     string
	expected authority.Identity
	identity authority.Identity

	metadataChecked cachedCheck // when checkMetadata last passed
	rowsCounted     cachedCheck // when countRows last passed
	rows            uint64      // its result: the cursors are 1..rows, without a gap
	countedThrough  uint64      // the caller has already checked the cursors up to here; may be zero
}

// cachedCheck records that a check passed at one PRAGMA data_version. That number changes if and only if another
// connection commits.
type cachedCheck struct {
	known   bool
	version int64
}

func (m cachedCheck) isValidAt(version int64) bool { return m.known && m.version == version }

// openSession opens one connection. The Goal id and any expected identity are checked later, in the first
// transaction.
func openSession(ctx context.Context, path string, how access, mode journalMode, o Options) (*session, error) {
	if err := requireFiles(path); err != nil {
		return nil, err
	}
	link, err := newConnector(path, how, o.BusyWait, mode)
	if err != nil {
		return nil, err
	}
	link.private = o.private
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

// requireFiles fails if the database or one of its side files is not a regular file. SQLite would block forever on
// a named pipe or a device.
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

// close closes the statements first, because an open statement would keep the connection and its -wal file alive.
func (s *session) close() error {
	var errs []error
	for _, stmt := range s.stmt {
		errs = append(errs, stmt.Close())
	}
	return errors.Join(append(errs, s.conn.Close(), s.pool.Close())...)
}

// preparedStatement returns the prepared statement for text, compiling it once per connection.
func (s *session) preparedStatement(text string) (*sql.Stmt, error) {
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

// exec runs a statement. Statements do not use the caller's context, because an interruption would close the
// connection and none of them runs long. Loops check the context between rows instead.

func (s *session) exec(text string, args ...any) error {
	stmt, err := s.preparedStatement(text)
	if err != nil {
		return err
	}
	_, err = stmt.Exec(args...)
	return err
}

func (s *session) query(text string, args ...any) (*sql.Rows, error) {
	stmt, err := s.preparedStatement(text)
	if err != nil {
		return nil, err
	}
	return stmt.Query(args...)
}

// queryRow scans the only row of a query; sql.ErrNoRows when there is none.
func (s *session) queryRow(dest []any, text string, args ...any) error {
	stmt, err := s.preparedStatement(text)
	if err != nil {
		return err
	}
	return stmt.QueryRow(args...).Scan(dest...)
}

// eachRow calls show for each row of a query.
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

// inReadTransaction runs work in a read transaction, so that it sees one consistent state.
func (s *session) inReadTransaction(ctx context.Context, work func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := s.exec("BEGIN"); err != nil {
		return err
	}
	return errors.Join(work(), s.exec("ROLLBACK"))
}

// inWriteTransaction runs work in a write transaction and commits it. ctx limits the wait for another writer. An
// error before COMMIT rolls everything back; after an error from COMMIT the outcome is unknown.
func (s *session) inWriteTransaction(ctx context.Context, label string, work func() error) error {
	if _, err := s.conn.ExecContext(ctx, "BEGIN IMMEDIATE"); err != nil {
		// If ctx ends just as the lock is acquired, the transaction is left open. Otherwise this ROLLBACK fails
		// harmlessly.
		_ = s.exec("ROLLBACK")
		return err
	}
	if err := work(); err != nil {
		return errors.Join(err, s.exec("ROLLBACK"))
	}
	return s.commit(label)
}

// commit commits the transaction. A failed COMMIT may still have taken effect, so it clears the cached checks and
// returns ClassAmbiguous.
func (s *session) commit(label string) error {
	err := faultio.Commit(label, func() error { return s.exec("COMMIT") })
	if err == nil {
		return nil
	}
	s.metadataChecked, s.rowsCounted = cachedCheck{}, cachedCheck{}
	// If SQLite has already rolled back, this fails harmlessly.
	_ = s.exec("ROLLBACK")
	return newDraft(authority.ClassAmbiguous, authority.ReasonOutcomeUnknown, outcomeUnknown).Because(err)
}

const outcomeUnknown = "SQLite COMMIT outcome is unknown; read the operation receipt before any retry"

// dataVersion returns PRAGMA data_version, which is constant within a transaction.
func (s *session) dataVersion() (version int64, err error) {
	err = s.queryRow([]any{&version}, "PRAGMA data_version")
	return version, err
}

// pause waits before a retry. It fails if ctx ends or the deadline has passed.
func pause(ctx context.Context, wait time.Duration, deadline time.Time) error {
	left := time.Until(deadline)
	if left <= 0 {
		return errAlwaysWritten
	}
	return lockfile.Pause(ctx, min(wait, left))
}

var errAlwaysWritten = errors.New("the database was written each time it was read")
