package side

import (
	"bytes"
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// auditCache is a store that can recognize, by reading all its bytes, that this process has already
// verified them.
type auditCache interface {
	Recall(context.Context) (authority.View, bool)
}

var errNotCached = errors.New("the store needs an audit")

// withVerifiedSnapshot calls ask with a snapshot of the store, if this process has already verified the
// store and it ends at cursor. It returns false on any failure; the caller then audits the store,
// which reports the cause.
func (g *Goal) withVerifiedSnapshot(ctx context.Context, ref Ref, cursor authority.Cursor, use func(authority.View) error) bool {
	return g.With(ctx, ref, func(store History) (err error) {
		known, ok := store.(auditCache)
		if !ok {
			return errNotCached
		}
		view, ok := known.Recall(ctx)
		if !ok {
			return errNotCached
		}
		defer Closing(view, &err)
		if view.Lineage().End.Cursor != cursor {
			return errNotCached
		}
		return use(view)
	}) == nil
}

// cachedHistorySummary returns the lineage from an earlier audit by this process, if the store is
// unchanged and ends at cursor.
func (g *Goal) cachedHistorySummary(ctx context.Context, ref Ref, cursor authority.Cursor) (l authority.Lineage, ok bool) {
	ok = g.withVerifiedSnapshot(ctx, ref, cursor, func(view authority.View) error {
		l = view.Lineage()
		return nil
	})
	return l, ok
}

// cachedVerification is like cachedHistorySummary, but also returns the head, and requires the
// history to contain the last commit of source.
func (g *Goal) cachedVerification(ctx context.Context, ref Ref, cursor authority.Cursor, source manifest.Binding) (p Proof, ok bool) {
	ok = g.withVerifiedSnapshot(ctx, ref, cursor, func(view authority.View) error {
		page, err := view.Scan(ctx, source.Cursor-1, 1)
		if err != nil || len(page.Transactions) != 1 || page.Transactions[0].Revision != source.Revision {
			return errNotCached
		}
		newest, err := view.Load(ctx)
		p = Proof{Lineage: view.Lineage(), Head: bytes.Clone(newest.Projection), Fields: head.FieldManifest(newest.Projection)}
		return err
	})
	return p, ok
}

// Revisions verifies that a store matches pinned, and calls show once for each commit, in order.
func (g *Goal) Revisions(ctx context.Context, ref Ref, pinned manifest.Binding, visit func(authority.Cursor, authority.Revision) error) error {
	var shown authority.Cursor
	next := func(row authority.Transaction) error {
		if row.Cursor <= shown {
			return nil
		}
		err := visit(row.Cursor, row.Revision)
		if err == nil {
			shown = row.Cursor
		}
		return err
	}
	if g.withVerifiedSnapshot(ctx, ref, pinned.Cursor, func(view authority.View) error {
		outliner, ok := view.(authority.Outliner)
		if !ok || SameEnd(pinned, view.Lineage()) != nil {
			return errNotCached
		}
		const pageRows = 64
		for more := true; more; {
			page, _, err := outliner.Outline(ctx, shown, pageRows)
			for i := 0; err == nil && i < len(page.Transactions); i++ {
				err = next(page.Transactions[i])
			}
			if err != nil {
				return err
			}
			more = page.HasMore
		}
		return nil
	}) {
		return nil
	}
	lineage, err := g.Reread(ctx, ref, nil, func(row authority.Row) error { return next(row.Transaction) })
	if err != nil {
		return err
	}
	return SameEnd(pinned, lineage)
}
