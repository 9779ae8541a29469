package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const foreignObject = "foreign_object"

const cascadeWarning = "a return, abort or rollback moves the Goal's rows to quarantine, and an ON DELETE CASCADE then deletes your own rows for good"

// serverHolds checks the PostgreSQL server that the Goal leaves or enters, if there is one. It returns an
// error if the Goal could not be fenced there. It returns holds for database objects, such as triggers, that
// belong to neither LoopX nor loopx-migrate and may disturb the move, and for a migration's target with altered tables.
func (pl planner) serverHolds(ctx context.Context, from, to manifest.Binding) (holds []hold.Hold, err error) {
	server := to
	if to.Tenant == "" {
		server = from
	}
	if server.Tenant == "" || to.Tenant == "" && pl.r.Command == request.CommandImport { // an import only reads its source
		return nil, nil
	}
	if err := pl.checkServerCanFence(ctx, server); err != nil {
		return nil, err
	}
	server.Identity = "" // open the server whatever its identity; the plan checks that separately
	g := pl.f.Goal()
	err = g.With(ctx, g.Live(server, driver.AccessReadOnly), func(store authority.History) error {
		lister, ok := store.(driver.ForeignObjectLister)
		if !ok {
			return nil
		}
		all, onDelete, err := lister.ForeignObjects(ctx)
		switch {
		case to.Tenant != "":
			holds = foreignObjectHolds(all,
				"it can refuse or change commits; the copy is still compared before it is published")
		case pl.r.Command == request.CommandRollback:
			holds = foreignObjectHolds(onDelete,
				"it can keep the Goal's rows from moving to quarantine, and the rollback is then undone")
		}
		for i, h := range holds {
			if slices.Contains(onDelete, h.Record) {
				holds[i].Detail += "; " + cascadeWarning
			}
		}
		if err != nil || to.Tenant == "" || pl.r.Command == request.CommandRollback {
			return err
		}
		altered, err := serverSchemaHolds(ctx, store)
		holds = append(holds, altered...)
		return err
	})
	return holds, err
}

func foreignObjectHolds(objects []string, consequence string) (holds []hold.Hold) {
	for _, name := range objects {
		holds = append(holds, hold.Hold{
			Code:       foreignObject,
			Record:     name,
			Acceptable: true,
			Detail:     "this is neither LoopX's nor this program's: " + consequence,
		})
	}
	return holds
}

func (pl planner) checkServerCanFence(ctx context.Context, server manifest.Binding) error {
	return preflight.CheckServerCanFence(ctx, pl.f.Goal(), pl.seen.Snapshot, server)
}

// checkServerOfSource refuses a rollback into a server that does not answer, or that is another database. An aborted
// migration to a second database leaves this host with that one's URL.
func (pl planner) checkServerOfSource(ctx context.Context, source manifest.Binding) error {
	if source.Tenant == "" {
		return nil
	}
	_, err := storeops.Query(ctx, pl.f.Stores, pl.f.Goal().Live(source, driver.AccessReadOnly), authority.History.Load)
	switch {
	case observe.IsOtherDatabase(err):
		refusal := *failure.AsRefusal(err)
		refusal.Sentence = "this database is not the one that the Goal was migrated from; run rollback with that one's URL in --postgres, or adopt if its identity was rotated"
		return &refusal
	case diagnosis.IsUnread(err):
		return err
	}
	return nil // missing or damaged rows have their own hold
}

// retiredDatabaseHolds returns a hold if a foreign trigger or constraint in the retired SQLite database would
// refuse the commits that a rollback appends.
func (pl planner) retiredDatabaseHolds(ctx context.Context, m *manifest.Manifest) (holds []hold.Hold) {
	g := pl.f.Goal()
	source := g.Endpoint(m, storeops.Source)
	retired, err := source.CurrentRef(driver.AccessReadOnly)
	if t := source.Traits(); err != nil || !t.CanPreCopy || t.HasNoFence {
		return nil
	}
	_ = g.With(ctx, retired, func(store authority.History) error { // Tripped reports a store that cannot be read
		if tester, ok := store.(driver.ObstacleFinder); ok {
			if obstacle, _ := tester.Obstacle(ctx); obstacle != "" {
				holds = []hold.Hold{{
					Code:   foreignObject,
					Record: g.Where(retired),
					Detail: "a trigger or constraint in the retired database refuses commits",
					Local:  obstacle,
				}}
			}
		}
		return nil
	})
	return holds
}
