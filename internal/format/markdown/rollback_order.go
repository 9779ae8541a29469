package markdown

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// inListingOrder sorts Todos as LoopX lists those of one priority in a store: by index, and those without one last,
// by the time of their last change. Native Todos go by the time of their creation instead. In Markdown the position of
// a row takes the place of all three.
func inListingOrder(todos []canonical.Map) []canonical.Map {
	type entry struct {
		todo          canonical.Map
		index         int64
		changedAt, id string
	}
	entries := make([]entry, len(todos))
	for i, todo := range todos {
		index, hasIndex := canonical.Integer(todo["index"])
		if todo.Text("schema_version") == head.ItemNative {
			index, hasIndex = creationRank(todo), true
		}
		entries[i] = entry{todo: todo, index: index, id: todo.Text("todo_id")}
		if !hasIndex {
			entries[i].index = math.MaxInt64
			entries[i].changedAt = cmp.Or(todo.Text("completed_at"), todo.Text("updated_at"))
		}
	}
	slices.SortFunc(entries, func(a, b entry) int {
		return cmp.Or(
			cmp.Compare(a.index, b.index),
			canonical.CompareKeys(a.changedAt, b.changedAt),
			canonical.CompareKeys(a.id, b.id),
		)
	})
	sorted := make([]canonical.Map, len(entries))
	for i, e := range entries {
		sorted[i] = e.todo
	}
	return sorted
}

// creationRank returns the time of a Todo's creation in microseconds, or the largest number if it has none. A time
// without a zone is in UTC.
func creationRank(todo canonical.Map) int64 {
	if created := strip(todo.Text("created_at")); created != "" {
		for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05"} {
			if at, err := time.Parse(layout, created); err == nil {
				return at.UnixMicro()
			}
		}
	}
	return math.MaxInt64
}

// findRowsOutOfOrder returns the ids of the unfinished Todos that must go to the end of their section to keep the
// store's order: the first one whose row is missing or too early, and all that follow it.
func (e *editor) findRowsOutOfOrder() map[string]bool {
	misplaced := map[string]bool{}
	lastLine := map[Role]int{}
	for _, m := range e.records {
		role := sectionRole(m)
		hasLostItsIndex := m.Text("schema_version") == head.ItemNative
		isInHashOrder := hasLostItsIndex && creationRank(m) == math.MaxInt64
		if role == RoleArchive || isFinished(m) || isInHashOrder {
			continue
		}
		id := m.Text("todo_id")
		if row := e.rows[id]; row != nil && !e.leavesItsPlace(row, m) && row.Line > lastLine[role] {
			lastLine[role] = row.Line
			continue
		}
		misplaced[id] = true
		lastLine[role] = math.MaxInt
	}
	return misplaced
}

// isFinished reports whether LoopX refuses to change a Todo. A deferred one also counts as done, but can be changed.
func isFinished(todo canonical.Map) bool { return todo.Text("status") == "done" }
