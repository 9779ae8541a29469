package commitdiff

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
)

// BetweenStates returns the changes between two states of a Goal: Todos first, then leases, then all else.
func BetweenStates(left, right []byte) []Change {
	l, r := canonical.MapOf(left), canonical.MapOf(right)
	todos := betweenRecords("todos", l["todos"], r["todos"])
	leases := betweenRecords("leases", l["leases"], r["leases"])
	isCovered := map[string]bool{
		"todos":           len(todos) > 0,
		"todo_read_model": len(todos) > 0, // a count and a digest of the Todos
		"leases":          len(leases) > 0,
	}
	changes := slices.Concat(todos, leases)
	for _, key := range jsondiff.DifferingKeys(l, r) {
		if !isCovered[key] {
			changes = append(changes, Change{Path: jsondiff.Segment(key), Left: l[key], Right: r[key]})
		}
	}
	return changes
}

// betweenRecords pairs records by Todo id. Those that one side lacks come first, because they shift the index of
// the others.
func betweenRecords(name string, left, right []byte) []Change {
	l, _ := jsondiff.IndexByTodoID(left)
	r, _ := jsondiff.IndexByTodoID(right)
	if l == nil || r == nil {
		return nil
	}
	var unpaired, paired []Change
	for _, id := range jsondiff.DifferingKeys(l, r) {
		change := Change{Path: name + "[" + jsondiff.Segment(id) + "]", TodoID: id, Left: l[id], Right: r[id]}
		if change.Left == nil || change.Right == nil {
			unpaired = append(unpaired, change)
		} else {
			paired = append(paired, change)
		}
	}
	return append(unpaired, paired...)
}

// Commit is a transaction with the changes that it made to the state before it.
type Commit struct {
	authority.Transaction
	Changes []Change // none for the first commit
}

// Read returns the commit at a cursor. It reports false if there is none, or if it cannot be read.
func Read(ctx context.Context, store authority.Reader, cursor authority.Cursor) (Commit, bool) {
	count := min(cursor, 2)
	page, err := store.Scan(ctx, cursor-count, int(count))
	rows := page.Transactions
	if err != nil || len(rows) != int(count) {
		return Commit{}, false
	}
	last := rows[len(rows)-1]
	return Commit{last, BetweenStates(rows[0].Projection, last.Projection)}, true
}

// TodoID returns the first Todo whose record or lease the commit changed, or "".
func (c Commit) TodoID() string { return firstTodo(c.Changes) }

func firstTodo(changes []Change) string {
	if len(changes) == 0 {
		return ""
	}
	return changes[0].TodoID
}
