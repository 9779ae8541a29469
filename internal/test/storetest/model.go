package storetest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// reporter is the part of testing.TB that *rapid.T also implements.
type reporter interface {
	Helper()
	Fatalf(format string, args ...any)
}

// row is one transaction in the model. Its canonical text is produced without the code under test.
type row struct {
	operation  string
	events     string
	projection string
	receipts   string
	nEvents    int
	nReceipts  int
	revision   authority.Revision // as returned by the store
}

// model is the reference store against which results are compared: a slice of rows.
type model struct{ rows []row }

func (m *model) headRevision() authority.Revision {
	if len(m.rows) == 0 {
		return ""
	}
	return m.rows[len(m.rows)-1].revision
}

// request returns the commit request for r on top of the model's head.
func (m *model) request(r row) authority.CommitRequest {
	return authority.CommitRequest{Expected: m.headRevision(), OperationID: r.operation,
		Events: []byte(r.events), Projection: []byte(r.projection), Receipts: []byte(r.receipts)}
}

// commit applies a row to store and model alike.
func (m *model) commit(t reporter, store authority.Store, r row) {
	t.Helper()
	m.commitRequest(t, store, m.request(r), r)
}

// commitRequest commits a request, which must succeed, and adds r to the model as its expected result.
func (m *model) commitRequest(t reporter, store authority.Store, request authority.CommitRequest, r row) {
	t.Helper()
	got, err := store.Commit(context.Background(), request)
	if err != nil {
		t.Fatalf("commit %q on cursor %d: %v", request.OperationID, len(m.rows), err)
	}
	if got.Cursor != authority.Cursor(len(m.rows)+1) || got.Revision == "" || got.Revision == m.headRevision() {
		t.Fatalf("commit %q on cursor %d was applied as %+v", request.OperationID, len(m.rows), got)
	}
	r.revision = got.Revision
	m.rows = append(m.rows, r)
}

// expectedPage returns what a scan should return, according to the model.
func (m *model) expectedPage(after authority.Cursor, limit int) (rows []row, more bool, reason authority.Reason) {
	n := authority.Cursor(len(m.rows))
	switch {
	case limit < 1:
		return nil, false, authority.ReasonInvalidScan
	case after > n:
		return nil, false, authority.ReasonScanRange
	}
	rest := m.rows[after:]
	if limit < len(rest) {
		return rest[:limit], true, ""
	}
	return rest, false, ""
}

// checkRow compares a store's transaction with the model's row at a cursor.
func (m *model) checkRow(t reporter, where string, cursor authority.Cursor, got authority.Transaction) {
	t.Helper()
	if err := m.compareRow(cursor, got); err != nil {
		t.Fatalf("%s: %v", where, err)
	}
}

// compareRow returns an error that names the first field in which got differs from the model's row.
func (m *model) compareRow(cursor authority.Cursor, got authority.Transaction) error {
	if cursor < 1 || int(cursor) > len(m.rows) {
		return fmt.Errorf("row at cursor %d, the history has %d", cursor, len(m.rows))
	}
	want := m.rows[cursor-1]
	for _, field := range []struct{ name, got, want string }{
		{"cursor", got.Cursor.String(), cursor.String()},
		{"provider_revision", string(got.Revision), string(want.revision)},
		{"operation_id", got.OperationID, want.operation},
		{"events", string(got.Events), want.events},
		{"projection", string(got.Projection), want.projection},
		{"receipts", string(got.Receipts), want.receipts},
	} {
		if field.got != field.want {
			return fmt.Errorf("cursor %d %s:\n got %.300q\nwant %.300q", cursor, field.name, field.got, field.want)
		}
	}
	return nil
}

// checkReads compares Load, a scan and the receipts of all operations with the model.
func (m *model) checkReads(t reporter, reader authority.Reader) {
	t.Helper()
	m.checkLoad(t, reader)
	m.checkScan(t, reader, 0, len(m.rows)+1)
	for i, r := range m.rows {
		m.checkReceipt(t, reader, authority.Cursor(i+1), r.operation)
	}
	m.checkReceiptsAbsent(t, reader, "never-committed", "op", "a", "\u180e")
}

func (m *model) checkLoad(t reporter, reader authority.Reader) {
	t.Helper()
	head, err := reader.Load(context.Background())
	if len(m.rows) == 0 {
		requireError(t, "load of an empty store", err, authority.ClassMissing, authority.ReasonNone)
		return
	}
	if err != nil {
		t.Fatalf("load: %v", err)
	}
	last := m.rows[len(m.rows)-1]
	if head.Cursor != authority.Cursor(len(m.rows)) || head.Revision != last.revision || string(head.Projection) != last.projection {
		t.Fatalf("load: head is cursor %d revision %q projection %.200q\nwant cursor %d revision %q projection %.200q",
			head.Cursor, head.Revision, head.Projection, len(m.rows), last.revision, last.projection)
	}
}

func (m *model) checkReceipt(t reporter, reader authority.Reader, cursor authority.Cursor, operation string) {
	t.Helper()
	got, err := reader.Receipt(context.Background(), operation)
	if err != nil {
		t.Fatalf("receipt of %q at cursor %d: %v", operation, cursor, err)
	}
	want := m.rows[cursor-1]
	if got.Cursor != cursor || got.Revision != want.revision || string(got.Receipts) != want.receipts {
		t.Fatalf("receipt of %q: got cursor %d revision %q %.200q\nwant cursor %d revision %q %.200q",
			operation, got.Cursor, got.Revision, got.Receipts, cursor, want.revision, want.receipts)
	}
}

