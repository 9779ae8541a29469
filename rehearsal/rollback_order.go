package rehearsal

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/parity"
)

// loadHeadBeforeRollback returns the head of an arm that returns to Markdown files. It returns nil for any other arm,
// whose records are compared whole.
func (r *run) loadHeadBeforeRollback(ctx context.Context, a *arm) (authority.Canonical, error) {
	if r.kind != authority.KindLegacy {
		return nil, nil
	}
	now, err := storeops.Query(ctx, r.Stores, r.storeRef(a.goalCopy, a.kind, driver.AccessReadOnly), authority.History.Load)
	return now.Projection, err
}

// compareOrder compares the order of each role's unfinished Todos across an arm's rollback. Arms are not compared with
// each other: an update moves a new Todo to the end in a store, and not in Markdown.
func compareOrder(arm string, before, after authority.Canonical) (differences []parity.Difference) {
	for _, role := range []string{"user", "agent"} {
		was, is := listUnfinished(before, role), listUnfinished(after, role)
		for i := range min(len(was), len(is)) { // the comparison with the control finds a missing Todo
			if was[i] == is[i] {
				continue
			}
			values := map[string]string{arm + " before the rollback": was[i], arm: is[i]}
			differences = append(differences,
				parity.Difference{Code: "record_differs", Arm: arm, TodoID: was[i], Field: "order", Values: values})
			break
		}
	}
	return differences
}

// listUnfinished returns ids in the order in which LoopX hands out Todos of one priority. It shares no code with the
// rollback that it checks.
func listUnfinished(projection authority.Canonical, role string) (ids []string) {
	type place struct {
		index         int64
		changedAt, id string
	}
	var places []place
	for _, record := range head.Of(projection).Todos {
		todo := canonical.MapOf(record.Text)
		if todo.Text("role") != role || todo.Text("status") == "done" || todo.Text("archive_state") == "archive" {
			continue
		}
		at := place{math.MaxInt64, cmp.Or(todo.Text("completed_at"), todo.Text("updated_at")), record.TodoID}
		if index, isImported := canonical.Integer(todo["index"]); isImported {
			at = place{index: index, id: record.TodoID}
		}
		places = append(places, at)
	}
	slices.SortStableFunc(places, func(a, b place) int { // a head is sorted by id
		return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.changedAt, b.changedAt))
	})
	for _, at := range places {
		ids = append(ids, at.id)
	}
	return ids
}
