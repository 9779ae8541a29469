// Package commitdiff shows how a commit differs between two stores, as a short unified diff. The diff has the text
// of Todos, so it is for the terminal only. It explains a difference, and never decides whether there is one.
package commitdiff

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// maxLines limits the hunks of a diff, so that the result of a comparison fits on one screen.
const maxLines = 20

// Diff is a difference between two stores at one commit.
type Diff struct {
	Left, Right string // the names of the stores
	Cursor      authority.Cursor
	OperationID string
	ChangedTodo string // the Todo that the commit changed; it is named if no Todo or lease differs
	Changes     []Change
}

// Change is a JSON value that differs.
type Change struct {
	Path        string
	TodoID      string // set if the value is a Todo or a lease
	Left, Right []byte // nil if the store lacks the value
}

// String returns a line that locates the difference, followed by the diff.
func (d Diff) String() string {
	var body []string
	for _, change := range d.Changes {
		body = append(body, formatHunks(change)...)
	}
	if total := len(body); total > maxLines {
		body = append(body[:maxLines], fmt.Sprintf("(%d of %d lines left out; the limit is %d)", total-maxLines, total, maxLines))
	}
	header := []string{d.location(), "--- " + d.Left, "+++ " + d.Right}
	return strings.Join(append(header, body...), "\n") + "\n"
}

func (d Diff) location() string {
	text := "current state"
	if d.Cursor != 0 {
		text = "commit " + d.Cursor.String() + ", operation " + escape(d.OperationID)
	}
	if todo := cmp.Or(firstTodo(d.Changes), d.ChangedTodo); todo != "" {
		text += ", Todo " + escape(todo)
	}
	return text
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
