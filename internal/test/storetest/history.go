package storetest

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// longTransactions is enough commits to pass two checkpoints of the delta formats (1, 65), and in the long test
// run a third (129).
var longTransactions = fixture.Scale(70, 140)

// testLongHistory commits a realistic history and reads it in every way.
func testLongHistory(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	for step := range fixture.History(11, longTransactions, 8, 40) {
		m.commit(t, store, row{step.OperationID, string(step.Events), string(step.Projection), string(step.Receipts), 1, 1, ""})
	}
	m.checkReads(t, store)
	m.checkCounts(t, m.checkAudit(t, store, nil))
	m.checkPages(t, store)
	other := reopen(t, h, store)
	m.checkLoad(t, other)
	view := openView(t, other)
	m.checkReads(t, view)
	m.checkPages(t, view)
	m.checkOutlines(t, view)
	m.checkOperations(t, view)
	m.checkCounts(t, view.Lineage())
	m.checkLineage(t, "view", view.Lineage())
	if err := view.Close(); err != nil {
		t.Fatalf("close of a view: %v", err)
	}
}

// checkPages pages through the history with several limits, and then scans at and beyond its ends.
func (m *model) checkPages(t reporter, reader authority.Reader) {
	t.Helper()
	limits := []int{1, 2, 7, 64, 1000}
	if testing.Short() {
		limits = limits[2:]
	}
	for _, limit := range limits {
		after, more := authority.Cursor(0), true
		for more {
			after, more = m.checkScan(t, reader, after, limit)
		}
	}
	n := authority.Cursor(len(m.rows))
	for _, after := range []authority.Cursor{0, 63, 64, n - 2, n - 1, n, n + 1, 1<<64 - 1} {
		for _, limit := range []int{-1, 0, 1, 2, 65, int(n), 1<<53 - 1} {
			m.checkScan(t, reader, after, limit)
		}
	}
}

// checkOutlines checks Outline against the model, if the view implements it.
func (m *model) checkOutlines(t reporter, view authority.View) {
	t.Helper()
	outliner, can := view.(authority.Outliner)
	if !can {
		return
	}
	n := authority.Cursor(len(m.rows))
	for _, ask := range []struct {
		after authority.Cursor
		limit int
	}{{0, 1000}, {0, 1}, {60, 70}, {n - 1, 1}, {n, 1}, {n + 1, 1}, {0, 0}} {
		where := fmt.Sprintf("outline after %d limit %d", ask.after, ask.limit)
		want, more, reason := m.expectedPage(ask.after, ask.limit)
		page, states, err := outliner.Outline(context.Background(), ask.after, ask.limit)
		if reason != "" {
			requireError(t, where, err, authority.ClassFailed, reason)
			continue
		}
		if err != nil || len(page.Transactions) != len(want) || len(states) != len(want) ||
			page.Next != ask.after+authority.Cursor(len(want)) || page.HasMore != more {
			t.Fatalf("%s: %d rows, %d states, next %d, has more %t, %v", where, len(page.Transactions), len(states), page.Next, page.HasMore, err)
		}
		for i, got := range page.Transactions {
			state := want[i].projection
			if got.Projection != nil || states[i] != authority.DigestOf([]byte(state)) {
				t.Fatalf("%s: row %d has a projection of %d bytes and state digest %s", where, i, len(got.Projection), states[i])
			}
			got.Projection = authority.Canonical(state)
			m.checkRow(t, where, ask.after+authority.Cursor(i+1), got)
		}
	}
}

func (m *model) checkOperations(t reporter, view authority.View) {
	t.Helper()
	ids, err := view.Operations(context.Background())
	if err != nil || len(ids) != len(m.rows) {
		t.Fatalf("operations of a view: %d of %d ids, %v", len(ids), len(m.rows), err)
	}
	for i, id := range ids {
		if id != m.rows[i].operation {
			t.Fatalf("operation %d is %q, want %q", i+1, id, m.rows[i].operation)
		}
	}
}

// checkCounts compares the counts from a full audit with the model.
func (m *model) checkCounts(t reporter, lineage authority.Lineage) {
	t.Helper()
	var events, receipts int
	for _, r := range m.rows {
		events, receipts = events+r.nEvents, receipts+r.nReceipts
	}
	if int(lineage.Transactions) != len(m.rows) || int(lineage.Events) != events || int(lineage.Receipts) != receipts {
		t.Fatalf("lineage counts %d transactions, %d events, %d receipts, want %d, %d, %d", lineage.Transactions,
			lineage.Events, lineage.Receipts, len(m.rows), events, receipts)
	}
	if lineage.Format == "" || lineage.Identity == "" {
		t.Fatalf("lineage names format %q and identity %q", lineage.Format, lineage.Identity)
	}
}

