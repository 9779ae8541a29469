package markdownstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strconv"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	heads "github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Schemas of the one transaction's event and receipt (docs/formats.md).
const (
	EventSchema   = "loopx_cold_source_import_event_v0"
	ReceiptSchema = "loopx_cold_source_import_receipt_v0"
)

// Retained is an archive of the Goal's history from before a rollback to Markdown files.
type Retained interface {
	authority.Auditor
	io.Closer
}

// Options says which files to read.
type Options struct {
	GoalID string
	// Kept is the path of the copy of the files that a freeze saved. If it is empty, Live is called to read the
	// files.
	Kept string
	Live func() (markdown.Files, error)
	// Retained is the history that precedes the files, or nil.
	Retained Retained
	// Heads is a cache to share with other stores, or nil. A migration reads the same files many times.
	Heads *Heads
}

// Store is a read-only store over Markdown files. It reads them once, on first use.
type Store struct {
	authority.Named
	options   Options
	loadFiles func() (markdown.Kept, error)
}

// Open returns a Store without reading the files.
func Open(options Options) *Store {
	return &Store{Named: authority.Name(authority.KindLegacy, options.GoalID), options: options, loadFiles: sync.OnceValues(func() (markdown.Kept, error) { return readFiles(options) })}
}

func readFiles(options Options) (markdown.Kept, error) {
	if options.Kept == "" {
		files, err := options.Live()
		return markdown.Kept{Files: files, OperationID: "unplanned"}, err
	}
	text, err := system.ReadFile(options.Kept)
	if err != nil {
		return markdown.Kept{}, err
	}
	kept, err := markdown.DecodeKept(text)
	if err == nil && kept.Files.Goal != options.GoalID {
		err = markdown.ErrKept
	}
	return kept, err
}

// Identity returns the store identity of a Goal's Markdown files. Files have no identity of their own, so it is
// derived from the Goal id.
func Identity(goal string) authority.Identity {
	sum := authority.DigestOf([]byte("loopx-migrate legacy files\n" + strconv.Itoa(len(goal)) + ":" + goal))
	return authority.Identity(string(authority.KindLegacy) + ":" + sum.String()[:32])
}

// Identity returns the identity that is derived from the Goal id.
func (s *Store) Identity(context.Context) (authority.Identity, error) {
	return Identity(s.options.GoalID), nil
}

// Close closes the retained history.
func (s *Store) Close() error {
	if s.options.Retained == nil {
		return nil
	}
	return s.options.Retained.Close()
}

// newError returns an *authority.Error for this store.
func (s *Store) newError(verb string, class authority.Class, reason authority.Reason, detail string, err error) *authority.Error {
	return &authority.Error{Verb: verb, Kind: authority.KindLegacy, Goal: s.options.GoalID, Class: class, Reason: reason, Detail: detail, Err: err}
}

// classifyReadError converts a failure to read or parse the files to a store error, without any path.
func (s *Store) classifyReadError(verb string, err error) error {
	var path *fs.PathError
	var held *markdown.HoldError
	switch {
	case errors.As(err, &held):
		return s.newError(verb, authority.ClassFailed, authority.ReasonDefect, held.Error(), nil)
	case errors.Is(err, fs.ErrNotExist):
		return s.newError(verb, authority.ClassMissing, authority.ReasonNone, "the files are not there", nil)
	case errors.As(err, &path):
		return s.newError(verb, authority.ClassUnavailable, authority.ReasonReadUnavailable, path.Err.Error(), nil)
	case errors.Is(err, markdown.ErrKept):
		return s.newError(verb, authority.ClassFailed, authority.ReasonDefect, "the kept files are not what was written", nil)
	}
	return s.newError(verb, authority.ClassUnavailable, authority.ReasonReadUnavailable, "", err)
}

// buildRow converts the files to the row that follows cursor after. before is the head at that cursor, or nil.
func (s *Store) buildRow(after authority.Cursor, before authority.Canonical) (authority.Row, error) {
	kept, err := s.loadFiles()
	if err != nil {
		return authority.Row{}, err
	}
	head, source, err := s.options.Heads.headFor(kept.Files)
	if err != nil {
		return authority.Row{}, err
	}
	if kept.OldestContract {
		head = heads.WithOldestContract(head)
	}
	if before != nil {
		head = markdown.CountOn(head, before)
	}
	tx := authority.Transaction{Cursor: after + 1, OperationID: kept.OperationID, Projection: head,
		Events: s.importRecord(EventSchema, kept, source), Receipts: s.importRecord(ReceiptSchema, kept, source)}
	state := digestcache.Of(Identity(s.options.GoalID), head).Digest()
	sum := authority.DigestOf([]byte(tx.OperationID + "\n" + string(tx.Events) + "\n" + state.String()))
	tx.Revision = authority.Revision(string(authority.KindLegacy) + ":" + sum.String()[:32] + ":" + tx.Cursor.String())
	return authority.Row{Transaction: tx, StateDigest: state}, nil
}

// importRecord returns a list with the import's single event or receipt. source is the digest of the head with the
// files' own handoff mode.
func (s *Store) importRecord(schema string, kept markdown.Kept, source authority.Digest) authority.Canonical {
	m := canonical.Map{}
	m.SetText("goal_id", s.options.GoalID)
	m.SetText("import_plan_sha256", kept.Plan.String())
	m.SetText("operation_id", kept.OperationID)
	m.SetText("schema_version", schema)
	m.SetText("source_projection_sha256", source.String())
	return canonical.List(m.Spell())
}
