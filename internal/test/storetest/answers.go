package storetest

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// Answers repeats on a store or view the reads that a fixture recorded from LoopX for the same history, and
// compares the results.
func Answers(t testing.TB, reader authority.Reader, want fixture.Answers) {
	t.Helper()
	ctx := context.Background()
	identity, err := reader.Identity(ctx)
	if err != nil || string(identity) != want.Identity.StoreIdentity {
		t.Errorf("identity %s, %v; LoopX says %s", identity, err, want.Identity.StoreIdentity)
	}
	head, err := reader.Load(ctx)
	if err != nil || head.Cursor.String() != want.Load.Cursor || string(head.Revision) != want.Load.ProviderRevision {
		t.Errorf("load %s %s, %v; LoopX says %s", head.Cursor, head.Revision, err, want.Load.Cursor)
	}
	requireSameJSON(t, "head", head.Projection, want.Load.Head)
	for _, asked := range want.Receipts {
		got, err := reader.Receipt(ctx, string(asked.OperationID))
		if asked.Result.Status == "missing" {
			if !errors.Is(err, authority.ErrMissing) {
				t.Errorf("receipt of %q: %v, LoopX says missing", asked.OperationID, err)
			}
			continue
		}
		if err != nil || got.Cursor.String() != asked.Result.Cursor || string(got.Revision) != asked.Result.ProviderRevision {
			t.Errorf("receipt of %q: %s %s, %v", asked.OperationID, got.Cursor, got.Revision, err)
		}
		requireSameJSON(t, "receipts of "+string(asked.OperationID), got.Receipts, asked.Result.Receipts)
	}
	for limit, pages := range want.Scans {
		for _, asked := range pages {
			if testing.Short() && limit == "1" && len(pages) > 20 {
				break
			}
			checkPage(t, reader, asked)
		}
	}
}

func checkPage(t testing.TB, reader authority.Reader, asked fixture.ScanAnswer) {
	t.Helper()
	want := asked.Page
	page, err := reader.Scan(context.Background(), parseCursor(t, asked.After), asked.Limit)
	if err != nil || page.Next != parseCursor(t, want.NextCursor) || page.HasMore != want.HasMore {
		t.Errorf("scan after %q limit %d: next %s, more %t, %v", asked.After, asked.Limit, page.Next, page.HasMore, err)
	}
	if want.TransactionsSHA256 != "" {
		if got := fixture.SHA256(encodeRows(page.Transactions)); got != want.TransactionsSHA256 {
			t.Errorf("scan after %q limit %d: rows %s, want %s", asked.After, asked.Limit, got, want.TransactionsSHA256)
		}
		return
	}
	if len(page.Transactions) != len(want.Transactions) {
		t.Fatalf("scan after %q limit %d: %d rows, LoopX has %d", asked.After, asked.Limit, len(page.Transactions),
			len(want.Transactions))
	}
	for i, row := range want.Transactions {
		got := page.Transactions[i]
		if got.Cursor.String() != row.Cursor || string(got.Revision) != row.ProviderRevision ||
			got.OperationID != string(row.OperationID) {
			t.Errorf("row %s: %s %s %q", row.Cursor, got.Cursor, got.Revision, got.OperationID)
		}
		requireSameJSON(t, "events", got.Events, row.Events)
		requireSameJSON(t, "projection", got.Projection, row.Projection)
		requireSameJSON(t, "receipts", got.Receipts, row.Receipts)
	}
}

// encodeRows encodes rows as the canonical list whose digest the fixtures record.
func encodeRows(transactions []authority.Transaction) []byte {
	out := []byte{'['}
	for i, tx := range transactions {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, `{"cursor":"`+tx.Cursor.String()+`","events":`...)
		out = append(out, tx.Events...)
		out = canonical.AppendString(append(out, `,"operation_id":`...), tx.OperationID)
		out = append(append(out, `,"projection":`...), tx.Projection...)
		out = append(out, `,"provider_revision":"`+string(tx.Revision)+`","receipts":`...)
		out = append(append(out, tx.Receipts...), '}')
	}
	return append(out, ']')
}

func parseCursor(t testing.TB, text string) authority.Cursor {
	t.Helper()
	if text == "" { // LoopX's null
		return 0
	}
	cursor, err := authority.ParseCursor(text)
	if err != nil {
		t.Fatal(err)
	}
	return cursor
}

// requireSameJSON compares got with LoopX's recorded output. That output was reformatted in the fixture file, so
// it is first converted by package canonical, which has its own fixtures.
func requireSameJSON(t testing.TB, what string, got authority.Canonical, printed []byte) {
	t.Helper()
	want, err := canonical.Append(nil, printed)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s differs (%v):\n got %.300s\nwant %.300s", what, err, got, want)
	}
}
