package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A Goal that leaves PostgreSQL by a migration or a hand-over leaves its rows there, fenced. A later migration into
// that server quarantines them, provided that this runtime root's records account for them.

// retiredRows is the record of such rows.
type retiredRows struct {
	leftBy string // the id of the migration or hand-over
	store  manifest.Binding
}

func (rows retiredRows) fenceID() string { return fenceid.Of(rows.leftBy) }

// areUnchanged reports whether the server has these rows, under their fence and with their last commit.
func (rows retiredRows) areUnchanged(server authority.Glance) bool {
	head := authority.Applied{Cursor: rows.store.Cursor, Revision: rows.store.Revision}
	return server.Identity == rows.store.Identity && server.Fence == rows.fenceID() && server.End == head
}

// listRetiredRows returns what this root's finished migrations and returned hand-overs have left in a tenant.
func (f *Flow) listRetiredRows(current *manifest.Manifest, tenant string) (all []retiredRows) {
	for _, m := range records.Manifests(f.Folder, current) {
		if m.Promotion != nil && m.Source.Tenant == tenant {
			all = append(all, retiredRows{m.MigrationID, m.Source})
		}
	}
	for _, handOver := range transferlog.History(f.Folder) {
		if handOver.State == transferlog.Returned && handOver.Store.Tenant == tenant {
			all = append(all, retiredRows{handOver.ID, handOver.Store})
		}
	}
	return all
}

// findRetiredRows returns the rows at a target's location that may be quarantined, or nil. current may be nil.
func (f *Flow) findRetiredRows(
	ctx context.Context,
	current *manifest.Manifest,
	target manifest.Binding,
) (*retiredRows, error) {
	if target.Tenant == "" {
		return nil, nil
	}
	recorded := f.listRetiredRows(current, target.Tenant)
	if len(recorded) == 0 {
		return nil, nil
	}
	server, err := f.Stores.Glance(ctx, f.Goal().Live(target, driver.AccessReadOnly))
	if err != nil || !records.IsOwner(f.Folder, server) {
		return nil, err
	}
	i := slices.IndexFunc(recorded, func(rows retiredRows) bool { return rows.areUnchanged(server) })
	if i < 0 {
		return nil, nil
	}
	return &recorded[i], nil
}

// planQuarantineOfRetiredRows adds that effect to the plan, if the target's location has such rows.
func (pl planner) planQuarantineOfRetiredRows(ctx context.Context, p *Plan, target manifest.Binding) error {
	rows, err := pl.f.findRetiredRows(ctx, pl.seen.Snapshot.Manifest, target)
	if rows == nil {
		return err
	}
	consequence := ""
	if rows.leftBy == lastPromotedMigrationID(pl.seen.Snapshot) {
		consequence = "; that ends the rollback of migration " + rows.leftBy + ", even if this one is aborted"
	}
	p.clearsTarget = true
	p.Effects = append(p.Effects, "quarantine the fenced rows that "+rows.leftBy+" left in PostgreSQL"+consequence)
	p.Notes = append(p.Notes, Note{"Old copy", "the Goal's earlier rows in PostgreSQL go to quarantine" + consequence})
	return nil
}

// quarantineRetiredRows clears the target's location of retired rows. Their fence and the Goal's owner stay.
func (r *run) quarantineRetiredRows(ctx context.Context) error {
	rows, err := r.f.findRetiredRows(ctx, nil, r.m.Target)
	if rows == nil {
		return err
	}
	if r.m.Previous == rows.leftBy { // saved first, so that an abort never offers a rollback to rows that are gone
		r.m.Previous = ""
		if err := r.saveManifest(); err != nil {
			return err
		}
	}
	ref, err := r.g.Endpoint(r.m, storeops.Target).Ref(storeops.DefaultLocation, driver.AccessWrite)
	if err != nil {
		return err
	}
	r.facts["abandoned_copy"] = rows.leftBy
	return r.g.With(ctx, ref, func(store authority.History) error {
		server, ok := store.(driver.ServerStore)
		if !ok {
			return failure.Refuse(failure.KindRefused, "store_cannot_stand", "the %s store has no candidates", ref.Kind)
		}
		_, err := server.SetAside(ctx, rows.fenceID()) // the server checks the owner and the fence again
		return err
	})
}