// checkReceiptsAbsent checks that Receipt reports ClassMissing for those ids that were never committed.
func (m *model) checkReceiptsAbsent(t reporter, reader authority.Reader, ids ...string) {
	t.Helper()
	for _, id := range ids {
		if m.hasOperation(id) {
			continue
		}
		got, err := reader.Receipt(context.Background(), id)
		if err == nil {
			t.Fatalf("receipt of absent operation %q: %+v", id, got)
		}
		requireError(t, fmt.Sprintf("receipt of absent operation %q", id), err, authority.ClassMissing, authority.ReasonNone)
	}
}

func (m *model) hasOperation(id string) bool {
	for _, r := range m.rows {
		if r.operation == id {
			return true
		}
	}
	return false
}

// checkScan compares one page, or its error, with the model, and returns where the page ends.
func (m *model) checkScan(t reporter, reader authority.Reader, after authority.Cursor, limit int) (next authority.Cursor, more bool) {
	t.Helper()
	where := fmt.Sprintf("scan after %d limit %d", after, limit)
	want, wantMore, reason := m.expectedPage(after, limit)
	page, err := reader.Scan(context.Background(), after, limit)
	if reason != "" {
		requireError(t, where, err, authority.ClassFailed, reason)
		return after, false
	}
	if err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	wantNext := after + authority.Cursor(len(want))
	if len(page.Transactions) != len(want) || page.Next != wantNext || page.HasMore != wantMore {
		t.Fatalf("%s: %d rows, next %d, has more %t; want %d rows, next %d, has more %t",
			where, len(page.Transactions), page.Next, page.HasMore, len(want), wantNext, wantMore)
	}
	for i, got := range page.Transactions {
		m.checkRow(t, where, after+authority.Cursor(i+1), got)
	}
	return page.Next, page.HasMore
}

// logicalDigest computes the logical digest of the first n rows from its definition: SHA-256 over one line
// [cursor, events, operation_id, receipts, state_digest] per row.
func (m *model) logicalDigest(n int) authority.Digest {
	h := sha256.New()
	for i, r := range m.rows[:n] {
		state := sha256.Sum256([]byte(r.projection))
		fmt.Fprintf(h, "[\"%d\",%s,%s,%s,\"%s\"]\n", i+1, r.events, fixture.Canonical(r.operation), r.receipts, hex.EncodeToString(state[:]))
	}
	return authority.Digest(h.Sum(nil))
}

// checkAudit runs an audit from a bookmark, and compares the visited rows and the lineage with the model.
func (m *model) checkAudit(t reporter, store authority.Reader, from *authority.Bookmark) authority.Lineage {
	t.Helper()
	auditor, ok := store.(authority.Auditor)
	if !ok {
		t.Fatalf("%T is no authority.Auditor", store)
	}
	at := authority.Cursor(0)
	if from != nil {
		at = from.Cursor
	}
	lineage, err := auditor.Audit(context.Background(), from, func(r authority.Row) error {
		at++
		if err := m.compareRow(at, r.Transaction); err != nil {
			return err
		}
		if r.StateDigest != authority.DigestOf([]byte(m.rows[at-1].projection)) {
			return fmt.Errorf("cursor %d has state digest %s", at, r.StateDigest)
		}
		return nil
	})
	if err != nil {
		t.Fatalf("audit: %v", err)
	}
	if int(at) != len(m.rows) {
		t.Fatalf("audit showed rows up to %d of %d", at, len(m.rows))
	}
	m.checkLineage(t, "audit", lineage)
	return lineage
}

// checkLineage compares the end and the logical digest of a lineage with the model.
func (m *model) checkLineage(t reporter, where string, lineage authority.Lineage) {
	t.Helper()
	n := len(m.rows)
	end := authority.Bookmark{Cursor: authority.Cursor(n), Revision: m.headRevision()}
	if n > 0 {
		end.StateDigest = authority.DigestOf([]byte(m.rows[n-1].projection))
	}
	if lineage.End.Cursor != end.Cursor || lineage.End.Revision != end.Revision || lineage.End.StateDigest != end.StateDigest {
		t.Fatalf("%s ends at %d %q %s, want %d %q %s", where, lineage.End.Cursor, lineage.End.Revision,
			lineage.End.StateDigest, end.Cursor, end.Revision, end.StateDigest)
	}
	if n > 0 && lineage.Logical != m.logicalDigest(n) {
		t.Fatalf("%s: logical digest %s, want %s", where, lineage.Logical, m.logicalDigest(n))
	}
}

// requireError fails the test unless err is an *authority.Error with this class and reason.
func requireError(t reporter, what string, err error, class authority.Class, reason authority.Reason) {
	t.Helper()
	var refusal *authority.Error
	if !errors.As(err, &refusal) {
		t.Fatalf("%s: got %v, want %s/%s", what, err, class, reason)
	}
	if refusal.Class != class || refusal.Reason != reason {
		t.Fatalf("%s: got %v, want %s/%s", what, err, class, reason)
	}
}
