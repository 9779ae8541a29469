// Package diagnosis explains why a store could not be used, and suggests a remedy. Stores report errors with
// LoopX's few fixed messages, so a wrong password and a stopped server differ only in the wrapped error. No text
// from this package contains a path, a host name or a record's content.
//
// It also distinguishes a damaged store from one that is unreachable, has a newer format or is set up incorrectly.
package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Cause explains an error. What is a clause that says what is wrong, and Remedy, which may be empty, says what to
// do.
type Cause struct {
	What, Remedy string
	Condition    Condition

	refusal loginRefusal
}

type serverError interface {
	error
	SQLState() string
}

type sqliteError interface {
	error
	Code() int
}

// Of returns the underlying cause of a store's error, or the zero value if none is recognized.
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
	case errors.Is(store, ErrOtherFormat):
		return Cause{
			What:   name + " has a format that this release cannot read",
			Remedy: "if a newer LoopX wrote it, upgrade loopx-migrate; if an older one did, have LoopX upgrade it",
		}
	case errors.Is(store, fs.ErrPermission):
		return Cause{What: "this user has no permission for " + name, Remedy: otherUser}
	case errors.Is(store, fs.ErrNotExist) && store.Class == authority.ClassMissing:
		return Cause{What: "the file does not exist"}
	case errors.Is(store, syscall.ENOSPC):
		return Cause{What: "the disk of " + name + " is full", Remedy: "free some space on that disk"}
	}
	if said, is := errors.AsType[sqliteError](store); is {
		switch said.Code() & 0xff {
		case busy, locked:
			return Cause{What: "another process keeps " + name + " locked", Remedy: "end the process that has the database open"}
		case notADatabase:
			if store.Reason == "foreign_store" { // it was to be created here
				return Cause{What: "another file is already at that path, and is never overwritten", Remedy: "choose another path"}
			}
			return Cause{What: name + " is damaged, or the file is no database", Remedy: "check the path; if it is right, restore the database from a backup"}
		case corrupt:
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

// Describe returns a clause that describes any error. For a store's error that is its cause if one is recognized,
// and otherwise the store's own message.
func Describe(err error) string {
	store, is := errors.AsType[*authority.Error](err)
	if !is {
		return err.Error()
	}
	name := cmp.Or(store.Kind.Called(), "a store")
	if Of(err).What == "" && IsDamaged(err) {
		return describeDamage(store)
	}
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

// describeDamage replaces LoopX's own message, which names the check that failed in the terms of its source code.
func describeDamage(store *authority.Error) string {
	name := cmp.Or(store.Kind.Called(), "a store")
	if store.Cursor == 0 {
		return name + " is damaged"
	}
	return name + " is damaged or was edited at commit " + store.Cursor.String()
}
