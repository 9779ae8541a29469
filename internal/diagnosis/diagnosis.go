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
type Cause struct {
	What, Remedy string
	Condition    Condition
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
	switch store.Kind {
	case authority.KindPostgreSQL:
		return diagnosePostgres(store)
	case authority.KindNoKV:
		return Cause{}
	default:
		return diagnoseLocalStore(store)
	}
}

func diagnoseLocalStore(store *authority.Error) Cause {
	const otherUser = "switch to the user that agents run as, or correct the permissions"
	const busy, locked, readOnly, corrupt, cannotOpen, notADatabase = 5, 6, 8, 11, 14, 26
	name := store.Kind.Called()
	if store.Kind == authority.KindSQLite {
		name = "the SQLite database"
	}
	switch {
	case errors.Is(store, fs.ErrPermission):
		return Cause{What: "this user has no permission for " + name, Remedy: otherUser}
	case errors.Is(store, syscall.ENOSPC):
		return Cause{What: "the disk of " + name + " is full", Remedy: "free some space on that disk"}
	}
	if said, is := errors.AsType[sqliteError](store); is {
		switch said.Code() & 0xff {
		case busy, locked:
			return Cause{What: "another process keeps " + name + " locked", Remedy: "end the process that has the database open"}
		case corrupt, notADatabase:
			return Cause{What: name + " is damaged", Remedy: "restore the database from a backup"}
		case readOnly, cannotOpen:
			return Cause{What: "this user cannot open " + name + " or the files beside it", Remedy: otherUser}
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
