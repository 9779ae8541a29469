// Package commitdiff shows how a commit differs between two stores, as a short unified diff. The diff has the text
// of Todos, so it is for the terminal only. It explains a difference, and never decides whether there is one.
package commitdiff

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// maxLines limits the hunks of a diff, so that the result of a comparison fits on one screen.
const maxLines = 20

// Values are indented and compared whole, which takes memory in proportion to their size times their depth. go-diff
// also panics at about a million distinct lines.
const (
	maxBytes = 1 << 20 // of all values of one store
	maxDepth = 32
)

// Diff is a difference between two stores at one commit.
type Diff struct {
	Left, Right string // the names of the stores
	Cursor      authority.Cursor
	OperationID string
	ChangedTodo string // the Todo that the commit changed; it is named if no Todo or lease differs
	Changes     []Change
	// LeftOperationID is set if the histories diverge: the left store has this operation, which changed LeftTodo,
	// where the right one has OperationID.
	LeftOperationID, LeftTodo string
}

// Change is a JSON value that differs.
type Change struct {
	Path        string
	TodoID      string // set if the value is a Todo or a lease
	Left, Right []byte // nil if the store lacks the value
}

// String returns a line that locates the difference, followed by the diff.
func (d Diff) String() string {
	if d.LeftOperationID != "" {
		return d.formatDivergence()
	}
	header := []string{d.location(), "--- " + d.Left, "+++ " + d.Right}
	return strings.Join(append(header, formatChanges(d.Changes, maxLines)...), "\n") + "\n"
}

// formatDivergence names both operations. If they changed different Todos, each gets half of the lines.
func (d Diff) formatDivergence() string {
	lines := []string{
		"commit " + d.Cursor.String() + ", where the histories diverge",
		"--- " + d.Left + ": operation " + escape(d.LeftOperationID) + nameTodo(d.LeftTodo),
		"+++ " + d.Right + ": operation " + escape(d.OperationID) + nameTodo(d.ChangedTodo),
	}
	var ofLeft, ofRight, others []Change
	for _, change := range d.Changes {
		switch change.TodoID {
		case d.LeftTodo:
			ofLeft = append(ofLeft, change)
		case d.ChangedTodo:
			ofRight = append(ofRight, change)
		default:
			others = append(others, change)
		}
	}
	limit := maxLines
	if len(ofLeft) > 0 && len(ofRight) > 0 {
		limit = maxLines / 2
		lines = append(lines, formatChanges(ofLeft, limit)...)
		ofLeft = nil
	}
	lines = append(lines, formatChanges(slices.Concat(ofLeft, ofRight, others), limit)...)
	return strings.Join(lines, "\n") + "\n"
}

// formatChanges returns the first lines of the changes' diffs, and a line that counts the rest.
func formatChanges(changes []Change, limit int) (lines []string) {
	room := maxBytes
	for _, change := range changes {
		size := max(len(change.Left), len(change.Right))
		switch {
		case size > room:
			lines = append(lines, fmt.Sprintf("(no diff of %s: the values exceed %d MiB)", change.Path, maxBytes>>20))
		case isTooDeep(change.Left) || isTooDeep(change.Right):
			lines = append(lines, fmt.Sprintf("(no diff of %s: it is nested more than %d levels deep)", change.Path, maxDepth))
		default:
			room -= size
			lines = append(lines, formatHunks(change)...)
		}
	}
	if total := len(lines); total > limit {
		lines = append(lines[:limit], fmt.Sprintf("(%d of %d lines left out; the limit is %d)", total-limit, total, limit))
	}
	return lines
}

func isTooDeep(value []byte) bool {
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.UseNumber()
	for depth := 0; depth <= maxDepth; {
		switch token, err := decoder.Token(); {
		case err != nil:
			return false
		case token == json.Delim('[') || token == json.Delim('{'):
			depth++
		case token == json.Delim(']') || token == json.Delim('}'):
			depth--
		}
	}
	return true
}

func (d Diff) location() string {
	text := "current state"
	if d.Cursor != 0 {
		text = "commit " + d.Cursor.String() + ", operation " + escape(d.OperationID)
	}
	return text + nameTodo(cmp.Or(firstTodo(d.Changes), d.ChangedTodo))
}

func nameTodo(id string) string {
	if id == "" {
		return ""
	}
	return ", Todo " + escape(id)
}

// escape keeps an id with a line break from adding a line to the diff.
func escape(id string) string {
	quoted := strconv.Quote(id)
	return quoted[1 : len(quoted)-1]
}

// EditedError is the error of a damaged store, with the edit that a comparison with an intact store has found.
type EditedError struct {
	Err   error
	Field string // the JSON path of the first edited value
	Diff  Diff
}

// Error returns the store's own message, which has no Todo text.
func (e *EditedError) Error() string { return e.Err.Error() }

// Unwrap returns the store's error.
func (e *EditedError) Unwrap() error { return e.Err }

// ArmError says which store of a comparison could not be opened. The store's own error gives only its kind.
type ArmError struct {
	Arm string
	Err error
}

// Error returns the store's own message.
func (e *ArmError) Error() string { return e.Err.Error() }

// Unwrap returns the store's error.
func (e *ArmError) Unwrap() error { return e.Err }
