package sqlitestore

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
)

// schema is LoopX's SQL, character for character. SQLite stores this text, so databases from this tool and from
// LoopX have the same sqlite_master.
var schema = []string{
	`CREATE TABLE metadata (
  singleton INTEGER PRIMARY KEY CHECK(singleton = 1),
  schema_version TEXT NOT NULL, goal_id TEXT NOT NULL, store_identity TEXT NOT NULL
)`,
	`CREATE TABLE commits (
  cursor INTEGER PRIMARY KEY CHECK(cursor > 0),
  operation_id TEXT NOT NULL UNIQUE,
  commit_digest TEXT NOT NULL CHECK(length(commit_digest) = 64),
  state_digest TEXT NOT NULL CHECK(length(state_digest) = 64),
  parent_state_digest TEXT CHECK(parent_state_digest IS NULL OR length(parent_state_digest) = 64),
  delta TEXT NOT NULL, events TEXT NOT NULL, receipts TEXT NOT NULL
)`,
	`CREATE TABLE checkpoints (
  cursor INTEGER PRIMARY KEY CHECK(cursor > 0),
  projection TEXT NOT NULL,
  projection_digest TEXT NOT NULL CHECK(length(projection_digest) = 64)
)`,
	`CREATE TABLE head (
  singleton INTEGER PRIMARY KEY CHECK(singleton = 1),
  cursor INTEGER NOT NULL REFERENCES commits(cursor),
  projection TEXT NOT NULL,
  state_digest TEXT NOT NULL CHECK(length(state_digest) = 64)
)`,
	`PRAGMA user_version = 2`,
}

// isEmpty reports whether the database is new: user_version 0 and no objects. A database with objects but no
// version belongs to another program, and is an error.
func (s *session) isEmpty() (bool, error) {
	var user, objects int64
	if err := s.queryRow([]any{&user}, "PRAGMA user_version"); err != nil || user != 0 {
		return false, err
	}
	if err := s.queryRow([]any{&objects}, "SELECT COUNT(*) FROM sqlite_master"); err != nil {
		return false, err
	}
	if objects != 0 {
		return false, violation(notEmptyAuthority).Field("sqlite_master")
	}
	return true, nil
}

// installSchema creates the tables and stores the identity, unless the database already has a schema.
func (s *session) installSchema(ctx context.Context, id authority.Identity) error {
	return s.inWriteTransaction(ctx, "install schema", func() error {
		vacant, err := s.isEmpty()
		if err != nil || !vacant {
			return err
		}
		for _, statement := range schema {
			if _, err := s.conn.ExecContext(context.Background(), statement); err != nil {
				return err
			}
		}
		return s.exec("INSERT INTO metadata (singleton, schema_version, goal_id, store_identity) VALUES (1, ?, ?, ?)",
			schemaVersion, s.goal, string(id))
	})
}

// ensureWriter makes s.writer a write session on the file that is now at the path.
func (s *Store) ensureWriter(ctx context.Context) error {
	o := s.options
	if s.writer != nil && s.writer.isSameFile(o.Path) {
		return nil
	}
	if err := s.closeConnections(); err != nil {
		return err
	}
	if _, err := os.Stat(o.Path); errors.Is(err, fs.ErrNotExist) {
		return missingStoreError()
	}
	if err := checkBeforeWriting(ctx, o); err != nil {
		return err
	}
	var err error
	s.writer, err = openSession(ctx, o.Path, accessWrite, walJournal, o)
	return err
}

func missingStoreError() error { return violation("SQLite authority store is missing").Field("path") }

// checkBeforeWriting checks that the database is this Goal's. It must run before the writer connects, because that
// converts the file to WAL mode.
func checkBeforeWriting(ctx context.Context, o Options) error {
	in, err := openSession(ctx, o.Path, accessWrite, keepJournal, o)
	if err != nil {
		return err
	}
	return errors.Join(in.inReadTransaction(ctx, func() error { return checkOwnDatabase(in) }), in.close())
}

// checkOwnDatabase fails if the database belongs to another program, or has the wrong version, Goal or identity.
func checkOwnDatabase(in *session) error {
	if _, err := in.isEmpty(); err != nil {
		return err
	}
	return in.checkMetadata()
}
