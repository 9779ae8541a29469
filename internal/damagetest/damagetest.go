// Package damagetest damages stores for tests, and keeps each file's size and modification time.
package damagetest

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/side"
)

// Edit changes the bytes of a file in place.
func Edit(t testing.TB, path string, edit func([]byte) []byte) {
	t.Helper()
	was, errStat := os.Stat(path)
	text, errRead := os.ReadFile(path)
	if err := errors.Join(errStat, errRead); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.WriteFile(path, edit(text), 0o600), os.Chtimes(path, was.ModTime(), was.ModTime())); err != nil {
		t.Fatal(err)
	}
}

var lastLetter = regexp.MustCompile(`[A-Za-z0-9]"[,}]`)

// changed is JSON text with another last letter in its last string, or nil if it has no such string.
func changed(text []byte) []byte {
	found := lastLetter.FindAllIndex(text, -1)
	if len(found) == 0 {
		return nil
	}
	other, at := bytes.Clone(text), found[len(found)-1][0]
	if other[at] = '0'; text[at] == '0' {
		other[at] = '1'
	}
	return other
}

// history reads a journal or a database. It reports false for one that does not verify or ends before cursor.
func history(stores side.Stores, ref side.Ref, cursor authority.Cursor) ([]authority.Row, authority.Lineage, bool) {
	var rows []authority.Row
	lineage, err := side.Ask(context.Background(), stores, ref, func(store side.History, ctx context.Context) (authority.Lineage, error) {
		return store.Audit(ctx, nil, func(row authority.Row) error {
			row.Events, row.Projection, row.Receipts = bytes.Clone(row.Events), bytes.Clone(row.Projection), bytes.Clone(row.Receipts)
			rows = append(rows, row)
			return nil
		})
	})
	return rows, lineage, err == nil && cursor <= lineage.End.Cursor
}

// Byte changes one byte in the receipts or events of a row, so that the store no longer verifies. It reports
// false if the store has no such row, or the row no text of its own.
func Byte(t testing.TB, stores side.Stores, ref side.Ref, cursor authority.Cursor) (done bool) {
	t.Helper()
	rows, _, ok := history(stores, ref, cursor)
	if !ok {
		return false
	}
	Edit(t, ref.Path, func(file []byte) []byte {
		for _, text := range [][]byte{rows[cursor-1].Receipts, rows[cursor-1].Events} {
			alike := func(row authority.Row) bool {
				return row.Cursor != cursor && (bytes.Equal(row.Receipts, text) || bytes.Equal(row.Events, text))
			}
			if other := changed(text); other != nil && bytes.Contains(file, text) && !slices.ContainsFunc(rows, alike) {
				done = true
				return bytes.ReplaceAll(file, text, other) // a database may keep a stale image of the row
			}
		}
		return file
	})
	return done
}

// Rewrite gives a row other receipts or events together with the digests that go with them, so that the store
// still verifies. It reports false as Byte does.
func Rewrite(t testing.TB, stores side.Stores, ref side.Ref, cursor authority.Cursor) bool {
	t.Helper()
	rows, lineage, ok := history(stores, ref, cursor)
	if !ok {
		return false
	}
	switch row := &rows[cursor-1]; {
	case changed(row.Receipts) != nil:
		row.Receipts = changed(row.Receipts)
	case changed(row.Events) != nil:
		row.Events = changed(row.Events)
	default:
		return false
	}
	twin := ref
	twin.Path, twin.Identity, twin.Format = filepath.Join(t.TempDir(), filepath.Base(ref.Path)), lineage.Identity, lineage.Format
	if err := write(stores, twin, rows); err != nil {
		t.Fatal(err)
	}
	if ref.Kind == authority.KindFile {
		text, err := os.ReadFile(twin.Path)
		if err != nil {
			t.Fatal(err)
		}
		Edit(t, ref.Path, func([]byte) []byte { return text })
		return true
	}
	ref.Marked, twin.Marked = cursor, cursor
	before, errBefore := stores.Glance(context.Background(), ref)
	after, errAfter := stores.Glance(context.Background(), twin)
	if err := errors.Join(errBefore, errAfter); err != nil {
		t.Fatal(err)
	}
	if !Byte(t, stores, ref, cursor) {
		return false
	}
	Edit(t, ref.Path, func(file []byte) []byte { return bytes.ReplaceAll(file, []byte(before.Marked), []byte(after.Marked)) })
	return true
}

func write(stores side.Stores, to side.Ref, rows []authority.Row) (err error) {
	ctx := context.Background()
	if to.Kind == authority.KindFile {
		to.Access = side.AccessCreate
		_, err = side.Ask(ctx, stores, to, func(journal side.History, ctx context.Context) ([]authority.Revision, error) {
			return journal.(side.Appender).Append(ctx, authority.Applied{}, func(yield func(authority.Transaction, error) bool) {
				for i := 0; i < len(rows) && yield(rows[i].Transaction, nil); i++ {
				}
			})
		})
		return err
	}
	candidate, err := stores.Candidate(ctx, to)
	if err != nil {
		return err
	}
	defer side.Closing(candidate, &err)
	for _, row := range rows {
		if err := candidate.Append(ctx, row); err != nil {
			return err
		}
	}
	return candidate.Seal(ctx)
}
