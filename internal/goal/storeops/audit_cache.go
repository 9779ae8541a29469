package storeops

import (
	"bytes"
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// auditCache is a store that remembers a verification by this process. Recall reads all bytes of the
// store to check that they have not changed since.
type auditCache interface {
	Recall(context.Context) (authority.View, bool)
}

var errNotCached = errors.New("the store needs an audit")

// withVerifiedSnapshot passes a snapshot of the store to the given function, provided that this
// process has already verified the store and the store ends at the given cursor. It returns false on
// any failure. The caller then audits the store, and the audit reports the cause.
func (g *Goal) withVerifiedSnapshot(ctx context.Context, ref driver.Ref, cursor authority.Cursor, use func(authority.View) error) bool {
	return g.With(ctx, ref, func(store authority.History) (err error) {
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

// cachedHistorySummary returns the lineage (the summary of the history) from an earlier audit by this
// process. It succeeds only if the store is unchanged and ends at the given cursor.
func (g *Goal) cachedHistorySummary(ctx context.Context, ref driver.Ref, cursor authority.Cursor) (l authority.Lineage, ok bool) {
	ok = g.withVerifiedSnapshot(ctx, ref, cursor, func(view authority.View) error {
		l = view.Lineage()
		return nil
	})
	return l, ok
}

// cachedVerification is like cachedHistorySummary, but also returns the head. In addition, the
// history must contain the last commit that the manifest records for the source.
func (g *Goal) cachedVerification(ctx context.Context, ref driver.Ref,
	cursor authority.Cursor, source manifest.Binding) (p Verification, ok bool) {
	ok = g.withVerifiedSnapshot(ctx, ref, cursor, func(view authority.View) error {
		page, err := view.Scan(ctx, source.Cursor-1, 1)
		if err != nil || len(page.Transactions) != 1 || page.Transactions[0].Revision != source.Revision {
			return errNotCached
		}
		newest, err := view.Load(ctx)
		p = Verification{
			Lineage: view.Lineage(),
			Head:    bytes.Clone(newest.Projection),
			Fields:  head.FieldManifest(newest.Projection),
		}
		return err
	})
	return p, ok
}

// Revisions verifies that a store matches its entry in the manifest (pinned). It calls the visit
// function once for each commit, in order, with the commit's cursor and revision.
func (g *Goal) Revisions(ctx context.Context, ref driver.Ref, pinned manifest.Binding, visit func(authority.Cursor, authority.Revision) error) error {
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
		if !ok || CheckSameHistory(pinned, view.Lineage()) != nil {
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
	return CheckSameHistory(pinned, lineage)
}
