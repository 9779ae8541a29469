package rehearsal

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// remoteSource is a source in PostgreSQL as it was copied.
type remoteSource struct {
	ref     driver.Ref
	lineage authority.Lineage
}

// copyRemoteSource copies a source in PostgreSQL into the disposable server. Only this function
// and the final check of the source connect to the source's server, and both only read.
func (r *run) copyRemoteSource(ctx context.Context) error {
	s := fence.ReadSelector(r.base.place).Selection
	if s == nil || s.Provider != authority.KindPostgreSQL {
		return nil
	}
	if r.Server == nil {
		return failure.Refuse(failure.KindRefused, "source_not_copied",
			"a Goal in PostgreSQL needs a disposable server for its copies").
			WithRemedy("install PostgreSQL's server programs, or give " + reason.Options(ctx).Server +
				" a disposable database")
	}
	source := storeops.Goal{Place: r.Place, Folder: manifest.Open(r.Place), Stores: r.Stores, Server: r.SourceServer}
	selected := manifest.Binding{
		Kind:     s.Provider,
		Identity: s.StoreIdentity,
		Tenant:   s.TenantID,
	}
	r.remote = &remoteSource{ref: source.Live(selected, driver.AccessReadOnly)}
	seen, err := r.Stores.Glance(ctx, r.remote.ref)
	if err != nil {
		return err
	}
	if !seen.Open || seen.End.Cursor == 0 {
		return failure.Refuse(failure.KindRefused, "source_not_copied",
			"the Goal is frozen in PostgreSQL, or is no longer there").
			WithRemedy("follow `status` until the Goal takes writes again")
	}
	if r.base, err = r.base.duplicate(ctx, filepath.Join(r.dir, "source")); err != nil {
		return err
	}
	r.remote.lineage, err = r.copyRows(ctx, r.remote.ref, &r.base)
	return err
}

// duplicateGoalCopy duplicates a copy of the Goal whose authority has the given kind, including its rows in
// PostgreSQL.
func (r *run) duplicateGoalCopy(ctx context.Context, from goalCopy, kind authority.Kind, dir string) (goalCopy, error) {
	to, err := from.duplicate(ctx, dir)
	if err == nil && kind == authority.KindPostgreSQL {
		_, err = r.copyRows(ctx, r.storeRef(from, kind, driver.AccessReadOnly), &to)
	}
	return to, err
}

// copyRows gives a copy of a Goal's files its own tenant in the disposable server, and fills that tenant
// with another store's history. The copy owns the Goal there, so it can migrate it.
func (r *run) copyRows(ctx context.Context, from driver.Ref, to *goalCopy) (lineage authority.Lineage, err error) {
	to.tenant = r.Server.Tenant + "-" + filepath.Base(to.dir)
	// The copied migration folder describes another tenant.
	if err := system.RemoveAll(to.place.Migration()); err != nil {
		return lineage, err
	}
	g := storeops.Goal{Place: to.place, Folder: manifest.Open(to.place), Stores: r.Stores, Watch: r.Watch}
	host, err := g.Folder.LoadHost()
	if err != nil {
		return lineage, err
	}
	host.RuntimeRoot = to.place.Root()
	host.Postgres = r.Server.URL
	if err := g.Folder.EnsureRootID(&host, r.now()); err != nil {
		return lineage, err
	}
	ref := r.storeRef(*to, authority.KindPostgreSQL, driver.AccessWrite)
	server, err := r.Stores.Glance(ctx, ref)
	if err != nil {
		return lineage, err
	}
	ref.Identity = server.Identity
	ref.CandidateID = r.ID
	if lineage, err = g.CopyInto(ctx, storeops.CopyRequest{From: from}, ref); err != nil {
		return lineage, err
	}
	if err := openCandidate(ctx, &g, ref, authority.Lead{Root: host.Place.ID, Name: host.Place.Name}); err != nil {
		return lineage, err
	}
	selection := fence.Selection{
		Provider:      ref.Kind,
		GoalID:        ref.Goal,
		StoreIdentity: ref.Identity,
		TenantID:      ref.Tenant,
	}
	return lineage, errors.Join(g.Folder.SaveHost(host), fence.Select(to.place, selection))
}

// openCandidate opens a candidate for writes and gives it an owner.
func openCandidate(ctx context.Context, g *storeops.Goal, ref driver.Ref, owner authority.Lead) error {
	candidate, err := g.Stores.Glance(ctx, ref)
	if err != nil {
		return err
	}
	err = g.With(ctx, ref, func(store authority.History) error {
		if standing, able := store.(driver.ServerStore); able {
			return standing.ReleaseCandidate(ctx, ref.CandidateID, candidate.End)
		}
		return errors.ErrUnsupported
	})
	if err != nil {
		return err
	}
	ref.Lead = owner
	return g.With(ctx, ref, func(store authority.History) error {
		if led, able := store.(driver.OwnedStore); able {
			return led.Claim(ctx, false)
		}
		return errors.ErrUnsupported
	})
}
