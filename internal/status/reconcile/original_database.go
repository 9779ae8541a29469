package reconcile

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// CheckOriginalIsGone refuses to replace a store's database by a copy at url while the original answers at the recorded
// URL. An original that cannot be reached, or that refuses both this process and the hook, shows nothing.
func CheckOriginalIsGone(ctx context.Context, g *storeops.Goal, store manifest.Binding, recorded, url string) error {
	if recorded == "" || url == "" || pgurl.Equivalent(pgurl.Effective(recorded), pgurl.Effective(url)) {
		return nil
	}
	original, err := identifyDatabase(ctx, g, store.Tenant, recorded)
	failsProtection := diagnosis.Of(err).Condition == diagnosis.TLS && loginAt(ctx, g, recorded).ProtectedBy != ""
	if diagnosis.Of(err).Condition.RefusesClient() { // the environment's password applies only to the new address
		hook := hook.CurrentUser()
		original = databaseOf(hook.Locate(ctx, recorded, store.Tenant))
		recorded = pgurl.WithSavedPassword(hook.Server(recorded), hook.Home)
	}
	if original.place == "" && failsProtection {
		return failure.Refuse(failure.KindRefused, "goal_is_here",
			"a server answers at the recorded address, but without the protection that this password needs").
			WithRemedy("stop the original if it still runs; otherwise give the password in LOOPX_MIGRATE_POSTGRES, and unset PGPASSWORD")
	}
	if original.place == "" || original.identity != store.Identity {
		return ctx.Err()
	}
	replacement, err := identifyDatabase(ctx, g, store.Tenant, url)
	if err != nil || replacement.isSameAs(original) || hasLostGoal(ctx, g, store.Tenant, recorded) {
		return err
	}
	return failure.Refuse(failure.KindRefused, "goal_is_here",
		"%s names a copy, and the original database still answers at the recorded address, perhaps with later commits",
		login.NameSource(url)).
		WithRemedy("correct or remove " + login.NameSetting(url) +
			". Only if the copy has all commits and is to replace the original, stop or rename the original")
}

// hasLostGoal reports whether the database at url is known to have no commits of the Goal. Row-level security hides
// rows without an error, so the role must see the Goal's owner there, and no policy may be missing or added.
func hasLostGoal(ctx context.Context, g *storeops.Goal, tenant, url string) bool {
	if url == "" {
		return false
	}
	ref := refAt(ctx, g, tenant, url)
	now, err := g.Stores.Glance(ctx, ref)
	if err != nil || now.Standby || now.End.Cursor > 0 || now.Lead == "" {
		return false
	}
	hidesNothing := false
	err = g.With(ctx, ref, func(store authority.History) error {
		server, able := store.(interface {
			driver.SchemaChecker
			driver.ForeignObjectLister
			driver.RoleLister
		})
		if !able {
			return nil
		}
		changes, errSchema := server.CheckSchema(ctx)
		added, _, errObjects := server.ForeignObjects(ctx)
		if err := errors.Join(errSchema, errObjects); err != nil || len(changes) > 0 || len(added) > 0 {
			return err
		}
		// The tables' owner sees the Goal's owner even if it is bound to other tenants, but then finds no writers.
		writers, _, err := server.CheckWriters(ctx, 0)
		hidesNothing = len(writers) > 0
		return err
	})
	return err == nil && hidesNothing
}

// IsDetachedCopy reports whether this runtime root is a detached copy of a store's owner, and the server names another
// owner. now is the server's state.
func IsDetachedCopy(g *storeops.Goal, store manifest.Binding, now authority.Glance) bool {
	root, _, _ := g.Folder.Root() // OwnsGoalIn is false after an error
	snap, _ := g.Folder.Load()    // the outcomes may still show the ownership
	hasOtherOwner := now.Lead != "" && now.Lead != root.ID
	return hasOtherOwner && records.WasDetached(g.Folder) && OwnsGoalIn(g, snap.Manifest, store)
}
