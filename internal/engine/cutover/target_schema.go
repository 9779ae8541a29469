package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A comparison shows that a target has the right rows, but not that it will take and keep the next one. These checks
// are for migrations only: nothing here may stand in the way of a rollback.

func findSchemaChanges(store authority.History, ctx context.Context) (authority.Findings, error) {
	checker, ok := store.(driver.SchemaChecker)
	if !ok {
		return nil, nil
	}
	return checker.CheckSchema(ctx)
}

// serverSchemaHolds returns the holds for changes to LoopX's tables in a server.
func serverSchemaHolds(ctx context.Context, store authority.History) (holds []hold.Hold, err error) {
	changes, err := findSchemaChanges(store, ctx)
	for _, change := range changes {
		if change.Code == "extra_object" {
			holds = append(holds, foreignObjectHolds([]string{change.Field}, "it can refuse commits")...)
		} else {
			holds = append(holds, hold.Hold{Code: "schema_differs", Record: change.Field, Detail: change.Detail})
		}
	}
	return holds, err
}

// checkSchemaOfLocalCopy refuses the SQLite copy of an open migration if somebody has altered it. The copy is this
// program's own, so the remedy is a new one. m may be nil.
func checkSchemaOfLocalCopy(ctx context.Context, g *storeops.Goal, m *manifest.Manifest) error {
	if m == nil || m.Copied == nil || startsMigration(request.CommandCutover, m.Phase) {
		return nil
	}
	target := g.Endpoint(m, storeops.Target)
	if t := target.Traits(); t.InServer || t.HasNoFence || m.Target.Elsewhere {
		return nil
	}
	ref, err := target.CurrentRef(driver.AccessReadOnly)
	if err != nil {
		return err
	}
	changes, err := storeops.ReadWithFallback(ctx, ref, func(ref driver.Ref) (authority.Findings, error) {
		return storeops.Query(ctx, g.Stores, ref, findSchemaChanges)
	})
	if diagnosis.IsUnread(err) {
		return err
	}
	if len(changes) == 0 {
		return nil // the verification reports a copy that is missing or damaged
	}
	return failure.Refuse(failure.KindConflict, "candidate_diverged",
		"%s %s in the copy, and can refuse LoopX's writes", changes[0].Field, changes[0].Detail)
}

// targetSchemaHolds checks the target of the open migration. It leaves out the holds that an earlier stage accepted.
func (pl planner) targetSchemaHolds(ctx context.Context) ([]hold.Hold, error) {
	m := pl.seen.Snapshot.Manifest
	if m.Target.Tenant == "" {
		return nil, checkSchemaOfLocalCopy(ctx, pl.f.Goal(), m)
	}
	holds, err := pl.serverHolds(ctx, m.Source, m.Target)
	return hold.Unaccepted(holds, m.Accepted, false), err
}

// recheckTargetSchema refuses a target that was altered since the plan was made: during a long copy, or while the
// command was interrupted.
func (d direction) recheckTargetSchema(ctx context.Context) error {
	if d.rollback {
		return nil
	}
	pl := planner{f: d.run.f, seen: observe.State{Snapshot: manifest.Snapshot{Manifest: d.run.m}}, r: d.run.request}
	holds, err := pl.targetSchemaHolds(ctx)
	if err != nil || len(holds) == 0 {
		return err
	}
	refusal := failure.Refuse(failure.KindRefused, holds[0].Code,
		"the target's schema has changed since the preview: %s", holds[0].Record)
	refusal.Holds = holds
	return refusal
}
