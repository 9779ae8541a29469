package view

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/follow"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

// TodoFacts is Todo for machines: no text of the Todo, but the digest of its record.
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

// shareableTodoFields are the fields of a Todo that hold no text of somebody's.
var shareableTodoFields = []string{"todo_id", "role", "status", "priority", "archive_state"}

// Todo shows a Todo of a copy.
func Todo(t follow.Todo) []screen.Table {
	copied := screen.Pairs("COPY in "+t.Kind.Called()+", not an authority", "cursor", t.Cursor.String(), "head", t.Head.String())
	return []screen.Table{copied, fieldsTable("TODO", t.Record), fieldsTable("LEASE", t.Lease)}
}

// fieldsTable are the members of a record that say something.
func fieldsTable(title string, record authority.Canonical) screen.Table {
	table := screen.Table{Title: title}
	for name, value := range canonical.Members(record) {
		if text := canonical.Text(value); text != "" {
			table.Add(name, text)
		} else if s := string(value); s != "null" && s != `""` && s != "[]" {
			table.Add(name, s)
		}
	}
	return table
}
