package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"os"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/loopx-project/loopx-migrate/authority"
)

// occupant says what is at a candidate's path.
type occupant int

const (
	noOccupant occupant = iota // no file, an empty file, or a database without version or object
	thisGoal                   // this Goal's store, in version 2
)

// identifyFileAtPath finds out what is at the path, without changing or creating any file. Anything but a free path or
// this Goal's store is an error that says what was found.
func identifyFileAtPath(ctx context.Context, o Options) (occupant, authority.Identity, error) {
	info, err := os.Stat(o.Path)
	if err != nil {
		return noOccupant, "", ignoreNotExist(err)
	}
	if !info.Mode().IsRegular() {
		return noOccupant, "", foreignStoreError("the path is no regular file")
	}
	if mark, err := statDatabase(o.Path); err != nil || info.Size() == 0 && !mark.hasLog() {
		return noOccupant, "", err
	}
	var who occupant
	var id authority.Identity
	looker := &Store{options: o}
	err = looker.withReadTransaction(ctx, func(in *session) (err error) {
		if in == nil {
			return nil
		}
		who, id, err = in.identifyDatabase(o.GoalID)
		return err
	})
	return who, id, errors.Join(classifyNotADatabase(err), looker.Close())
}

func foreignStoreError(detail string) *refusal {
	return newDraft(authority.ClassFailed, authority.ReasonForeignStore, detail).Field("path")
}

// classifyNotADatabase converts SQLITE_NOTADB to ReasonForeignStore.
func classifyNotADatabase(err error) error {
	if said, is := errors.AsType[*sqlite.Error](err); is && said.Code()&0xff == sqlite3.SQLITE_NOTADB {
		return foreignStoreError("the file is not a SQLite database").Because(err)
	}
	return err
}

func (s *session) identifyDatabase(goal string) (occupant, authority.Identity, error) {
	vacant, err := s.isEmpty()
	if vacant {
		return noOccupant, "", nil
	}
	var said *refusal
	if err != nil && !errors.As(err, &said) {
		return noOccupant, "", err
	}
	var user int64
	if err := s.queryRow([]any{&user}, "PRAGMA user_version"); err != nil {
		return noOccupant, "", err
	}
	owner, id, err := s.readGoalAndIdentity()
	switch {
	case err != nil:
		return noOccupant, "", err
	case owner == "" || user != 1 && user != 2:
		return noOccupant, "", foreignStoreError("the database belongs to another program: it holds tables, and is not a LoopX authority")
	case user == 1:
		return noOccupant, "", newDraft(authority.ClassFailed, authority.ReasonFormatUnsupported,
			"the database is a LoopX authority of schema version 1, which LoopX itself must migrate first").Field("user_version")
	case owner != goal:
		return noOccupant, "", foreignStoreError("the database is the authority of another Goal")
	}
	return thisGoal, id, nil
}

// readGoalAndIdentity returns the Goal id and the identity from the metadata table of either schema version. Both are empty
// if there is no such table or row.
func (s *session) readGoalAndIdentity() (goal string, id authority.Identity, err error) {
	var tables int
	err = s.queryRow([]any{&tables}, "SELECT COUNT(*) FROM pragma_table_info('metadata') WHERE name IN ('singleton', 'schema_version', 'goal_id', 'store_identity')")
	if err != nil || tables != 4 {
		return "", "", err
	}
	var owner, identity any
	err = s.queryRow([]any{&owner, &identity},
		"SELECT goal_id, store_identity FROM metadata WHERE singleton = 1 AND schema_version GLOB 'loopx_sqlite_authority_store_v*'")
	if errors.Is(err, sql.ErrNoRows) {
		return "", "", nil
	}
	goal, _ = owner.(string)
	text, _ := identity.(string)
	return goal, authority.Identity(text), err
}
