package storetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// testCheckCommit checks that CheckCommit predicts the result of Commit and writes nothing.
func testCheckCommit(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	for i := range 3 {
		before := snapshot(t, h, store)
		good := sampleRow(fmt.Sprintf("op-%d", i))
		if err := store.CheckCommit(context.Background(), m.request(good)); err != nil {
			t.Fatalf("check of a good commit: %v", err)
		}
		for name, spoil := range requestCorruptions {
			request := m.request(sampleRow("op-bad"))
			spoil(&request)
			if err := store.CheckCommit(context.Background(), request); err == nil {
				t.Fatalf("check of %s: nil", name)
			}
		}
		requireUnchanged(t, before, snapshot(t, h, store), "CheckCommit")
		m.checkReads(t, store)
		m.commit(t, store, good)
		if h.Snapshot != nil && i > 0 && snapshot(t, h, store) == before {
			t.Fatal("the harness's snapshot does not notice a commit, so it proves nothing")
		}
	}
}

// testReadsChangeNothing checks that no read changes the store, not even one that fails.
func testReadsChangeNothing(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	for i := range 3 {
		m.commit(t, store, sampleRow(fmt.Sprintf("op-%d", i)))
	}
	before := snapshot(t, h, store)
	m.checkReads(t, store)
	m.checkScan(t, store, 9, 1)
	m.checkScan(t, store, 0, 0)
	m.checkAudit(t, store, nil)
	view := openView(t, store)
	m.checkReads(t, view)
	if err := view.Close(); err != nil {
		t.Fatalf("close of a view: %v", err)
	}
	if _, err := store.Identity(context.Background()); err != nil {
		t.Fatalf("identity: %v", err)
	}
	requireUnchanged(t, before, snapshot(t, h, store), "a read")
}

func snapshot(t testing.TB, h Harness, store authority.Store) fixture.Tree {
	t.Helper()
	if h.Snapshot == nil {
		return ""
	}
	return h.Snapshot(t, store)
}

func requireUnchanged(t testing.TB, before, after fixture.Tree, what string) {
	t.Helper()
	if before != after {
		t.Fatalf("%s changed the store:\n%v", what, before.Diff(after))
	}
}

// testViewIsSnapshot checks that a view does not see later commits.
func testViewIsSnapshot(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	then := &model{}
	for i := range 3 {
		then.commit(t, store, sampleRow(fmt.Sprintf("op-%d", i)))
	}
	view := openView(t, store)
	now := &model{rows: append([]row{}, then.rows...)}
	for i := range 3 {
		now.commit(t, store, sampleRow(fmt.Sprintf("op-later-%d", i)))
	}
	then.checkReads(t, view)
	then.checkOperations(t, view)
	then.checkReceiptsAbsent(t, view, "op-later-0")
	then.checkScan(t, view, 3, 5)
	then.checkScan(t, view, 4, 5)
	then.checkLineage(t, "view", view.Lineage())
	now.checkReads(t, store)
	if _, err := view.Receipt(context.Background(), " "); err == nil {
		t.Fatal("a view takes a malformed operation id")
	}
	if err := view.Close(); err != nil {
		t.Fatalf("close of a view: %v", err)
	}
}

// testBookmarks checks that an audit resumed from a bookmark gives the same result as a full audit.
func testBookmarks(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	stops := []int{0, 1, 2, 64, 65, 70, 130}
	var marks []authority.Bookmark
	for n := 0; n <= stops[len(stops)-1]; n++ {
		if n > 0 {
			m.commit(t, store, sampleRow(fmt.Sprintf("op-%d", n)))
		}
		if n == stops[len(marks)] {
			marks = append(marks, roundTripJSON(t, m.checkAudit(t, store, nil).End))
		}
	}
	whole := m.checkAudit(t, store, nil)
	other := reopen(t, h, store)
	for i, mark := range marks {
		if int(mark.Cursor) != stops[i] {
			t.Fatalf("the audit at %d transactions ended at cursor %d", stops[i], mark.Cursor)
		}
		tail := m.checkAudit(t, other, &mark)
		if tail.Logical != whole.Logical || tail.End.Cursor != whole.End.Cursor || tail.End.Revision != whole.End.Revision {
			t.Fatalf("audit from cursor %d ends in %+v, the whole one in %+v", mark.Cursor, tail.End, whole.End)
		}
		m.commit(t, store, sampleRow(fmt.Sprintf("op-more-%d", i)))
		after := m.checkAudit(t, other, ptr(roundTripJSON(t, tail.End)))
		whole = m.checkAudit(t, store, nil)
		if after.Logical != whole.Logical {
			t.Fatalf("audit of one more row has logical digest %s, the whole one %s", after.Logical, whole.Logical)
		}
	}
	stop := errors.New("visit ends it")
	_, err := store.(authority.Auditor).Audit(context.Background(), nil, func(r authority.Row) error {
		if r.Cursor == 5 {
			return stop
		}
		return nil
	})
	if !errors.Is(err, stop) {
		t.Fatalf("audit ended by its visit: %v", err)
	}
}

// roundTripJSON encodes and decodes a bookmark, as saving it in a manifest does.
func roundTripJSON(t testing.TB, mark authority.Bookmark) authority.Bookmark {
	t.Helper()
	text, err := json.Marshal(mark)
	if err != nil {
		t.Fatal(err)
	}
	var back authority.Bookmark
	if err := json.Unmarshal(text, &back); err != nil {
		t.Fatal(err)
	}
	return back
}

func ptr(mark authority.Bookmark) *authority.Bookmark { return &mark }

// testRewrittenHistory checks that an audit refuses a bookmark whose row has changed or is gone.
func testRewrittenHistory(t testing.TB, h Harness) {
	store, other, short := openEmpty(t, h), openEmpty(t, h), openEmpty(t, h)
	m, elsewhere := &model{}, &model{}
	for i := range 4 {
		m.commit(t, store, sampleRow(fmt.Sprintf("op-%d", i)))
		elsewhere.commit(t, other, sampleRow(fmt.Sprintf("op-else-%d", i)))
	}
	mark := m.checkAudit(t, store, nil).End
	for name, target := range map[string]authority.Store{"another history": other, "an empty history": short} {
		requireRewritten(t, name, target, mark)
	}
	forged := mark
	forged.StateDigest = authority.DigestOf([]byte("{}"))
	requireRewritten(t, "another state digest", store, forged)
	forged = mark
	forged.Revision = elsewhere.headRevision()
	requireRewritten(t, "another revision", store, forged)
	forged = mark
	forged.Cursor += 7
	requireRewritten(t, "a shorter history", store, forged)
	if h.Rewrite != nil {
		h.Rewrite(t, store)
		requireRewritten(t, "the newest row rewritten", reopen(t, h, store), mark)
	}
}

func requireRewritten(t testing.TB, name string, store authority.Store, mark authority.Bookmark) {
	t.Helper()
	_, err := store.(authority.Auditor).Audit(context.Background(), &mark, nil)
	requireError(t, "audit from a bookmark on "+name, err, authority.ClassFailed, authority.ReasonRewritten)
}
