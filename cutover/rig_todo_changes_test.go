package cutover_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// decodedHead is a head as encoding/json reads it.
type decodedHead map[string]any

func (h decodedHead) records(list string) map[string]map[string]any {
	found := map[string]map[string]any{}
	for _, item := range h[list].([]any) {
		record := item.(map[string]any)
		found[record["todo_id"].(string)] = record
	}
	return found
}

func (h decodedHead) applyChange(name string, i int) {
	todos := h.records("todos")
	todo := todos["todo_fce99541009e"]
	switch i % 8 {
	case 0:
		todo["claimed_by"] = fmt.Sprintf("agent-%d", i)
	case 1:
		todo["text"] = fmt.Sprintf("[P0] Implement the parser, part %d – ✓ <!-- x -->", i)
		todo["title"] = fmt.Sprintf("Implement the parser, part %d – ✓ <!-- x -->", i)
	case 2:
		todo = todos["todo_cb537be46f07"]
		todo["status"], todo["done"], todo["evidence"] = "done", true, "50% | a=b, <c> --> Ü"
	case 3:
		todo = todos["todo_cb537be46f07"]
		todo["status"], todo["done"], todo["archive_state"] = "done", true, "archive"
	case 4:
		todo = todos["todo_cb537be46f07"]
		todo["status"], todo["done"], todo["archive_state"] = "blocked", false, "active"
	case 5:
		id := fmt.Sprintf("todo_%s_%03d", name, i)
		todos[id] = map[string]any{"schema_version": "todo_item_v0", "todo_id": id, "role": []string{"user", "agent"}[i%2], "status": "open", "done": false,
			"text": "Made in the store", "archive_state": "active", "source_section": "Agent Todo", "task_class": "advancement_task"}
	case 6:
		todo["note"] = fmt.Sprintf("note %d", i)
	case 7:
		lease := h.records("leases")["todo_fce99541009e"]
		lease["version"], lease["lease_epoch"] = lease["version"].(float64)+2, lease["lease_epoch"].(float64)+1
		lease["owner"], lease["idempotency_key"] = "bob", fmt.Sprintf("run-%d", i)
	}
	var list []any
	for _, id := range slices.Sorted(keys(todos)) {
		list = append(list, todos[id])
	}
	h["todos"] = list
	model := h["todo_read_model"].(map[string]any)
	model["todo_count"], model["records_sha256"] = len(list), fixture.SHA256(fixture.Canonical(list))
}

func keys(m map[string]map[string]any) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		for key := range m {
			if !yield(key) {
				return
			}
		}
	}
}

// commitTodoChanges commits n changes, one after the other, onto whatever store a commit function is
// of: claims, status, texts, new Todos, archiving, leases that go up in version and epoch.
func (r *markdownRig) commitTodoChanges(s side.History, name string, n int) {
	r.Helper()
	for i := range n {
		now, err := s.Load(context.Background())
		if err != nil {
			r.Fatal(err)
		}
		var h decodedHead
		if err := json.Unmarshal(now.Projection, &h); err != nil {
			r.Fatal(err)
		}
		h.applyChange(name, i)
		id := fmt.Sprintf("%s-%d", name, i)
		_, err = s.Commit(context.Background(), authority.CommitRequest{Expected: now.Revision, OperationID: id, Projection: fixture.Canonical(map[string]any(h)),
			Events: []byte(`[{"schema_version":"case_event_v0","operation_id":"` + id + `"}]`), Receipts: []byte(`[{"operation_id":"` + id + `"}]`)})
		if err != nil {
			r.Fatal(err)
		}
	}
}

// assertMarkdownMatches fails unless the files on disk say exactly what a head says, Todo by Todo in
// every field that Markdown has, and lease by lease in all.
func (r *markdownRig) assertMarkdownMatches(want authority.Canonical) {
	r.Helper()
	files, err := legacy.Load(r.flow.Place, r.statePath(), nil)
	if err != nil {
		r.Fatal(err)
	}
	projection, err := legacy.Inspect(files, r.flow.Clock()).Projection()
	if err != nil {
		r.Fatal(err)
	}
	var got, wanted decodedHead
	if err := errors.Join(json.Unmarshal(projection, &got), json.Unmarshal(want, &wanted)); err != nil {
		r.Fatal(err)
	}
	if g, w := fixture.Canonical(got["leases"]), fixture.Canonical(wanted["leases"]); !bytes.Equal(g, w) {
		r.Errorf("leases %s, want %s", g, w)
	}
	gotTodos, wantTodos := got.records("todos"), wanted.records("todos")
	if len(gotTodos) != len(wantTodos) {
		r.Errorf("%d Todos, want %d", len(gotTodos), len(wantTodos))
	}
	for id, todo := range wantTodos {
		for _, placed := range []string{"index", "source_section"} {
			delete(todo, placed)
			delete(gotTodos[id], placed)
		}
		if g, w := fixture.Canonical(gotTodos[id]), fixture.Canonical(todo); !bytes.Equal(g, w) {
			r.Errorf("Todo %s is\n%s, want\n%s", id, g, w)
		}
	}
}
