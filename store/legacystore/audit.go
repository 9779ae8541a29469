package legacystore

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// audit walks the history and sums it up.
type audit struct {
	store           *Store
	from            *authority.Bookmark
	visit           func(authority.Row) error
	logical         *authority.LogicalHash
	lineage         authority.Lineage
	bookmarkMatched bool                // the bookmark's row stands where it stood
	retainedHead    authority.Canonical // the last head that was retained, nil for none
}

var errRewritten = errors.New("rewritten")

// Audit proves the retained history and reads the files. A bookmark spares no work; it
// says which row must stand where, and rows up to it are not shown to visit. Its
// refusals are *authority.Error: ReasonDefect for files that something blocks, ReasonRewritten.
func (s *Store) Audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	a := &audit{store: s, from: from, visit: visit, logical: authority.NewLogicalHash(), bookmarkMatched: from == nil || from.Cursor == 0}
	a.lineage.Format, a.lineage.Identity = authority.FormatLegacy, Identity(s.options.GoalID)
	if s.options.Retained != nil {
		retained := func(row authority.Row) error {
			a.retainedHead = append(a.retainedHead[:0], row.Projection...)
			return a.addRow(row)
		}
		if _, err := s.options.Retained.Audit(ctx, nil, retained); err != nil {
			return authority.Lineage{}, a.wrapError(err)
		}
	}
	if err := ctx.Err(); err != nil {
		return authority.Lineage{}, err
	}
	if kept, err := s.loadFiles(); err == nil && kept.Files.FirstRules {
		a.retainedHead = nil // nothing of a retained head was carried over then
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
		return a.store.newError("audit", authority.ClassFailed, authority.ReasonRewritten, "what was read before no longer stands there", nil)
	}
	return err
}

// addRow adds a row.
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
