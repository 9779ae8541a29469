package sqlitestore

import (
	"database/sql"
	"errors"
	"fmt"
	"net/url"

	lib "modernc.org/sqlite/lib"
)

// Database opens a database for an independent verifier, which runs its own SQL and shares no code with this
// store. It creates no file beside the database: one with a log is read from a private copy, and any other is
// opened as immutable, so nobody may write to it meanwhile. release closes it and removes the copy.
func Database(path string) (db *sql.DB, release func() error, err error) {
	if err := requireFiles(path); err != nil {
		return nil, nil, err
	}
	mark, err := statDatabase(path)
	if err != nil {
		return nil, nil, err
	}
	query, remove := "mode=ro&immutable=1", func() error { return nil }
	if mark.hasLog() {
		copied, err := copyDatabase(path)
		if err != nil {
			return nil, nil, err
		}
		path, query, remove = copied.database, "mode=rw", copied.remove
	}
	at := url.URL{Scheme: "file", Opaque: (&url.URL{Path: path}).EscapedPath(), RawQuery: query}
	if db, err = sql.Open("sqlite", at.String()); err != nil {
		return nil, nil, errors.Join(err, remove())
	}
	return db, func() error { return errors.Join(db.Close(), remove()) }, nil
}

// Memory opens an empty database in memory. It vanishes when it is closed, and each
// connection has one of its own.
func Memory() (*sql.DB, error) { return sql.Open("sqlite", ":memory:") }

// Linked identifies the SQLite library that is built into this program.
type Linked struct {
	Version  string `json:"version"`   // "3.54.1"
	SourceID string `json:"source_id"` // check-in time and hash
}

// Version returns the version of the built-in SQLite library.
func Version() Linked { return Linked{Version: lib.SQLITE_VERSION, SourceID: lib.SQLITE_SOURCE_ID} }

// AdmittedByLoopX reports whether LoopX accepts that version of SQLite. Older versions have a bug in resetting the
// write-ahead log. It is fixed in 3.51.3 and later, and backported to 3.50.7 and 3.44.6.
func AdmittedByLoopX(version string) bool {
	var major, minor, patch int
	_, err := fmt.Sscanf(version, "%d.%d.%d", &major, &minor, &patch)
	if err != nil || fmt.Sprintf("%d.%d.%d", major, minor, patch) != version {
		return false
	}
	if repaired, known := map[int]int{44: 6, 50: 7, 51: 3}[minor]; major == 3 && known {
		return patch >= repaired
	}
	return major > 3 || major == 3 && minor > 51
}
