package markdown

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// rowFields are the record fields that Markdown holds without a metadata key: in a row's check box, text and section,
// or as its validation command.
var rowFields = map[string]bool{
	"done": true, "text": true, "archive_state": true, "priority": true, "title": true,
	"completion_validation_required": true, "completion_validation_sha256": true,
}

// isHeld reports whether Markdown has a place for a field of a Todo. The list is final, since no LoopX after 1.4.2
// writes a Goal in Markdown.
func isHeld(name string) bool {
	f := fieldOf(Later, name)
	return rowFields[name] || f != nil && !f.private
}

// LosesField reports whether a Todo loses a field on its way to Markdown, which the operator must accept.
func LosesField(name string) bool { return !isHeld(name) && !positionalFields[name] }

// renderTodoLines renders a record as its Todo line and its metadata line, without line endings. The
// extra tokens are appended unchanged. A field that would not read back the same is a *RenderError.
func renderTodoLines(m canonical.Map, private Validation, extra []Token) ([]string, error) {
	id, body := m.Text("todo_id"), m.Text("text")
	if body == "" || body != collapseSpaces(body) {
		return nil, &RenderError{Reason: "text_not_expressible", TodoID: id, Field: "text"}
	}
	metadata, err := renderMetadataLine(m, private, extra)
	if err != nil {
		return nil, err
	}
	return []string{renderTodoLine(m), metadata}, nil
}

func renderTodoLine(m canonical.Map) string {
	return "- [" + checkBoxMarker(m.Text("status")) + "] " + m.Text("text")
}

func checkBoxMarker(status string) string {
	switch status {
	case "done":
		return "x"
	case "deferred":
		return "-"
	}
	return " "
}

func renderMetadataLine(m canonical.Map, private Validation, extra []Token) (string, error) {
	id := m.Text("todo_id")
	out := []string{"  <!-- loopx:todo"}
	for i := range fields {
		f := &fields[i]
		value, key := m[f.key], f.key
		if f.private {
			value = orNull(private.field(f.key))
		}
		if f.key == "continuation_policy" && head.Absent(value) && !head.Absent(m["removed_continuation_policy"]) {
			value = m["removed_continuation_policy"]
			f = fieldOf(Later, "removed_continuation_policy")
		} else if f.key == "removed_continuation_policy" {
			continue // written under continuation_policy, where both grammars find it
		}
		if head.Absent(value) || f.key == "role" && m.Text("archive_state") != "archive" {
			continue
		}
		token, ok := f.encodeToken(value)
		if !ok {
			return "", &RenderError{Reason: "field_not_expressible", TodoID: id, Field: f.key}
		}
		out = append(out, key+"="+quote(token))
	}
	for _, t := range extra {
		out = append(out, t.Key+"="+t.Raw)
	}
	return strings.Join(out, " ") + " -->", nil
}

func (v Validation) field(key string) string {
	switch key {
	case "validation_command":
		return v.Command
	case "validation_command_argv":
		return v.Argv
	case "validation_label":
		return v.Label
	}
	return v.TimeoutSeconds
}

// RenderError means that a head cannot be expressed in Markdown. Nothing has been written.
type RenderError struct {
	// Reason is text_not_expressible, field_not_expressible, validation_missing,
	// section_missing, section_repeated, revision_invalid, role_unknown,
	// parity_mismatch, prose_changed, todo_id_twice.
	Reason string
	TodoID string
	Field  string
}

// Error names the reason, the Todo and the field.
func (e *RenderError) Error() string {
	out := "cannot be written into Markdown: " + e.Reason
	if e.TodoID != "" {
		out += " " + e.TodoID
	}
	if e.Field != "" {
		out += " field " + e.Field
	}
	return out
}

// indexByDigest maps digests to validation commands. Of several with the same digest, the first is used.
func indexByDigest(all []Validation) map[string]Validation {
	known := map[string]Validation{}
	for _, v := range slices.Backward(all) {
		known[v.Digest()] = v
	}
	delete(known, "")
	return known
}

// findDeclaration returns the validation command whose digest the record has.
func findDeclaration(m canonical.Map, known map[string]Validation) (Validation, error) {
	if string(m["completion_validation_required"]) != "true" {
		return Validation{}, nil
	}
	if v, found := known[m.Text("completion_validation_sha256")]; found {
		return v, nil
	}
	return Validation{}, &RenderError{Reason: "validation_missing", TodoID: m.Text("todo_id"), Field: "completion_validation_sha256"}
}

// Compatible reduces a head to what Markdown files can hold, so that it can be compared with them.
// Reports call this projection CompatibleName.
//
// Todos lose nulls, empty lists, and each field that has neither a metadata key nor a place in the row.
// A missing priority or title is taken from the text. The handoff mode and the leases are kept
// whole, except the leases of archived Todos, which LoopX's import leaves in their files.
func Compatible(projection []byte) []byte {
	h := head.Of(projection)
	var todos, leases [][]byte
	archived := map[string]bool{}
	for _, todo := range h.Todos {
		m := canonical.MapOf(todo.Text)
		todos = append(todos, markdownFields(m).Spell())
		archived[todo.TodoID] = m.Text("archive_state") == "archive"
	}
	for _, lease := range h.Leases {
		if !archived[lease.TodoID] {
			leases = append(leases, lease.Text)
		}
	}
	m := h.Members.Pick("goal_id", "handoff_mode")
	m["leases"], m["todos"] = canonical.List(leases...), canonical.List(todos...)
	return m.Spell()
}

// CompatibleName is the name of the projection that Compatible makes.
const CompatibleName = "loopx_migrate_legacy_v1"

// markdownFields returns the fields of a record that Markdown can hold.
func markdownFields(record canonical.Map) canonical.Map {
	m := make(canonical.Map, len(record))
	for key, value := range record {
		if !head.Absent(value) && isHeld(key) {
			m[key] = value
		}
	}
	text := m.Text("text")
	if priority, title := Priority(Later, text); priority != "" {
		setDefault(m, "priority", priority)
		setDefault(m, "title", title)
	}
	if text != "" && m["task_class"] == nil { // an earlier release of this tool stored no class
		setDefault(m, "task_class", inferTaskClass(m.Text("action_kind"), text))
	}
	return m
}

func setDefault(m canonical.Map, key, value string) {
	if m[key] == nil {
		m.SetText(key, value)
	}
}

// positionalFields give a record's position or schema, or are derived from it. Comparisons with Markdown ignore them.
var positionalFields = map[string]bool{"index": true, "source_section": true, "schema_version": true, "resume_condition": true, "resume_ready": true,
	"completion_validation_revision": true, "completion_validation_revision_history": true}
