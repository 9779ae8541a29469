package sqlitestore

import (
	"errors"
	"syscall"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// fullDisk is an error of SQLite that matches syscall.ENOSPC, which the library does not pass on.
type fullDisk struct{ error }

func (e fullDisk) Unwrap() []error { return []error{e.error, syscall.ENOSPC} }

// markFullDisk recognizes a failed write, and a wal-index that could not grow.
func markFullDisk(err error) error {
	if said, is := errors.AsType[*sqlite.Error](err); is && (said.Code() == sqlite3.SQLITE_FULL || said.Code() == sqlite3.SQLITE_IOERR_SHMSIZE) {
		return fullDisk{err}
	}
	return err
}
