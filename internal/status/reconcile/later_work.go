package reconcile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The selector and the manifest can be put back from a backup, so neither shows that a store is the newest. This file
// finds that out from the stores themselves.

// LaterWork is a store with commits that another one lacks.
type LaterWork struct {
	Ref     driver.Ref
	Commits int
	After   authority.Cursor // the last commit that both have
}

// ListLocalStores returns the stores at the default locations, and a target that a rollback may have quarantined after
// manifest m was written. m may be nil.
func ListLocalStores(g *storeops.Goal, m *manifest.Manifest) []driver.Ref {
	refs := []driver.Ref{
		storeops.QuickReadRef(g, manifest.Binding{Kind: authority.KindFile}),
		storeops.QuickReadRef(g, manifest.Binding{Kind: authority.KindSQLite}),
	}
	if mayPredateRollback(m) {
		target, _ := g.Endpoint(m, storeops.Target).Ref(storeops.Quarantine, driver.AccessReadOnly) // it has no path in a server
		refs = append(refs, target)
	}
	return slices.DeleteFunc(refs, func(ref driver.Ref) bool { return !pathname.Exists(ref.Path) })
}

// FindLaterWork returns the first of the other stores that has work which base lacks, or nil. It passes over a store
// that is unreadable, that shares no commit with base, or whose work the owner has given up. An error means that such
// work is possible, but base could not be read.
func FindLaterWork(ctx context.Context, g *storeops.Goal, base driver.Ref, others []driver.Ref) (*LaterWork, error) {
	for _, ref := range others {
		if ref.Kind == base.Kind && ref.Path == base.Path {
			continue
		}
		if hasLastCommitOf(ctx, g, base, ref) || wasLeftByAdoption(g, ref, base.Kind) {
			continue
		}
		other, err := examinePatiently(ctx, g, ref)
		if err != nil || other.End() == 0 {
			continue
		}
		continuing, err := examinePatiently(ctx, g, base)
		if err != nil {
			return nil, err
		}
		if n := other.countWorkMissingFrom(continuing); n > 0 {
			return &LaterWork{Ref: ref, Commits: n, After: other.Shared(continuing.History)}, nil
		}
	}
	return nil, ctx.Err()
}

// FindWorkAfter is FindLaterWork for a base without a history to compare, such as Markdown files, which has the work up
// to a cursor. If an identity is given, only the store with that identity counts.
func FindWorkAfter(
	ctx context.Context,
	g *storeops.Goal,
	cursor authority.Cursor,
	identity authority.Identity,
	others []driver.Ref,
) *LaterWork {
	for _, ref := range others {
		now, err := g.Stores.Glance(ctx, ref)
		if err == nil && now.End.Cursor > cursor && (identity == "" || now.Identity == identity) {
			return &LaterWork{Ref: ref, Commits: int(now.End.Cursor - cursor), After: cursor}
		}
	}
	return nil
}

func examinePatiently(ctx context.Context, g *storeops.Goal, ref driver.Ref) (Copy, error) {
	return storeops.ReadWithFallback(ctx, ref, func(ref driver.Ref) (Copy, error) { return Examine(ctx, g, ref) })
}

// countWorkMissingFrom compares operation ids, because a commit with other content under the same id is damage, which
// has its own repair. Past a damaged row, only the cursors can be compared.
func (c Copy) countWorkMissingFrom(base Copy) int {
	shared := c.Shared(base.History)
	switch {
	case shared == 0, base.Endless:
		return 0
	case c.Damaged, base.Damaged:
		return int(c.Claimed - min(c.Claimed, base.Claimed))
	}
	inBase := map[string]bool{}
	for _, id := range base.WorkAfter(shared) {
		inBase[id] = true
	}
	return len(slices.DeleteFunc(c.WorkAfter(shared), func(id string) bool { return inBase[id] }))
}

// hasLastCommitOf reports whether base has another store's last operation, at the same cursor and with the same events.
// LoopX's own migration leaves such a store behind, and status must not read all of it each time. A wrong "no" only
// costs a full comparison.
func hasLastCommitOf(ctx context.Context, g *storeops.Goal, base, other driver.Ref) bool {
	now, err := g.Stores.Glance(ctx, other)
	if err != nil || now.End.Cursor == 0 {
		return false
	}
	first, second := base, other
	if first.Kind == authority.KindFile { // reading one row would verify the whole journal
		first, second = second, first
	}
	row, err := readStartOfRow(ctx, g, first, now.End.Cursor)
	if err != nil {
		return false
	}
	if second.Kind == authority.KindFile {
		found, err := system.FileContains(second.Path, row)
		return err == nil && found
	}
	counterpart, err := readStartOfRow(ctx, g, second, now.End.Cursor)
	return err == nil && bytes.Equal(row, counterpart)
}

// readStartOfRow returns a commit's cursor, events and operation id, as both formats of a journal spell them.
func readStartOfRow(ctx context.Context, g *storeops.Goal, ref driver.Ref, at authority.Cursor) ([]byte, error) {
	var t authority.Transaction
	err := g.With(ctx, ref, func(store authority.History) (err error) {
		if reader, able := store.(driver.UnverifiedReader); able { // it need not rebuild the state
			t, err = reader.ReadUnverified(ctx, at)
			return err
		}
		page, err := store.Scan(ctx, at-1, 1)
		if len(page.Transactions) == 0 {
			return errors.Join(err, authority.ErrMissing)
		}
		t = page.Transactions[0]
		return err
	})
	return fmt.Appendf(nil, `{"cursor":"%s","events":%s,"operation_id":%q`, at, t.Events, t.OperationID), err
}

// wasLeftByAdoption reports whether an adoption has preferred another kind of store since a file was last written. Up
// to release 0.10.0, a store that was given up could stay at its default location.
func wasLeftByAdoption(g *storeops.Goal, ref driver.Ref, preferred authority.Kind) bool {
	file, err := os.Stat(ref.Path)
	if err != nil || ref.Access == driver.AccessLive || !InPlace(g, ref) { // AccessLive means commits in SQLite's log
		return false
	}
	outcomes, _ := g.Folder.Outcomes() // an unreadable outcome is no evidence
	var last manifest.Outcome
	for _, o := range outcomes {
		if o.Exit == 0 && o.Command == "adopt" && fact.Authority(o.Facts) != "" && o.At.After(last.At) {
			last = o
		}
	}
	return fact.Authority(last.Facts) == preferred && last.At.After(file.ModTime())
}
