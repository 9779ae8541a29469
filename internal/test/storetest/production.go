package storetest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The production-size Goal has a state of about 800 kB. Its history passes the second checkpoint of the delta
// formats (the fourth in the long test run), and its last rows are ordinary commits.
var (
	productionRows      = fixture.Scale(70, 200)
	productionWholeRows = fixture.Scale(10, 40) // for stores in which each row holds the whole state
)

const (
	productionTodos   = 2000
	productionLeases  = 300
	productionCommits = 3
	productionBytes   = 1 << 20 // upper bound on the size of one state
)

// rowDigests identifies a large row without keeping its text.
type rowDigests struct {
	operation                    string
	events, projection, receipts authority.Digest
}

func digestsOf(operation string, events, projection, receipts []byte) rowDigests {
	return rowDigests{operation, authority.DigestOf(events), authority.DigestOf(projection),
		authority.DigestOf(receipts)}
}

// history generates its rows once, and keeps only their digests.
type history struct {
	length  int
	digests []rowDigests
	logical authority.Digest // computed from the definition, as in model.logicalDigest
}

func (p *history) rows() iter.Seq[authority.Row] {
	return func(yield func(authority.Row) bool) {
		lines := sha256.New()
		for step := range fixture.Worked(17, p.length, productionTodos, productionLeases, 60) {
			t := digestsOf(step.OperationID, step.Events, step.Projection, step.Receipts)
			fmt.Fprintf(lines, "[\"%d\",%s,%q,%s,\"%s\"]\n", step.Cursor, step.Events, step.OperationID,
				step.Receipts, t.projection)
			p.digests, p.logical = append(p.digests, t), authority.Digest(lines.Sum(nil))
			tx := authority.Transaction{Cursor: authority.Cursor(step.Cursor), OperationID: step.OperationID,
				Events: step.Events, Projection: step.Projection, Receipts: step.Receipts}
			if !yield(authority.Row{Transaction: tx, StateDigest: t.projection}) {
				return
			}
		}
	}
}

func (p *history) checkRow(t testing.TB, where string, at authority.Cursor, got authority.Transaction) {
	t.Helper()
	if at == 0 || int(at) > len(p.digests) || got.Cursor != at ||
		digestsOf(got.OperationID, got.Events, got.Projection, got.Receipts) != p.digests[at-1] {
		t.Fatalf("%s: row %s, operation %q, is not the one that was given", where, at, got.OperationID)
	}
}

// testProductionSize loads a production-size Goal as an import does, adds some commits, and reads everything back.
func testProductionSize(t testing.TB, h Harness) {
	p := &history{length: productionRows}
	if h.Differences.WholeStates {
		p.length = productionWholeRows
	}
	if limit := h.Differences.HoldsBytes; limit > 0 {
		p.length = limit / productionBytes
	}
	next, stop := iter.Pull(p.rows())
	defer stop()
	load := h.Load
	if load == nil {
		load = h.commitAll
	}
	store := load(t, func(yield func(authority.Row) bool) {
		for len(p.digests) < p.length-productionCommits {
			if row, ok := next(); !ok || !yield(row) {
				return
			}
		}
	})
	t.Cleanup(func() { closeStore(t, store) })
	head, err := store.Load(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	on := authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
	for row, ok := next(); ok; row, ok = next() {
		on = commitRow(t, store, on, row)
	}
	p.readBack(t, store, on)
}

func (h Harness) commitAll(t testing.TB, rows iter.Seq[authority.Row]) authority.Store {
	store := h.New(t)
	var on authority.Applied
	for row := range rows {
		on = commitRow(t, store, on, row)
	}
	return store
}

func commitRow(t testing.TB, store authority.Store, on authority.Applied,
	row authority.Row) authority.Applied {
	t.Helper()
	applied, err := store.Commit(context.Background(),
		authority.CommitRequest{Expected: on.Revision, OperationID: row.OperationID,
			Events: row.Events, Projection: row.Projection, Receipts: row.Receipts})
	if err != nil || applied.Cursor != row.Cursor {
		t.Fatalf("commit of row %s: %+v, %v", row.Cursor, applied, err)
	}
	return applied
}

func (p *history) readBack(t testing.TB, store authority.Store, end authority.Applied) {
	t.Helper()
	var at authority.Cursor
	lineage, err := store.(authority.Auditor).Audit(context.Background(), nil, func(row authority.Row) error {
		at++
		p.checkRow(t, "audit", at, row.Transaction)
		return nil
	})
	if err != nil || int(at) != p.length || lineage.Logical != p.logical ||
		lineage.End.Revision != end.Revision || len(lineage.Findings) != 0 {
		t.Fatalf("audit: %s rows, logical digest %s, want %s, findings %v, %v", at, lineage.Logical,
			p.logical, lineage.Findings, err)
	}
	view := openView(t, store)
	defer func() {
		if err := view.Close(); err != nil {
			t.Errorf("close of a view: %v", err)
		}
	}()
	at = 0
	for more := true; more; {
		page, err := view.Scan(context.Background(), at, 64)
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range page.Transactions {
			at++
			p.checkRow(t, "scan", at, row)
		}
		if more = page.HasMore; more && len(page.Transactions) == 0 {
			t.Fatalf("an empty page after %s has more", at)
		}
	}
	if int(at) != p.length {
		t.Fatalf("the scan ended at %s", at)
	}
	for _, n := range []int{1, 2, p.length / 3, p.length - productionCommits, p.length} {
		got, err := view.Receipt(context.Background(), p.digests[n-1].operation)
		if err != nil || got.Cursor != authority.Cursor(n) ||
			authority.DigestOf(got.Receipts) != p.digests[n-1].receipts {
			t.Fatalf("receipt of row %d: cursor %s, %v", n, got.Cursor, err)
		}
	}
}
