package markdown

import (
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// Declarations returns the validation commands that LoopX keeps in private files (schema
// loopx_todo_completion_validation_declaration_v0, or a blob of one). Pass them as known to Display and
// Return, which refuse a Todo whose validation digest matches no declaration. Files of other kinds are
// skipped.
func (f Files) Declarations() []Validation {
	var known []Validation
	for _, e := range f.Validations {
		value, err := canonical.Append(nil, e.Bytes)
		if err != nil || filepath.Ext(e.Name) != ".json" {
			continue
		}
		m := canonical.MapOf(value)
		if schema := m.Text("schema_version"); !strings.HasPrefix(schema, "loopx_todo_completion_validation_declaration_") && schema != "loopx_todo_validation_blob_v0" {
			continue
		}
		d := canonical.MapOf(m["declaration"])
		known = append(known, Validation{Command: d.Text("validation_command"), Argv: tokenText(d["validation_command_argv"]),
			Label: d.Text("validation_label"), TimeoutSeconds: tokenText(d["validation_timeout_seconds"])})
	}
	return known
}

// tokenText returns a JSON value as it is written in a metadata token: a string as it is, null as "", and
// anything else as JSON.
func tokenText(value []byte) string {
	switch {
	case head.Absent(value):
		return ""
	case canonical.Kind(value) == canonical.String:
		return canonical.Text(value)
	}
	return string(value)
}
