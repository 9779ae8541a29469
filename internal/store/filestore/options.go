package filestore

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Mode says which operations a Store allows.
type Mode int

// The modes of a Store.
const (
	// Create allows reads and commits. The first commit creates the journal, with the folder's existing identity.
	Create Mode = iota
	// ReadWrite allows reads, and commits to a journal that already exists.
	ReadWrite
	// ReadOnly refuses every commit without accessing the file.
	ReadOnly
)

// DefaultLockWait is how long LoopX waits for a document's lock.
const DefaultLockWait = 5 * time.Second

// Options says which journal to open, and how.
type Options struct {
	Dir      string // the folder of the document and its store-identity
	GoalID   string
	Mode     Mode
	LockWait time.Duration // zero means DefaultLockWait
	// NewFormat is the format of a newly created journal: FormatFileV0 or FormatFileV1. The default is
	// FormatFileV1, which LoopX 2.1.1 writes. An existing journal keeps its format.
	NewFormat authority.Format
	// Proofs is a verification cache to share with other stores. If nil, the store has its own.
	Proofs *Proofs
}

// Store is one Goal's journal. It keeps no file open between calls and is safe for concurrent use. Each call reads
// the whole document, and verifies it unless its checksum shows that the same bytes were verified or written
// before ([Proofs]).
type Store struct {
	authority.Named
	path         string
	identityPath string
	options      Options
	proofs       *Proofs
	private      fs.FileMode // faultio.Private for an export, or zero
}

var (
	_ authority.Store   = (*Store)(nil)
	_ authority.Auditor = (*Store)(nil)
	_ authority.Viewer  = (*Store)(nil)
	_ authority.Glancer = (*Store)(nil)
)

// DocumentPath returns the path of a Goal's journal in a folder.
func DocumentPath(dir, goal string) string {
	return filepath.Join(dir, "authority-store-"+authority.GoalHash16(goal)+".json")
}

// IdentityPath returns the path of the identity file, which all journals in a folder share.
func IdentityPath(dir string) string { return filepath.Join(dir, "store-identity") }

// Open returns the journal under LoopX's file name in options.Dir. It does not access the file; reads of a missing
// journal fail with ClassMissing.
func Open(options Options) (*Store, error) {
	return OpenDocument(DocumentPath(options.Dir, options.GoalID), IdentityPath(options.Dir), options)
}

// OpenDocument is Open for a journal and an identity file at any paths. It ignores options.Dir.
func OpenDocument(path, identityPath string, options Options) (*Store, error) {
	options.LockWait = cmp.Or(options.LockWait, DefaultLockWait)
	options.NewFormat = cmp.Or(options.NewFormat, authority.FormatFileV1)
	options.Proofs = cmp.Or(options.Proofs, &Proofs{})
	s := &Store{Named: authority.Name(authority.KindFile, options.GoalID), path: path, identityPath: identityPath, options: options, proofs: options.Proofs}
	switch {
	case !canonical.ValidID(options.GoalID):
		return nil, s.wrapError("open", failedError(authority.ReasonNone, "goal id must be a non-empty trimmed string"))
	case options.NewFormat != authority.FormatFileV0 && options.NewFormat != authority.FormatFileV1:
		return nil, s.wrapError("open", failedError(authority.ReasonFormatUnsupported, "a journal is written as file-v0 or file-v1"))
	}
	return s, nil
}

// Path returns the path of the journal.
func (s *Store) Path() string { return s.path }

// Close does nothing, because a Store keeps no file open between calls.
func (s *Store) Close() error { return nil }

// open opens the journal and reads its identity file. A missing journal is ClassMissing; as in LoopX, the identity
// is then not read.
func (s *Store) open() (*document, error) {
	file, err := system.Open(s.path)
	if os.IsNotExist(err) {
		return nil, authority.Missing()
	}
	if err != nil {
		return nil, unreadableError(err)
	}
	d := &document{file: file, goal: s.options.GoalID}
	if err := s.readMetadata(d); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

func (s *Store) readMetadata(d *document) error {
	info, err := d.file.Stat()
	if err != nil {
		return unreadableError(err)
	}
	d.size, d.modified, d.stamp = info.Size(), info.ModTime(), stampOf(info)
	// Opening a directory succeeds. Read one byte, so that it fails here as it does in LoopX.
	if _, err := d.file.ReadAt(make([]byte, 1), 0); err != nil && d.size > 0 {
		return unreadableError(err)
	}
	if d.identity, err = readIdentity(s.identityPath); isMissing(err) {
		return missingIdentityError(authority.ReasonReadUnavailable)
	}
	return err
}

// openVerified opens the journal and verifies it. The caller must close it.
func (s *Store) openVerified(ctx context.Context, w *walk) (*document, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	d, err := s.open()
	if err != nil {
		return nil, err
	}
	if err := d.verify(ctx, w); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}
