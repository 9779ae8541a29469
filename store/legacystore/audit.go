package legacystore

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/stores/progress"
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
}

var errRewritten = errors.New("rewritten")

// Audit verifies the retained history and parses the files. A bookmark saves no work: its row must be unchanged,
// and rows up to it are not passed to visit. The errors are *authority.Error: ReasonDefect if a hold blocks the
// files, and ReasonRewritten if the bookmark does not match.
func (s *Store) Audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	a := &audit{store: s, from: from, visit: visit, logical: authority.NewLogicalHash(), bookmarkMatched: from == nil || from.Cursor == 0}
	a.lineage.Format, a.lineage.Identity = authority.FormatLegacy, Identity(s.options.GoalID)
	if s.options.Retained != nil {
		retained := func(row authority.Row) error {
			a.retainedHead = append(a.retainedHead[:0], row.Projection...)
			return a.addRow(row)
		}
		if _, err := s.options.Retained.Audit(ctx, nil, progress.Visitor(ctx, retained)); err != nil {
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
	a.lineage.End = authority.Bookmark{Cursor: row.Cursor, Revision: row.Revision, StateDigest: row.StateDigest, Logical: a.logical.State()}
	if a.from != nil && row.Cursor == a.from.Cursor {
		if row.Revision != a.from.Revision || row.StateDigest != a.from.StateDigest {
			return errRewritten
		}
		a.bookmarkMatched = true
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
