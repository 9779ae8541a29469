package render

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// TodoFacts is the JSON form of [Todo]. It contains the digest of the Todo's record in place of its
// text.
func TodoFacts(t follow.Todo) map[string]any {
	facts := map[string]any{"authority": false, "from": t.Kind, "cursor": t.Cursor.String(), "head_digest": t.Head,
		"record_digest": authority.DigestOf(t.Record)}
	for _, name := range shareableTodoFields {
		if value := canonical.Text(canonical.Member(t.Record, name)); value != "" {
			facts[name] = value
		}
	}
	return facts
}

// shareableTodoFields are the fields of a Todo that contain no free text, and so may appear in JSON
// output.
var shareableTodoFields = []string{"todo_id", "role", "status", "priority", "archive_state"}

// Todo shows a Todo and its lease as they were read from a candidate, not from the authority.
func Todo(t follow.Todo) []screen.Table {
	title := "Todo in " + t.Kind.Called() + ", which is a copy and not the authority"
	return []screen.Table{jsonFieldsTable(title, t.Record), jsonFieldsTable("Lease", t.Lease)}
}

// jsonFieldsTable shows the fields of a JSON record, except those that are null, an empty string or
// an empty list.
func jsonFieldsTable(title string, record authority.Canonical) screen.Table {
	table := screen.Table{Title: title}
	for name, value := range canonical.Members(record) {
		if text := canonical.Text(value); text != "" {
			table.Add(human.Label(name), text)
		} else if s := string(value); s != "null" && s != `""` && s != "[]" {
			table.Add(human.Label(name), s)
		}
	}
	return table
}
