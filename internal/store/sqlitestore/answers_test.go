package sqlitestore

import (
	"bytes"
	"context"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

// answered are the stores whose every answer LoopX gave is on record.
var answered = []string{"sqlite-v2-small", "sqlite-v2-traps", "migrated-sqlite-v1-to-v2-small"}

func TestAnswersOfLoopX(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, name := range answered {
		want := fixture.Expected(t, name)
		for mode, title := range map[Mode]string{Untouched: "untouched", Live: "live", ReadWrite: "read-write"} {
			t.Run(name+"/"+title, func(t *testing.T) {
				path := databaseOf(t, name, string(want.Goal))
				before := fixture.TreeHash(t, filepath.Dir(path))
				s := openStore(t, Options{Path: path, GoalID: string(want.Goal), Mode: mode})
				storetest.Answers(t, s, want)
				view, err := s.View(context.Background())
				if err != nil {
					t.Fatal(err)
				}
				defer requireClosed(t, view)
				storetest.Answers(t, view, want)
				requireLineage(t, view, want)
				if mode == Untouched {
					fixture.Unchanged(t, filepath.Dir(path), before)
				}
			})
		}
	}
}

func requireLineage(t *testing.T, view authority.View, want fixture.Answers) {
	t.Helper()
	lineage := view.Lineage()
	n := len(want.ProviderRevisions)
	if lineage.Transactions != uint64(n) || string(lineage.End.Revision) != want.ProviderRevisions[n-1] || len(lineage.Findings) != 0 && want.Goal == goalSmall {
		t.Errorf("lineage %+v", lineage)
	}
	ids, err := view.Operations(context.Background())
	if err != nil || len(ids) != n {
		t.Errorf("operations %q, %v", ids, err)
	}
	for i, commit := range fixture.Commits(t, "sqlite-v2-small") {
		if want.Goal == goalSmall && ids[i] != string(commit.OperationID) {
			t.Errorf("operation %d is %q, not %q", i+1, ids[i], commit.OperationID)
		}
	}
}

// Many receipts asked for at once are those that are asked for one by one. Only a store
// that holds awkward ids may leave some to be asked again.
func TestViewAnswersManyReceipts(t *testing.T) {
	for _, name := range []string{"sqlite-v2-small", "sqlite-v2-traps"} {
		goal := string(fixture.Expected(t, name).Goal)
		opened, err := openStore(t, Options{Path: databaseOf(t, name, goal), GoalID: goal}).View(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		defer requireClosed(t, opened)
		ids, err := opened.Operations(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		got, err := opened.(*view).Receipts(context.Background(), append(ids[:len(ids):len(ids)], "never", "\xed\xa0\x80"))
		if err != nil || len(got) < len(ids)-1 || len(got) > len(ids) {
			t.Fatalf("%s: %d receipts of %d operations, %v", name, len(got), len(ids), err)
		}
		for id, receipt := range got {
			want, err := opened.Receipt(context.Background(), id)
			if err != nil || receipt.Cursor != want.Cursor || receipt.Revision != want.Revision || !bytes.Equal(receipt.Receipts, want.Receipts) {
				t.Errorf("%s: %q got %+v, not %+v, %v", name, id, receipt, want, err)
			}
		}
	}
}

// The logical digest is computed here over the offered commits, not by a store.
func TestLogicalDigestIsThatOfTheCommits(t *testing.T) {
	for _, name := range []string{"sqlite-v2-small", "sqlite-v2-traps"} {
		goal := string(fixture.Expected(t, name).Goal)
		hash := authority.NewLogicalHash()
		for i, commit := range fixture.Commits(t, name) {
			hash.Add(rowOf(t, i+1, commit))
		}
		s := openStore(t, Options{Path: databaseOf(t, name, goal), GoalID: goal})
		lineage, err := s.Audit(context.Background(), nil, nil)
		if err != nil || lineage.Logical != hash.Digest() {
			t.Errorf("%s: %s, want %s (%v)", name, lineage.Logical, hash.Digest(), err)
		}
	}
}

func rowOf(t testing.TB, cursor int, c fixture.Commit) authority.Row {
	t.Helper()
	text := func(src []byte) authority.Canonical {
		out, err := canonical.Append(nil, src)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	row := authority.Row{Transaction: authority.Transaction{
		Cursor: authority.Cursor(cursor), OperationID: string(c.OperationID),
		Events: text(c.Events), Projection: text(c.Projection), Receipts: text(c.Receipts),
	}}
	row.StateDigest = authority.DigestOf(row.Projection)
	return row
}

// What LoopX offered its store, offered to ours, makes the same answers and the same rows.
func TestCommitsOfLoopXMakeItsDatabase(t *testing.T) {
	for _, name := range []string{"sqlite-v2-small", "sqlite-v2-traps"} {
		t.Run(name, func(t *testing.T) {
			want := fixture.Expected(t, name)
			o := emptyDatabase(t, string(want.Goal), authority.Identity(want.Identity.StoreIdentity))
			s := openStore(t, o)
			for i, commit := range fixture.Commits(t, name) {
				request := authority.CommitRequest{Expected: authority.Revision(commit.Expected), OperationID: string(commit.OperationID),
					Events: commit.Events, Projection: commit.Projection, Receipts: commit.Receipts}
				if err := s.CheckCommit(context.Background(), request); err != nil {
					t.Fatalf("check of commit %d: %v", i+1, err)
				}
				applied, err := s.Commit(context.Background(), request)
				if err != nil || string(applied.Revision) != want.CommitResults[i].ProviderRevision || applied.Cursor.String() != strconv.Itoa(i+1) {
					t.Fatalf("commit %d: %+v, %v", i+1, applied, err)
				}
			}
			storetest.Answers(t, s, want)
			requireClosed(t, s)
			requireSameDatabase(t, databaseOf(t, name, string(want.Goal)), o.Path)
		})
	}
}
