package legacy

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
)

// implicitFields are the fields of a record that no metadata key carries and that need none:
// they follow from place and text, or LoopX derives them when it reads.
var implicitFields = map[string]bool{
	"schema_version": true, "index": true, "source_section": true, "done": true, "text": true, "archive_state": true,
	"priority": true, "title": true, "resume_condition": true, "resume_ready": true,
	"completion_validation_required": true, "completion_validation_sha256": true,
	"completion_validation_revision": true, "completion_validation_revision_history": true,
}

// fieldsNotInMarkdown are the fields that Markdown has no place for: LoopX's own projection leaves
// them out, so a way back loses them unless the operator accepts it.
var fieldsNotInMarkdown = map[string]bool{"created_by": true, "completion_result": true, "handoff_note": true}

// renderTodoLines renders a record as its Todo line and its metadata line, without line ends.
// extra tokens, verbatim, follow behind. A field that cannot be written so that it
// reads back the same is a *RenderError.
func renderTodoLines(m canonical.Map, private Validation, extra []Token) ([]string, error) {
	id, body := m.Text("todo_id"), m.Text("text")
	if body == "" || body != compact(body) {
		return nil, &RenderError{Reason: "text_not_expressible", TodoID: id, Field: "text"}
	}
	metadata, err := renderMetadataLine(m, private, extra)
	if err != nil {
		return nil, err
	}
	return []string{"- [" + checkBoxMarker(m.Text("status")) + "] " + body, metadata}, nil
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
			continue // its value stands under continuation_policy, where both readings find it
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
	for name := range m {
		if f := fieldOf(Later, name); (f == nil || f.private) && !implicitFields[name] && !fieldsNotInMarkdown[name] && !head.Absent(m[name]) {
			return "", &RenderError{Reason: "field_not_expressible", TodoID: id, Field: name}
		}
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

// RenderError refuses to write a head into Markdown, before anything is written.
type RenderError struct {
	// Reason is text_not_expressible, field_not_expressible, validation_missing,
	// section_missing, section_repeated, revision_invalid, role_unknown,
	// parity_mismatch, prose_changed, todo_id_twice.
	Reason string
	TodoID string
	Field  string
}

// Error names Todo and field.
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

// indexByDigest indexes declarations. Of those with one digest the first counts.
func indexByDigest(all []Validation) map[string]Validation {
	known := map[string]Validation{}
	for _, v := range slices.Backward(all) {
		known[v.Digest()] = v
	}
	delete(known, "")
	return known
}

// findDeclaration finds the private declaration that a record's digest stands for.
func findDeclaration(m canonical.Map, known map[string]Validation) (Validation, error) {
	if string(m["completion_validation_required"]) != "true" {
		return Validation{}, nil
	}
	if v, found := known[m.Text("completion_validation_sha256")]; found {
		return v, nil
	}
	return Validation{}, &RenderError{Reason: "validation_missing", TodoID: m.Text("todo_id"), Field: "completion_validation_sha256"}
}

// Compatible is a head as legacy files can show it, for comparing an arm that has no
// journal. Todos keep the fields that Markdown carries: nulls, empty lists, place,
// schema, authorship, derived conditions, results and revision receipts are left out,
// priority and title are those of the text where the record has none. Leases and
// handoff mode stay whole, but for leases of archived Todos: files keep them outside of
// any head, as LoopX's import leaves them there. CompatibleName names this projection in a
// report.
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

// markdownFields are the fields of a record that Markdown carries.
func markdownFields(record canonical.Map) canonical.Map {
	m := make(canonical.Map, len(record))
	for key, value := range record {
		if !head.Absent(value) && !fieldsNotInMarkdown[key] && !positionalFields[key] {
			m[key] = value
		}
	}
	text := m.Text("text")
	if priority, title := Priority(Later, text); priority != "" {
		setDefault(m, "priority", priority)
		setDefault(m, "title", title)
	}
	if text != "" && m["task_class"] == nil { // heads that an earlier release of this tool made have no class
		setDefault(m, "task_class", assumedClass(m.Text("action_kind"), text))
	}
	return m
}

func setDefault(m canonical.Map, key, value string) {
	if m[key] == nil {
		m.SetText(key, value)
	}
}

// positionalFields are the fields that say where a record stands or what was derived of it.
var positionalFields = map[string]bool{"index": true, "source_section": true, "schema_version": true, "resume_condition": true, "resume_ready": true,
	"completion_validation_revision": true, "completion_validation_revision_history": true}
