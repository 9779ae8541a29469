package jsondiff

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Absent stands for a value that one side does not have.
const Absent = "absent"

// codeFields are the fields that contain ids and codes, never a user's text.
var codeFields = []string{"status", "state", "role", "task_class", "archive_state", "handoff_mode", "decision", "owner", "claimed_by",
	"agent_id", "todo_id", "goal_id", "operation_id", "schema_version", "reason_code", "conflict_kind", "store_identity",
	"cursor", "next_cursor", "current_cursor", "provider_revision", "current_provider_revision",
	"effective_action", "waiting_on"}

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

const maxReadable = 160

// Readable returns a value truncated to 160 bytes. It may contain private text, so it is only for the terminal.
func Readable(value []byte) string {
	switch {
	case value == nil:
		return Absent
	case len(value) <= maxReadable:
		return string(value)
	}
	return string(value[:runeStart(value, maxReadable)]) + "..."
}

// ReadablePair is Readable for two values that differ. It leaves out the middle of a long common beginning, so that
// the difference is in what remains.
func ReadablePair(left, right []byte) (leftText, rightText string) {
	const margin = 30
	common := 0
	for common < min(len(left), len(right)) && left[common] == right[common] {
		common++
	}
	if max(len(left), len(right)) <= maxReadable || common <= maxReadable-margin {
		return Readable(left), Readable(right)
	}
	shorten := func(value []byte) string {
		return string(value[:runeStart(value, margin)]) + "..." + Readable(value[runeStart(value, common-margin):])
	}
	return shorten(left), shorten(right)
}

// ReadableByName returns the texts of ReadablePair under the names of their sides.
func ReadableByName(leftName, rightName string, left, right []byte) map[string]string {
	leftText, rightText := ReadablePair(left, right)
	return map[string]string{leftName: leftText, rightName: rightText}
}

// runeStart returns the offset of the character that has the byte at the given offset.
func runeStart(text []byte, offset int) int {
	for offset > 0 && !utf8.RuneStart(text[offset]) {
		offset--
	}
	return offset
}

// Digest returns the form in which a parity report shows a value: its SHA-256, or Absent for nil.
func Digest(value []byte) string {
	if value == nil {
		return Absent
	}
	return authority.DigestOf(value).String()
}
