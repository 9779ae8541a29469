// Package damage tells a damaged store from one that is unreachable, of a newer format or refused for its setup.
package damage

import (
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
)

// notRows are the fields of refusals that say nothing against the stored history.
var notRows = []string{"schema_version", "metadata.schema_version", "user_version", "sqlite_master", "pg_trigger", "store-identity"}

// Is reports whether a store's error means that its content does not verify.
func Is(err error) bool {
	said, is := errors.AsType[*authority.Error](err)
	if !is {
		return false
	}
	// LoopX reports a corrupt database as unavailable, and so does the SQLite store.
	const sqliteCorrupt, sqliteNotADatabase = 11, 26
	if driver, is := errors.AsType[sqliteError](err); is && said.Kind == authority.KindSQLite {
		return driver.Code()&0xff == sqliteCorrupt || driver.Code()&0xff == sqliteNotADatabase
	}
	return said.Class == authority.ClassFailed && !slices.Contains(notRows, said.Field) &&
		(said.Reason == authority.ReasonProtocolViolation || said.Reason == authority.ReasonDefect)
}

type sqliteError interface {
	error
	Code() int
}
