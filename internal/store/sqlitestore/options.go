package sqlitestore

import (
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Mode says whether a store may write to its database, and which files it may leave behind.
type Mode int

const (
	// Untouched only reads; it changes no file and leaves none behind. Once it detects that the database is being
	// written, it behaves like Live.
	Untouched Mode = iota
	// Live reads only, over an ordinary connection. It follows a database that is
	// being written and leaves -wal and -shm behind, as LoopX's own reads do.
	Live
	// ReadWrite reads and commits. It never creates a database; use a Candidate for that.
	ReadWrite
)

// DefaultBusyWait is how long to wait for another writer. It is the same as LoopX's.
const DefaultBusyWait = 5 * time.Second

// Options says which database to open, and how.
type Options struct {
	// Path is the database file.
	Path string
	// GoalID is the Goal the database must belong to.
	GoalID string
	// ExpectedIdentity, when not empty, is the only identity accepted.
	ExpectedIdentity authority.Identity
	Mode             Mode
	// Marked is the cursor of the transaction whose digest Glance returns in its Marked field.
	Marked authority.Cursor
	// Proved is the last row that was verified earlier (for a quick check: that was seen), or zero. Reads and
	// commits do not recount the rows before it; a full audit does.
	Proved authority.Cursor
	// BusyWait is how long to wait for another writer; zero is DefaultBusyWait.
	BusyWait time.Duration
	// Proofs is an audit cache to share with other stores. If nil, every View runs an audit.
	Proofs *Proofs

	private fs.FileMode // faultio.Private for a database that is created as an export, or zero
}

// DatabaseName is the file name LoopX gives a Goal's database.
func DatabaseName(goal string) string {
	return "authority-" + authority.GoalHash(goal) + ".sqlite"
}

// Store is one Goal's SQLite database. It is safe for concurrent use. Reads and commits run one at a time; audits
// and views run concurrently with them, on their own connections.
type Store struct {
	authority.Named
	options  Options
	sawWrite atomic.Bool // the database changed under an Untouched read

	mu           sync.Mutex
	cachedReader *reader // kept from the last read, for reuse
	writer       *session
	closed       bool
}

var (
	_ authority.Store   = (*Store)(nil)
	_ authority.Auditor = (*Store)(nil)
	_ authority.Viewer  = (*Store)(nil)
	_ authority.Glancer = (*Store)(nil)
)

// Open returns a Store without accessing the file; later calls report a missing database. The Goal id must be
// non-empty, trimmed and free of lone surrogates, which SQLite cannot store; otherwise the error is ClassFailed
// with ReasonProtocolViolation.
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

// Close closes the store's connections. In mode ReadWrite, the last connection to a database checkpoints its log
// and removes the -wal and -shm files.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return s.closeConnections()
}
