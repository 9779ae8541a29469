// Package servertarget decides whether the PostgreSQL target of a move is the store that the Goal is already in. The
// engine knows one server at a time, and would take another database for a damaged source.
package servertarget

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// ReasonOtherStore is the code of a move from one PostgreSQL store to another.
const ReasonOtherStore = "pair_not_supported"

// Check returns nil unless the Goal is in PostgreSQL, and the target is another store there or cannot be examined. An
// empty tenant means the Goal's own.
func Check(ctx context.Context, g side.Goal, url, tenant string) error {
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
	return hold.Refuse(hold.KindRefused, ReasonOtherStore, "the Goal is live %s, and can reach this one only through SQLite", where).
		WithRemedy("move the Goal to SQLite first, and then repeat this command")
}

// isDatabaseOfGoal reports whether g.Server names the database that the Goal's selector means.
func isDatabaseOfGoal(ctx context.Context, g *side.Goal, selected fence.Selection) (bool, error) {
	host, err := g.Folder.LoadHost()
	if err != nil {
		return false, err
	}
	if pgurl.SameDatabase(pgurl.Effective(g.Server), host.Postgres) {
		return true, nil
	}
	target := pgstore.Server{DSN: g.Server}
	identity, err := pgstore.InstalledIdentity(ctx, target)
	if diagnosis.Of(err).Condition == diagnosis.NoDatabase {
		return false, nil
	}
	if err != nil || identity != selected.StoreIdentity {
		return false, err
	}
	// A restored dump has the same store identity.
	if host.Postgres != "" {
		own, errOwn := pgstore.Locate(ctx, pgstore.Server{DSN: host.Postgres})
		other, errOther := pgstore.Locate(ctx, target)
		if errors.Join(errOwn, errOther) == nil {
			return own == other, nil
		}
	}
	return isOriginalDatabase(ctx, g, selected)
}

// isOriginalDatabase asks the database itself whether it was restored from a dump. The recorded address may be gone,
// as after a failover.
func isOriginalDatabase(ctx context.Context, g *side.Goal, selected fence.Selection) (bool, error) {
	m := &manifest.Manifest{Source: manifest.Binding{Kind: selected.Provider, Tenant: selected.TenantID}}
	err := side.AwaitServer(ctx, g.Store(m, side.Source))
	switch _, reason := authority.ReasonOf(err); reason {
	case pgstore.ReasonCopy:
		return false, nil
	case pgstore.ReasonLedElsewhere, pgstore.ReasonNotLed, pgstore.ReasonOutdated: // the server tests for a copy first
		return true, nil
	}
	return err == nil, err
}
