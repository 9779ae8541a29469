package sqlitestore

import (
	"errors"
	"syscall"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// fullDisk wraps a SQLite error so that it matches syscall.ENOSPC, which the library does not expose.
type fullDisk struct{ error }

func (e fullDisk) Unwrap() []error { return []error{e.error, syscall.ENOSPC} }

// markFullDisk wraps err in fullDisk if a write failed for lack of space, or the WAL index could not grow.
func markFullDisk(err error) error {
	if said, is := errors.AsType[*sqlite.Error](err); is && (said.Code() == sqlite3.SQLITE_FULL || said.Code() == sqlite3.SQLITE_IOERR_SHMSIZE) {
		return fullDisk{err}
	}
	return err
}
