package filestore

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Mode says what a handle may do.
type Mode int

// What a handle may do.
const (
	// Create reads and commits; the first commit writes the document, under the identity that
	// is there.
	Create Mode = iota
	// ReadWrite reads and commits; the document must be there.
	ReadWrite
	// ReadOnly refuses every commit before it looks at anything.
	ReadOnly
)

// DefaultLockWait is how long LoopX waits for a document's lock.
const DefaultLockWait = 5 * time.Second

// Options names a journal and how it is used.
type Options struct {
	Dir      string // the folder of the document and its store-identity
	GoalID   string
	Mode     Mode
	LockWait time.Duration // zero means DefaultLockWait
	// NewFormat is the format of a document that a commit begins: FormatFileV1
	// when empty, which LoopX 2.1.1 writes, or FormatFileV0. A document that is
	// there keeps its format.
	NewFormat authority.Format
	// Proofs is shared with other stores of the process; nil means one of its own.
	Proofs *Proofs
}

// Store is one Goal's journal. It holds no descriptor between calls and may be
// used by several goroutines. Each call reads the whole document, and proves it unless
// its bytes were proved or written before, by their checksum ([Proofs]).
type Store struct {
	authority.Named
	path         string
	identityPath string
	options      Options
	proofs       *Proofs
}

var (
	_ authority.Store   = (*Store)(nil)
	_ authority.Auditor = (*Store)(nil)
	_ authority.Viewer  = (*Store)(nil)
	_ authority.Glancer = (*Store)(nil)
)

// DocumentPath is the place of a Goal's journal in a folder.
func DocumentPath(dir, goal string) string {
	return filepath.Join(dir, "authority-store-"+authority.GoalHash16(goal)+".json")
}

// IdentityPath is the place of the identity that all journals of a folder share.
func IdentityPath(dir string) string { return filepath.Join(dir, "store-identity") }

// Open names a journal at LoopX's place. Nothing is looked up: a store that is
// not there answers ClassMissing when it is asked.
func Open(options Options) (*Store, error) {
	return OpenDocument(DocumentPath(options.Dir, options.GoalID), IdentityPath(options.Dir), options)
}

// OpenDocument names a journal that was moved elsewhere, with its identity file;
// options.Dir is not used.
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

// Path is the place of the document.
func (s *Store) Path() string { return s.path }

// Close does nothing: a Store holds nothing between calls.
func (s *Store) Close() error { return nil }

// open returns the document and the identity beside it. Absent is ClassMissing,
// and then the identity is not looked at, as in LoopX.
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
	// A directory opens without complaint; LoopX meets it when it reads.
	if _, err := d.file.ReadAt(make([]byte, 1), 0); err != nil && d.size > 0 {
		return unreadableError(err)
	}
	if d.identity, err = readIdentity(s.identityPath); isMissing(err) {
		return missingIdentityError(authority.ReasonReadUnavailable)
	}
	return err
}

// openVerified opens and proves the document for one of LoopX's reads.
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
