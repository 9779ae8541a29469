package loopx

import (
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// ListedFields are the fields of a Todo that a listing must show as they are stored.
var ListedFields = []string{"role", "status", "done", "claimed_by"}

// Listed returns the Todos in a reply to todo list, by id.
func (r Reply) Listed() map[string]canonical.Map {
	listed := map[string]canonical.Map{}
	for _, todo := range r.Todos {
		if text, err := canonical.Append(nil, todo); err == nil {
			record := canonical.MapOf(text)
			listed[record.Text("todo_id")] = record
		}
	}
	return listed
}

// SameField compares a field of two records. LoopX omits null and empty lists.
func SameField(a, b canonical.Map, field string) bool {
	return string(a[field]) == string(b[field]) || head.Absent(a[field]) && head.Absent(b[field])
}

// recomputedFields are those that a listing derives from a Todo's position, its text or other Todos.
var recomputedFields = []string{"index", "source_section", "schema_version", "priority", "title",
	"resume_condition", "resume_ready", "handoff_note"}

var recordFields = head.LegacyContract().Fields

// FindMislistedFields returns the fields that a listing of a store does not show as they are stored. LoopX may add a
// default, sort the excluded agents, collapse the text's white space, and cut the text with an ellipsis.
func FindMislistedFields(stored, listed canonical.Map) (fields []string) {
	for _, field := range recordFields {
		switch {
		case SameField(stored, listed, field), slices.Contains(recomputedFields, field):
		case head.Absent(stored[field]) && !slices.Contains(ListedFields, field):
		case field == "text" && showsText(listed.Text(field), stored.Text(field)):
		case field == "excluded_agents" && slices.Equal(sortTexts(stored[field]), sortTexts(listed[field])):
		default:
			fields = append(fields, field)
		}
	}
	return fields
}

func showsText(listed, stored string) bool {
	isSpace := func(r rune) bool { return unicode.IsSpace(r) || ('\x1c' <= r && r <= '\x1f') } // as in Python
	whole := strings.Join(strings.FieldsFunc(stored, isSpace), " ")
	beginning, isCut := strings.CutSuffix(listed, "…")
	return listed == whole || (isCut && strings.HasPrefix(whole, beginning))
}

func sortTexts(list []byte) []string { return slices.Sorted(slices.Values(canonical.Texts(list))) }

// Difference names the first way in which a listing differs from a head, or returns "". The result contains no Todo text.
func (r Reply) Difference(kind authority.Kind, at authority.Head) string {
	h := head.Of(at.Projection)
	switch {
	case kind == authority.KindLegacy && r.Read.Cursor != "":
		return "it read a store instead of the Markdown files"
	case kind == authority.KindLegacy:
	case r.Read.Cursor == "":
		return "it read the Markdown files instead of the store"
	case r.Read.Cursor != at.Cursor.String() || r.Read.Revision != at.Revision:
		return "it read a revision that is not the store's at cursor " + at.Cursor.String()
	case r.Read.Model.Digest != authority.DigestOf(h.Members["todos"]).String():
		return "its digest of the Todos differs at cursor " + at.Cursor.String()
	}
	listed := r.Listed()
	for _, todo := range h.Todos {
		stored, shown := canonical.MapOf(todo.Text), listed[todo.TodoID]
		delete(listed, todo.TodoID)
		if stored.Text("archive_state") == "archive" {
			continue
		}
		if shown == nil {
			return "it does not list " + todo.TodoID
		}
		for _, field := range ListedFields {
			if !SameField(stored, shown, field) {
				return "it lists " + todo.TodoID + " with another " + field
			}
		}
	}
	if len(listed) > 0 {
		return "it lists " + slices.Sorted(maps.Keys(listed))[0] + ", which the Goal does not have"
	}
	return ""
}
