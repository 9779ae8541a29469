package jsondiff

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// Absent stands for a value that one side does not have.
const Absent = "absent"

// codeFields are the fields that contain ids and codes, never a user's text.
var codeFields = []string{"status", "state", "role", "task_class", "archive_state", "handoff_mode", "decision", "owner", "claimed_by",
	"agent_id", "todo_id", "goal_id", "operation_id", "schema_version", "reason_code", "conflict_kind", "store_identity",
	"cursor", "next_cursor", "current_cursor", "provider_revision", "current_provider_revision"}

// Shareable describes the value at a path for a report that may be shared. Any string that a user may have written
// is replaced with its SHA-256.
func Shareable(path string, value []byte) string {
	if value == nil {
		return Absent
	}
	switch value[0] {
	case '[':
		return fmt.Sprintf("a list of %d", canonical.Count(value))
	case '{':
		return "an object"
	case '"':
		field := path[strings.LastIndexAny(path, ". ")+1:]
		if text := canonical.Text(value); slices.Contains(codeFields, field) && Segment(text) == text {
			return text
		}
		return authority.DigestOf(value).String()
	}
	return string(value)
}

// Readable returns a value truncated to 160 bytes. It may contain private text, so it is only for the terminal.
func Readable(value []byte) string {
	const longest = 160
	switch {
	case value == nil:
		return Absent
	case len(value) <= longest:
		return string(value)
	}
	end := longest
	for !utf8.RuneStart(value[end]) {
		end--
	}
	return string(value[:end]) + "..."
}
