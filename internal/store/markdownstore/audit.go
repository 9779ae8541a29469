package markdownstore

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// audit is the state of one running audit.
type audit struct {
	store           *Store
	from            *authority.Bookmark
	visit           func(authority.Row) error
	logical         *authority.LogicalHash
	lineage         authority.Lineage
	bookmarkMatched bool                // the bookmarked row was found unchanged, or there is no bookmark
	retainedHead    authority.Canonical // the head of the retained history, or nil
	head            authority.Head      // parsed from the files
}

var errRewritten = errors.New("rewritten")

// Audit verifies the retained history and parses the files. A bookmark's row must be unchanged, and rows up to it
// are not passed to visit. The errors are *authority.Error: ReasonDefect if a hold blocks the files, and
// ReasonRewritten if the bookmark does not match.
func (s *Store) Audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	return s.newAudit(from, visit).run(ctx)
}

func (s *Store) newAudit(from *authority.Bookmark, visit func(authority.Row) error) *audit {
	a := &audit{store: s, from: from, visit: visit, logical: authority.NewLogicalHash(), bookmarkMatched: from == nil || from.Cursor == 0}
	a.lineage.Format, a.lineage.Identity = authority.FormatLegacy, Identity(s.options.GoalID)
	return a
}

func (a *audit) run(ctx context.Context) (authority.Lineage, error) {
	s := a.store
	if s.options.Retained != nil {
		if err := a.addRetainedHistory(ctx); err != nil {
			return authority.Lineage{}, a.wrapError(err)
		}
	}
	if err := ctx.Err(); err != nil {
		return authority.Lineage{}, err
	}
	if kept, err := s.loadFiles(); err == nil && kept.Files.FirstRules {
		a.retainedHead = nil // the first release carried nothing over from a retained head
	}
	row, err := s.buildRow(a.lineage.End.Cursor, a.retainedHead)
	if err != nil {
		return authority.Lineage{}, s.classifyReadError("audit", err)
	}
	if err := a.addRow(row); err != nil {
		return authority.Lineage{}, a.wrapError(err)
	}
	a.head = authority.Head{Cursor: row.Cursor, Revision: row.Revision, Projection: row.Projection}
	if !a.bookmarkMatched {
		return authority.Lineage{}, a.wrapError(errRewritten)
	}
	kept, err := s.loadFiles()
	a.lineage.Bytes, a.lineage.Logical = int64(len(kept.Files.State)), a.logical.Digest()
	return a.lineage, err
}

func (a *audit) wrapError(err error) error {
	if errors.Is(err, errRewritten) {
		return a.store.newError("audit", authority.ClassFailed, authority.ReasonRewritten, "the history has changed since it was last read", nil)
	}
	return err
}

// addRow hashes a row and checks it against the bookmark. It counts and visits only rows after the bookmark.
func (a *audit) addRow(row authority.Row) error {
	a.logical.Add(row)
	end := authority.Bookmark{Cursor: row.Cursor, Revision: row.Revision, StateDigest: row.StateDigest, Logical: a.logical.State()}
	if err := a.advanceTo(end); err != nil {
		return err
	}
	if a.from != nil && row.Cursor <= a.from.Cursor {
		return nil
	}
	a.lineage.Transactions++
	a.lineage.Events += canonical.Count(row.Events)
	a.lineage.Receipts += canonical.Count(row.Receipts)
	if a.visit == nil {
		return nil
	}
	return a.visit(row)
}

// advanceTo moves the end of the history, and checks it against the bookmark.
func (a *audit) advanceTo(end authority.Bookmark) error {
	a.lineage.End = end
	if a.from == nil || end.Cursor != a.from.Cursor {
		return nil
	}
	if end.Revision != a.from.Revision || end.StateDigest != a.from.StateDigest {
		return errRewritten
	}
	a.bookmarkMatched = true
	return nil
}
