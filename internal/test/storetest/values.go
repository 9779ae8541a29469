package storetest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// testOperationIDs tries every id in the fixture canonical/ids.jsonl, and checks that the store accepts and
// refuses the same ones as LoopX, apart from its declared Differences.
func testOperationIDs(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	type identifier struct {
		Value fixture.Text `json:"value"`
		Valid bool         `json:"valid_id"`
	}
	for _, id := range fixture.Lines[identifier](t, "canonical", "ids.jsonl") {
		r := row{operation: string(id.Value), events: `[]`, receipts: `[{"n":1}]`, projection: fmt.Sprintf(`{"n":%d}`, len(m.rows))}
		if id.Valid && !h.Differences.refusesID(r.operation) {
			m.commit(t, store, r)
			continue
		}
		before := m.currentHead()
		_, err := store.Commit(context.Background(), m.request(r))
		if class, _ := authority.ReasonOf(err); class != authority.ClassFailed {
			t.Fatalf("commit under id %q: %v, want it refused", r.operation, err)
		}
		if before.Cursor > 0 {
			m.checkLoad(t, store)
		}
		if !id.Valid {
			_, err := store.Receipt(context.Background(), r.operation)
			requireError(t, fmt.Sprintf("receipt of %q", r.operation), err, authority.ClassFailed, h.Differences.invalidReceiptID())
		}
	}
	m.checkReads(t, store)
	view := openView(t, store)
	m.checkOperations(t, view)
	m.checkReads(t, view)
	if err := view.Close(); err != nil {
		t.Fatalf("close of a view: %v", err)
	}
}

func (d Differences) refusesID(id string) bool {
	lone := strings.Contains(id, "\xed\xa0") || strings.Contains(id, "\xed\xb0")
	return lone && (d.RefusesLoneSurrogateIDs || d.RefusesNULAndSurrogates) || d.RefusesNULAndSurrogates && strings.Contains(id, "\x00")
}

func (d Differences) refusesDocument(canonical string) bool {
	return d.RefusesNULAndSurrogates && (strings.Contains(canonical, `\u0000`) || strings.Contains(canonical, `\ud`))
}

// testCanonicalExamples commits LoopX's canonical examples (integer-like keys, unusual numbers, duplicate keys,
// lone surrogates, deep nesting) as events, projections and receipts. It commits fifty at a time, so that the
// delta formats must replace some of them.
func testCanonicalExamples(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	type document struct{ Input, Canonical string }
	var inputs, wants []string
	for _, d := range fixture.Lines[document](t, "canonical", "documents.jsonl") {
		if d.Canonical == "" || h.Differences.refusesDocument(d.Canonical) {
			continue
		}
		inputs, wants = append(inputs, d.Input), append(wants, d.Canonical)
		if len(inputs) == 50 {
			m.commitDocuments(t, store, inputs, wants)
			inputs, wants = nil, nil
		}
	}
	m.commitDocuments(t, store, inputs, wants)
	m.checkReads(t, store)
	m.checkAudit(t, store, nil)
}

func (m *model) commitDocuments(t testing.TB, store authority.Store, inputs, wants []string) {
	t.Helper()
	list := func(documents []string) string { return `[{"list":[` + strings.Join(documents, ",") + `]}]` }
	object := func(documents []string) string {
		var b strings.Builder
		for i, d := range documents {
			fmt.Fprintf(&b, `,"k%02d":%s`, i, d)
		}
		return "{" + b.String()[1:] + "}"
	}
	want := row{operation: fmt.Sprintf("documents-%d", len(m.rows)), events: list(wants), projection: object(wants), receipts: list(wants)}
	request := m.request(want)
	request.Events, request.Projection, request.Receipts = []byte(list(inputs)), []byte(object(inputs)), []byte(list(inputs))
	m.commitRequest(t, store, request, want)
}

// testNestingLimit tests depths 100 levels below and above the limit, because a store may add levels of its own
// around a value.
func testNestingLimit(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	m.commit(t, store, nestedRow(canonical.MaxDepth-100))
	m.checkReads(t, store)
	m.checkAudit(t, store, nil)
	for _, levels := range []int{canonical.MaxDepth + 100, 100_000} {
		request := m.request(nestedRow(levels))
		for verb, err := range map[string]error{"check": store.CheckCommit(context.Background(), request), "commit": commitError(store, request)} {
			class, reason := authority.ReasonOf(err)
			if class != authority.ClassFailed || reason != authority.ReasonDepth && reason != authority.ReasonInvalidCommit {
				t.Fatalf("%s of %d levels: %v, want failed with %s or %s", verb, levels, err, authority.ReasonDepth, authority.ReasonInvalidCommit)
			}
		}
		m.checkReads(t, store)
	}
}

func nestedRow(levels int) row {
	r := sampleRow(fmt.Sprintf("op-nested-%d", levels))
	r.projection = `{"deep":` + strings.Repeat("[", levels) + strings.Repeat("]", levels) + `}`
	return r
}

func commitError(store authority.Store, request authority.CommitRequest) error {
	_, err := store.Commit(context.Background(), request)
	return err
}

// testCapacity checks the declared size limit to the byte. If there is none, it commits 17 MiB.
func testCapacity(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	limit := h.Differences.CapacityBytes
	if limit == 0 {
		m.commit(t, store, rowOfSize(17<<20))
		m.checkLoad(t, store)
		return
	}
	request := m.request(rowOfSize(limit + 1))
	requireError(t, "check one byte over capacity", store.CheckCommit(context.Background(), request), authority.ClassFailed, authority.ReasonCapacity)
	requireError(t, "one byte over capacity", commitError(store, request), authority.ClassFailed, authority.ReasonCapacity)
	m.checkLoad(t, store)
	m.commit(t, store, rowOfSize(limit))
	m.checkLoad(t, store)
}

// rowOfSize returns a first commit whose canonical request is exactly n bytes long.
func rowOfSize(n int) row {
	r := sampleRow("op-large")
	frame := fixture.Canonical(map[string]any{"events": json.RawMessage(r.events), "expected_provider_revision": nil,
		"next_projection": map[string]string{"text": ""}, "operation_id": r.operation, "receipts": json.RawMessage(r.receipts)})
	r.projection = `{"text":"` + string(bytes.Repeat([]byte{'x'}, n-len(frame))) + `"}`
	return r
}
