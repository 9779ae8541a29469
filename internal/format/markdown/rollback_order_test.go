package markdown

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The orders are those of todo list in LoopX 2.1.1.
func TestTodosWithoutAnIndexAreListedByIDOnlyIfTheyAreNative(t *testing.T) {
	for schema, first := range map[string]string{"todo_domain_record_v0": "todo_a", "todo_item_v0": "todo_b"} {
		todo := func(id, day string) string {
			return `{"schema_version":"` + schema + `","todo_id":"` + id + `","updated_at":"2026-01-` + day + `"}`
		}
		todos := todosOf([]byte(`{"todos":[` + todo("todo_a", "02") + "," + todo("todo_b", "01") + `]}`))

		assert.Equal(t, first, inListingOrder(todos)[0].Text("todo_id"), schema)
	}
}
