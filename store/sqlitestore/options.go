package sqlitestore

import (
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// Mode says what a store may do to its file, and what it may leave behind.
type Mode int

const (
	// Untouched reads only, changes no byte of any file and leaves none behind.
	// Once it finds that somebody is writing the database, it reads as Live does.
	Untouched Mode = iota
	// Live reads only, over an ordinary connection. It follows a database that is
	// being written and leaves -wal and -shm behind, as LoopX's own reads do.
	Live
	// ReadWrite reads and commits. It never makes a database: that is a Candidate's part.
	ReadWrite
)

// DefaultBusyWait is how long LoopX waits for another writer, and so do we.
const DefaultBusyWait = 5 * time.Second

// Options says which database, whose, and how.
type Options struct {
	// Path is the database file.
	Path string
	// GoalID is the Goal the database must belong to.
	GoalID string
	// ExpectedIdentity, when not empty, is the only identity accepted.
	ExpectedIdentity authority.Identity
	Mode             Mode
	// Marked is the transaction whose digest a glance answers beside that of the newest.
	Marked authority.Cursor
	// Proved is a row up to which the database was proved, or for a quick look only seen, zero for none. The verbs
	// do not count the rows before it again; an audit from the beginning does.
	Proved authority.Cursor
	// BusyWait is how long to wait for another writer; zero is DefaultBusyWait.
	BusyWait time.Duration
	// Proofs is shared with other stores of the process; with nil every view audits.
	Proofs *Proofs
}

// DatabaseName is the file name LoopX gives a Goal's database.
func DatabaseName(goal string) string {
	return "authority-" + authority.GoalHash(goal) + ".sqlite"
}

// Store is one Goal's SQLite authority. It is safe for concurrent use; verbs run
// one at a time, audits and views beside them on connections of their own.
type Store struct {
	authority.Named
	options  Options
	sawWrite atomic.Bool // the database changed under an Untouched read

	mu           sync.Mutex
	cachedReader *reader // what the last verb read through, if it can serve the next
	writer       *session
	closed       bool
}

var (
	_ authority.Store   = (*Store)(nil)
	_ authority.Auditor = (*Store)(nil)
	_ authority.Viewer  = (*Store)(nil)
	_ authority.Glancer = (*Store)(nil)
)

// Open names a store. Nothing is looked up: an absent database is an answer of the
// verbs. A Goal id that is no trimmed non-empty text, or holds a lone surrogate, which
// SQLite cannot keep, is ClassFailed/ReasonProtocolViolation.
func Open(options Options) (*Store, error) {
	path, err := filepath.Abs(options.Path)
	if err != nil {
		return nil, err
	}
	options.Path = path
	if options.BusyWait <= 0 {
		options.BusyWait = DefaultBusyWait
	}
	s := &Store{Named: authority.Name(authority.KindSQLite, options.GoalID), options: options}
	if !canonical.ValidID(options.GoalID) || !utf8.ValidString(options.GoalID) {
		return nil, s.wrapError("open", violation("Goal id is invalid").Field("goal_id"), readFailure)
	}
	if id := options.ExpectedIdentity; id != "" && !id.Valid(authority.KindSQLite) {
		return nil, s.wrapError("open", violation(metadataInvalid).Field("store_identity"), readFailure)
	}
	return s, nil
}

// Close ends the store's connections. In the writing modes the last connection to a
// database empties its log into it and removes -wal and -shm.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return s.closeConnections()
}
