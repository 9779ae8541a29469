package check

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// FindOrphanedWaiters returns the completed Todos whose resume condition names an archived row that a migration leaves
// behind, under a hold of its own.
func FindOrphanedWaiters(goal *markdown.Goal) (ids []string) {
	isLeftBehind := map[string]bool{}
	for _, f := range goal.Findings {
		switch f.Code {
		case markdown.CodeArchivedRole, markdown.CodeArchivedDecision, markdown.CodeTodoIDTwice:
			isLeftBehind[f.TodoID] = true
		}
	}
	for _, row := range goal.Listing.Rows {
		_, awaited, _ := strings.Cut(row.Fields.Text("resume_when"), ":")
		if row.Status == "done" && awaited != "" && isLeftBehind[awaited] {
			ids = append(ids, row.TodoID)
		}
	}
	return ids
}

// DropOrphanedConditions drops what LoopX derives from the resume conditions of the given Todos. It still evaluates
// the condition of a completed Todo, and finds the awaited row only in the Markdown files.
func (c *Comparison) DropOrphanedConditions(q Question, waiters []string) {
	asked, _ := strings.CutPrefix(q.Command[len(q.Command)-1], "--todo-id=")
	c.Differences = slices.DeleteFunc(c.Differences, func(d Difference) bool {
		todo := d.TodoID
		if strings.HasPrefix(d.Field, "relations.") {
			todo = asked
		}
		isDerived := strings.Contains(d.Field, ".resume_condition.") || strings.HasSuffix(d.Field, ".resume_ready")
		if !isDerived || !slices.Contains(waiters, todo) {
			return false
		}
		c.noteException(exceptOrphanedCondition)
		return true
	})
}
