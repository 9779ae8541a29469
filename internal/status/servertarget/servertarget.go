// Package servertarget decides whether the PostgreSQL target of a move is the store that the Goal is already in, and
// records a new address of that store. The engine knows one server at a time, and would take another database for a
// damaged source.
package servertarget

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ReasonOtherStore is the code of a move from one PostgreSQL store to another.
const ReasonOtherStore = "pair_not_supported"

// Check returns nil unless the Goal is in PostgreSQL, and the target is another store there or cannot be examined. An
// empty tenant means the Goal's own.
func Check(ctx context.Context, g storeops.Goal, url, tenant string) error {
	selected := fence.ReadSelector(g.Place).Selection
	if url == "" || selected == nil || selected.Provider != authority.KindPostgreSQL || selected.TenantID == storename.ServiceTenant {
		return nil
	}
	g.Server = url
	isSame, err := isDatabaseOfGoal(ctx, &g, *selected)
	switch {
	case err != nil:
		return err
	case !isSame:
		return refuseDirectMove("in another PostgreSQL database")
	case tenant != "" && tenant != selected.TenantID:
		return refuseDirectMove("under the tenant " + selected.TenantID + " of this database")
	}
	return nil
}

func refuseDirectMove(where string) error {
	return failure.Refuse(failure.KindRefused, ReasonOtherStore, "the Goal is live %s, and can reach this one only through SQLite", where).
		WithRemedy("make sure that this database and tenant are the intended ones; " +
			"if they are, repeat this command once the Goal is in SQLite")
}

// isDatabaseOfGoal reports whether g.Server names the database that the Goal's selector means.
func isDatabaseOfGoal(ctx context.Context, g *storeops.Goal, selected fence.Selection) (bool, error) {
	host, err := g.Folder.LoadHost()
	if err != nil {
		return false, err
	}
	if host.Postgres != "" {
		if isSame, err := reconcile.IsSameDatabase(ctx, g, selected.TenantID, g.Server, host.Postgres); err == nil {
			return isSame, nil
		}
	}
	identity, err := pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: g.Server})
	if err != nil || identity != selected.StoreIdentity {
		return false, err
	}
	return isOriginalDatabase(ctx, g, selected.TenantID)
}

// isOriginalDatabase asks the database itself whether it was restored from a dump. The recorded address may be gone,
// as after a failover.
func isOriginalDatabase(ctx context.Context, g *storeops.Goal, tenant string) (bool, error) {
	m := &manifest.Manifest{Source: manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: tenant}}
	err := storeops.AwaitTransactions(ctx, g.Endpoint(m, storeops.Source))
	switch _, reason := authority.ReasonOf(err); reason {
	case pgstore.ReasonCopy:
		return false, nil
	case pgstore.ReasonLedElsewhere, pgstore.ReasonNotLed, pgstore.ReasonOutdated: // the server tests for a copy first
		return true, nil
	}
	return err == nil, err
}
