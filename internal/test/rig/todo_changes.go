package rig

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// DecodedHead is a head as encoding/json decodes it.
type DecodedHead map[string]any

// Records indexes the head's "todos" or "leases" by Todo id. Changing a record changes the head.
func (h DecodedHead) Records(list string) map[string]map[string]any {
	byID := map[string]map[string]any{}
	for _, item := range h[list].([]any) {
		record := item.(map[string]any)
		byID[record["todo_id"].(string)] = record
	}
	return byID
}

// ApplyChange makes the ith change of a cycle of eight, which covers what agents do to Todos and leases.
func (h DecodedHead) ApplyChange(name string, i int) {
	const leasedID = "todo_fce99541009e"
	todos := h.Records("todos")
	leased := todos[leasedID]
	other := todos["todo_cb537be46f07"]

	switch i % 8 {
	case 0:
		leased["claimed_by"] = fmt.Sprintf("agent-%d", i)
	case 1:
		title := fmt.Sprintf("Implement the parser, part %d – ✓ <!-- x -->", i)
		leased["title"] = title
		leased["text"] = "[P0] " + title
	case 2:
		maps.Copy(other, map[string]any{"status": "done", "done": true, "evidence": "50% | a=b, <c> --> Ü"})
	case 3:
		maps.Copy(other, map[string]any{"status": "done", "done": true, "archive_state": "archive"})
	case 4:
		maps.Copy(other, map[string]any{"status": "blocked", "done": false, "archive_state": "active"})
	case 5:
		id := fmt.Sprintf("todo_%s_%03d", name, i)
		todos[id] = map[string]any{
			"schema_version": "todo_item_v0",
			"todo_id":        id,
			"role":           "agent",
			"status":         "open",
			"done":           false,
			"text":           "Made in the store",
			"archive_state":  "active",
			"source_section": "Agent Todo",
			"task_class":     "advancement_task",
		}
	case 6:
		leased["note"] = fmt.Sprintf("note %d", i)
	case 7:
		lease := h.Records("leases")[leasedID]
		lease["version"] = lease["version"].(float64) + 2
		lease["lease_epoch"] = lease["lease_epoch"].(float64) + 1
		lease["owner"] = "bob"
		lease["idempotency_key"] = fmt.Sprintf("run-%d", i)
	}

	var sorted []any
	for _, id := range slices.Sorted(maps.Keys(todos)) {
		sorted = append(sorted, todos[id])
	}
	h["todos"] = sorted
	readModel := h["todo_read_model"].(map[string]any)
	readModel["todo_count"] = len(sorted)
	readModel["records_sha256"] = fixture.SHA256(fixture.Canonical(sorted))
}

// CommitTodoChanges commits the first n changes of ApplyChange, with the operation ids name-0, name-1 and so on.
func (r *MarkdownRig) CommitTodoChanges(store authority.History, name string, n int) {
	r.Helper()
	for i := range n {
		current, err := store.Load(r.Context())
		require.NoError(r.T, err)
		var head DecodedHead
		require.NoError(r.T, json.Unmarshal(current.Projection, &head))

		head.ApplyChange(name, i)
		id := fmt.Sprintf("%s-%d", name, i)
		_, err = store.Commit(r.Context(), authority.CommitRequest{
			Expected:    current.Revision,
			OperationID: id,
			Events:      fmt.Appendf(nil, `[{"schema_version":"case_event_v0","operation_id":"%s"}]`, id),
			Projection:  fixture.Canonical(map[string]any(head)),
			Receipts:    fmt.Appendf(nil, `[{"operation_id":"%s"}]`, id),
		})
		require.NoError(r.T, err)
	}
}

// AssertMarkdownMatches checks that the Markdown and lease files hold exactly the Todos and leases of a
// head. Only a Todo's position in the file may differ.
func (r *MarkdownRig) AssertMarkdownMatches(head authority.Canonical) {
	r.Helper()
	files, err := markdown.Load(r.Flow.Place, r.StatePath(), nil)
	require.NoError(r.T, err)
	projection, err := markdown.Inspect(files, r.Flow.Clock()).Projection()
	require.NoError(r.T, err)

	decodeWithoutPositions := func(text []byte) (decoded DecodedHead) {
		require.NoError(r.T, json.Unmarshal(text, &decoded))
		for _, todo := range decoded.Records("todos") {
			delete(todo, "index")
			delete(todo, "source_section")
		}
		return decoded
	}
	want := decodeWithoutPositions(head)
	got := decodeWithoutPositions(projection)

	assert.Equal(r.T, want["leases"], got["leases"], "the lease files differ from the head")
	assert.Equal(r.T, want.Records("todos"), got.Records("todos"), "the Todos in Markdown differ from the head")
}
