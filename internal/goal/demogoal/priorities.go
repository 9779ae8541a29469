package demogoal

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// LabelPriorities makes one commit that starts each Todo's text with its priority, as in "[P1] Test the brake". The
// long sample journal was written through LoopX's store without these labels, and no state file can show it that way.
func LabelPriorities(ctx context.Context, stores driver.Drivers, ref driver.Ref) error {
	const operation = "demo-labels"
	_, err := storeops.Query(ctx, stores, ref, func(store authority.History, ctx context.Context) (authority.Applied, error) {
		newest, err := store.Load(ctx)
		if err != nil {
			return authority.Applied{}, err
		}
		state := head.Of(newest.Projection)
		for _, record := range state.Todos {
			todo := canonical.MapOf(record.Text)
			if priority := todo.Text("priority"); priority != "" {
				todo.SetText("text", "["+priority+"] "+todo.Text("text"))
				state.Todos.Put(record.TodoID, todo.Spell())
			}
		}
		record := []byte(`[{"operation_id":"` + operation + `","schema_version":"loopx_migrate_demo_event_v1"}]`)
		return store.Commit(ctx, authority.CommitRequest{Expected: newest.Revision, OperationID: operation,
			Events: record, Receipts: record, Projection: state.Spell()})
	})
	return err
}
