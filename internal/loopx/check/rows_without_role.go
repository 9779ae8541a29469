package check

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// FindArchivedWithoutRole returns the archived Todos whose row names no role. LoopX does not find them by their id
// until a migration has inferred one.
func FindArchivedWithoutRole(goal *markdown.Goal) (ids []string) {
	for _, row := range goal.Listing.Rows {
		if row.Archived && row.Role == markdown.RoleUnknown {
			ids = append(ids, row.TodoID)
		}
	}
	return ids
}

// hidesRowWithoutRole reports whether only the store has found a Todo, and its row in Markdown explains that.
func (p Pair) hidesRowWithoutRole(want, got answer) bool {
	id, _ := got.valueAt("todo", "todo_id").(string)
	isArchivedOnlyInStore := want.valueAt("not_found") == true && got.valueAt("todo", "archive_state") == "archive"
	isAnswered := want.refusal == "" && got.refusal == ""
	return p.Across == FromMarkdown && isAnswered && isArchivedOnlyInStore && slices.Contains(p.WithoutRole, id)
}