func openView(t testing.TB, store authority.Store) authority.View {
	t.Helper()
	viewer, ok := store.(authority.Viewer)
	if !ok {
		t.Fatalf("%T is no authority.Viewer", store)
	}
	view, err := viewer.View(context.Background())
	if err != nil {
		t.Fatalf("view: %v", err)
	}
	return view
}

// testRandomCommits is a property test with random values and random conflicts.
func testRandomCommits(t testing.TB, h Harness) {
	rapid.Check(t, func(r *rapid.T) {
		store := h.New(t)
		defer closeStore(t, store)
		m := &model{}
		for i := range rapid.IntRange(1, 9).Draw(r, "steps") {
			m.randomStep(r, store, i)
		}
		m.checkReads(r, store)
		m.checkCounts(r, m.checkAudit(r, store, nil))
	})
}

// randomStep makes either a valid commit, or a conflicting one that must change nothing.
func (m *model) randomStep(r *rapid.T, store authority.Store, i int) {
	fresh := randomRow(r, fmt.Sprintf("op-%d", i))
	request := m.request(fresh)
	request.Projection = indentJSON(fresh.projection)
	mistake := rapid.SampledFrom([]string{"none", "none", "none", "stale", "replay"}).Draw(r, "mistake")
	switch {
	case mistake == "stale" && len(m.rows) > 0:
		request.Expected = m.rows[rapid.IntRange(0, len(m.rows)-1).Draw(r, "seen")].revision
		if request.Expected != m.headRevision() {
			m.requireConflict(r, store, request, authority.ReasonRevisionMismatch)
			return
		}
	case mistake == "replay" && len(m.rows) > 0:
		request.OperationID = m.rows[rapid.IntRange(0, len(m.rows)-1).Draw(r, "known")].operation
		m.requireConflict(r, store, request, authority.ReasonOperationExists)
		return
	}
	if err := store.CheckCommit(context.Background(), request); err != nil {
		r.Fatalf("check of a good commit: %v", err)
	}
	m.commitRequest(r, store, request, fresh)
	after := authority.Cursor(rapid.IntRange(0, len(m.rows)+1).Draw(r, "after"))
	m.checkScan(r, store, after, rapid.IntRange(0, 4).Draw(r, "limit"))
}

func (m *model) requireConflict(r *rapid.T, store authority.Store, request authority.CommitRequest, reason authority.Reason) {
	requireConflict(r, "check", store.CheckCommit(context.Background(), request), reason, m.currentHead())
	_, err := store.Commit(context.Background(), request)
	requireConflict(r, "commit", err, reason, m.currentHead())
}

func randomRow(r *rapid.T, operation string) row {
	events := rapid.SliceOfN(objectGenerator(2), 0, 3).Draw(r, "events")
	receipts := rapid.SliceOfN(objectGenerator(2), 0, 3).Draw(r, "receipts")
	return row{operation: operation, nEvents: len(events), nReceipts: len(receipts), events: string(fixture.Canonical(nonNilList(events))),
		receipts: string(fixture.Canonical(nonNilList(receipts))), projection: string(fixture.Canonical(objectGenerator(3).Draw(r, "projection")))}
}

// nonNilList returns a non-nil copy of values, because a nil slice would be encoded as null.
func nonNilList(values []map[string]any) []map[string]any {
	return append([]map[string]any{}, values...)
}

// objectGenerator generates objects that fixture.Canonical encodes correctly: no floats, no keys like array
// indexes, no U+2028 and U+2029.
func objectGenerator(depth int) *rapid.Generator[map[string]any] {
	key := rapid.StringMatching(`[a-zé～😀_][a-z0-9é～😀<&"\\]{0,5}`)
	return rapid.MapOfN(key, valueGenerator(depth-1), 0, 4)
}

func valueGenerator(depth int) *rapid.Generator[any] {
	leaves := []*rapid.Generator[any]{
		rapid.IntRange(-1<<53, 1<<53).AsAny(), rapid.Bool().AsAny(), rapid.Just[any](nil),
		rapid.StringOf(rapid.SampledFrom([]rune("ab\"\\/<>&\n\t\x01\x7fé～😀"))).AsAny(),
	}
	if depth > 0 {
		leaves = append(leaves, objectGenerator(depth).AsAny(), rapid.SliceOfN(valueGenerator(depth-1), 0, 5).AsAny())
	}
	return rapid.OneOf(leaves...)
}

// indentJSON pretty-prints canonical JSON, which makes it non-canonical.
func indentJSON(canonical string) []byte {
	var out strings.Builder
	var value json.RawMessage = []byte(canonical)
	encoder := json.NewEncoder(&out)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(value); err != nil {
		panic("storetest: canonical text is no JSON: " + err.Error())
	}
	return []byte(out.String())
}
