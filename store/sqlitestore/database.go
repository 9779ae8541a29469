package sqlitestore

import (
	"database/sql"
	"errors"
	"fmt"
	"net/url"

	lib "modernc.org/sqlite/lib"
)

// Database opens a database for a reader that brings its own statements and shares
// nothing with this store: a verifier. Nothing is written beside it: with a log it is read
// from a private copy, else as a file that does not change, so nobody may write to it
// meanwhile. release closes it and removes the copy.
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

// Linked is the SQLite that this program carries.
type Linked struct {
	Version  string `json:"version"`   // "3.54.1"
	SourceID string `json:"source_id"` // check-in time and hash
}

// Version is that of the driver's translation of SQLite.
func Version() Linked { return Linked{Version: lib.SQLITE_VERSION, SourceID: lib.SQLITE_SOURCE_ID} }

// AdmittedByLoopX reports whether LoopX agrees to open databases with that SQLite.
// Older ones have a fault in resetting the write-ahead log: from 3.51.3 on, and in
// the lines 3.50 from 3.50.7 and 3.44 from 3.44.6, it is repaired.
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
