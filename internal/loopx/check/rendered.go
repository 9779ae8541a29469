package check

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// The exceptions that apply only to FromRendered.
const (
	exceptRowIndex       = "a rendered Todo's index: it is the row's position, and a store keeps an old one or none"
	exceptStoreOnly      = "fields that LoopX reads only from a store, such as created_by"
	exceptNull           = "fields that are null or an empty list in a store: a row omits them"
	exceptUnhealthyStore = "health and turns: LoopX checks the health of archived Todos only in a store"
)

// needsStore reports whether a member of a listed Todo is a stored field that LoopX does not get from a row.
// LoopX 1.2 and 1.3 do not read last_actor_agent_id from one.
func needsStore(name string) bool {
	return name == "last_actor_agent_id" || slices.Contains(recordFields, name) && markdown.LosesField(name)
}

// reasonRenderedFieldMayDiffer is the reason why a field may differ between a rendered Todo and the stored one, or "".
// The order of a list is compared even though the indexes are not.
func (c *comparer) reasonRenderedFieldMayDiffer(name string, rendered, stored map[string]any) string {
	_, isRendered := rendered[name]
	switch {
	case c.across != FromRendered || todoID(rendered) == "":
		return ""
	case isRendered && reflect.DeepEqual(rendered[name], stored[name]):
		return ""
	case name == "index":
		return exceptRowIndex
	case !isRendered && head.Absent(encode(stored[name])):
		return exceptNull
	case !isRendered && needsStore(name):
		return exceptStoreOnly
	case name == "completion_validation_revision", name == "completion_validation_revision_history":
		return exceptStoreOnly // every row has the first revision
	}
	return ""
}

// excuseUnhealthyArchives drops the differences of each store that fails LoopX's health check only for archived Todos.
// In Markdown that check does not cover them, and no move causes the fault. Counts are still compared.
func excuseUnhealthyArchives(
	ctx context.Context,
	reader Reader,
	copies []Driver,
	pairs []Pair,
	answers []answer,
	found []Comparison,
) {
	for i, p := range pairs {
		if p.Across != FromRendered || !isUnhealthyOnlyIn(answers[p.Got], answers[p.Want], reader) {
			continue
		}
		stored := copies[p.Got]
		fault, isNamed := errors.AsType[noTurnError](findHealthFault(ctx, stored.Session.Run, stored.Goal))
		if !isNamed {
			continue
		}
		complaints := slices.DeleteFunc(append([]string{fault.cause}, fault.further...), func(complaint string) bool {
			return slices.Contains(p.Archived, findTodoID(complaint))
		})
		if len(complaints) > 0 {
			found[i].addComplaint(stored.withoutPaths(complaints[0]))
			continue
		}
		found[i].keepOnlyCounts()
		found[i].noteException(exceptUnhealthyStore)
	}
}

// addComplaint shows on the terminal why the second answer is not ok.
func (c *Comparison) addComplaint(complaint string) {
	for i, d := range c.Differences {
		if d.Field == "ok" {
			c.Differences[i].GotText += " (" + complaint + ")"
		}
	}
}

func (c *Comparison) keepOnlyCounts() {
	c.Differences = slices.DeleteFunc(c.Differences, func(d Difference) bool { return !d.isCount() })
	c.ExcusedChanges = nil
}

// ListArchivedTodos returns the ids of a head's archived Todos.
func ListArchivedTodos(projection authority.Canonical) (ids []string) {
	for _, todo := range head.Of(projection).Todos {
		if canonical.MapOf(todo.Text).Text("archive_state") == "archive" {
			ids = append(ids, todo.TodoID)
		}
	}
	return ids
}
