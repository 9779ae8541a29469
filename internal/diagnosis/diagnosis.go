// Package diagnosis says why a store could not be used, and what helps. Stores answer with LoopX's few fixed
// sentences, so a wrong password and a stopped server differ only in the error below those. No text here
// names a path, a host or a record's content.
package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Cause is a clause, and the instruction that goes with it. Remedy may be empty.
type Cause struct{ What, Remedy string }

// bySQLState are the answers of PostgreSQL that an operator meets.
var bySQLState = map[string]Cause{
	"28P01": {"PostgreSQL's password is missing or wrong, or the role does not exist", "put the role's password into ~/.pgpass or PGPASSWORD"},
	"28000": {"PostgreSQL does not let this role log in", "check that the role exists, has LOGIN, and is allowed by pg_hba.conf"},
	"3D000": {"PostgreSQL has no such database", "correct the database's name in --postgres, or restore the database"},
	"42501": {"PostgreSQL denies this role a privilege", "run loopx-migrate pg doctor, which names it"},
	"53100": {"PostgreSQL's disk is full", "free some space on the server"},
	"53300": {"PostgreSQL has too many connections", "close some, or raise the limit of the server or the role"},
	"55000": {"PostgreSQL accepts no connections to this database", "set ALLOW_CONNECTIONS for the database"},
	"55P03": {"another session of PostgreSQL holds a lock", "end the open transaction that pg_stat_activity lists"},
	"57014": {"PostgreSQL cancelled the statement", "end any transaction that blocks it, or raise statement_timeout for this role"},
	"57P01": {"PostgreSQL ended the session", "make PostgreSQL reachable"},
	"57P03": {"PostgreSQL is starting, stopping or recovering", "wait until PostgreSQL accepts connections"},
	"25006": {"PostgreSQL is read-only", "name the primary server, or turn default_transaction_read_only off"},
}

type serverError interface {
	error
	SQLState() string
}

type sqliteError interface {
	error
	Code() int
}

// Of returns the cause below a store's error, or the zero value if it has none.
func Of(err error) Cause {
	store, is := errors.AsType[*authority.Error](err)
	if !is || store.Err == nil || errors.Is(err, context.Canceled) {
		return Cause{}
	}
	if said, is := errors.AsType[serverError](err); is {
		return bySQLState[said.SQLState()]
	}
	if store.Kind == authority.KindPostgreSQL && store.Class == authority.ClassUnavailable && store.Reason == authority.ReasonReadUnavailable {
		if errors.Is(err, context.DeadlineExceeded) {
			return Cause{What: "PostgreSQL did not answer in time"}
		}
		return Cause{What: "PostgreSQL is unreachable: " + firstError(store.Err).Error()} // the store has redacted it
	}
	if store.Kind == authority.KindPostgreSQL || store.Kind == authority.KindNoKV {
		return Cause{}
	}
	return ofFile(store)
}

func ofFile(store *authority.Error) Cause {
	const otherUser = "switch to the user that agents run as, or correct the permissions"
	const busy, locked, readOnly, corrupt, cannotOpen, notADatabase = 5, 6, 8, 11, 14, 26
	name := store.Kind.Called()
	if store.Kind == authority.KindSQLite {
		name = "the SQLite database"
	}
	switch {
	case errors.Is(store, fs.ErrPermission):
		return Cause{"this user has no permission for " + name, otherUser}
	case errors.Is(store, syscall.ENOSPC):
		return Cause{"the disk of " + name + " is full", "free some space on that disk"}
	}
	if said, is := errors.AsType[sqliteError](store); is {
		switch said.Code() & 0xff {
		case busy, locked:
			return Cause{"another process keeps " + name + " locked", "end the process that has the database open"}
		case corrupt, notADatabase:
			return Cause{name + " is damaged", "restore the database from a backup"}
		case readOnly, cannotOpen:
			return Cause{"this user cannot open " + name + " or the files beside it", otherUser}
		}
	}
	if errno, is := errors.AsType[syscall.Errno](store); is {
		return Cause{What: "the system reports an error for " + name + ": " + errno.Error()}
	}
	return Cause{}
}

func firstError(err error) error {
	if joined, is := err.(interface{ Unwrap() []error }); is { //nolint:errorlint // only the top of the chain is meant
		return firstError(joined.Unwrap()[0])
	}
	return err
}

// Describe is a clause for any error. For that of a store it has the cause, or else the store's own sentence.
func Describe(err error) string {
	store, is := errors.AsType[*authority.Error](err)
	if !is {
		return err.Error()
	}
	name := cmp.Or(store.Kind.Called(), "a store")
	fallback := name + " refused the request"
	switch store.Class {
	case authority.ClassUnavailable:
		fallback = name + " does not answer"
	case authority.ClassMissing:
		fallback = "the Goal is not in " + name
	default:
	}
	return cmp.Or(Of(err).What, store.Detail, fallback)
}
