package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// saveURLOfRollback corrects the URL that this host remembers for its agents, if a rollback leads into a server that
// is not at that URL.
func (r *run) saveURLOfRollback(ctx context.Context) error {
	if r.request.Command != request.CommandRollback || r.m.Source.Tenant == "" || r.f.Server == "" {
		return nil
	}
	host, err := r.f.Folder.LoadHost()
	if err != nil {
		return err
	}
	url := r.chooseAgentsURL(ctx, host.Postgres, pgurl.Effective(r.f.Server))
	if url == host.Postgres {
		return nil
	}
	host.Postgres = url
	return r.f.Folder.SaveHost(host)
}

// chooseAgentsURL keeps the saved role, since the given one may be a superuser. The exception is a role that was saved
// for another database, and cannot read this one.
func (r *run) chooseAgentsURL(ctx context.Context, saved, given string) string {
	if pgurl.Equivalent(saved, given) {
		return saved
	}
	reaches, err := r.isSourceAt(ctx, saved)
	wasPasswordWithheld := login.Restrict(login.WithURLs(ctx, given), saved).URL != saved
	isSameName := pgurl.Resolve(saved).Database == pgurl.Resolve(given).Database
	mayReach := wasPasswordWithheld && isSameName && diagnosis.Of(err).Condition.RefusesClient()
	if reaches || (mayReach && !r.hasTriedAnotherDatabase()) {
		return saved
	}
	moved := pgurl.WithRoleOf(given, saved)
	reaches, errMoved := r.isSourceAt(ctx, moved)
	if reaches {
		return moved
	}
	switch {
	case r.hasTriedAnotherDatabase():
		return given
	case diagnosis.Of(err).Condition.RefusesClient(): // this process need not have the agents' password
		return saved
	case errMoved == nil || diagnosis.Of(errMoved).Condition.Gone(): // behind a pooler, the role selects the project
		return given
	}
	return moved
}

func (r *run) isSourceAt(ctx context.Context, url string) (bool, error) {
	now, err := reconcile.GlanceAt(ctx, r.g, r.m.Source.Tenant, url)
	return err == nil && now.Identity == r.m.Source.Identity && !now.Standby, err
}

// hasTriedAnotherDatabase reports whether an aborted migration has replaced the source's saved URL with its target's.
func (r *run) hasTriedAnotherDatabase() bool {
	return slices.ContainsFunc(records.Manifests(r.f.Folder, nil), func(m *manifest.Manifest) bool {
		return m.Previous == r.m.MigrationID && m.UsesServer() && m.Target.Identity != r.m.Source.Identity
	})
}
