package reconcile

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A host that connects directly to another host's Goal has no store of its own. When the owner replaces the server, such
// a host follows by changing its selector, with adopt --to or join.

// ServerOfOtherOwner returns the server that this host has joined with adopt --to, at the URL that it recorded then.
// It returns false if the selector names no server, or if this runtime root owns the Goal. m may be nil.
func ServerOfOtherOwner(g *storeops.Goal, m *manifest.Manifest) (driver.Ref, bool) {
	host, err := g.Folder.LoadHost()
	if err != nil || host.Postgres == "" || m != nil {
		return driver.Ref{}, false
	}
	store := storeops.LocateInServer(g, nil)
	if store.Identity == "" || store.Tenant == storename.ServiceTenant || OwnsGoalIn(g, nil, store) {
		return driver.Ref{}, false
	}
	ref := g.Live(store, driver.AccessReadOnly)
	ref.Server = host.Postgres
	return ref, true
}

// CheckServerReplaced refuses to leave a server that still has the Goal open, or that is only starting, busy or a
// standby. If the server refuses the login or the certificate, it returns a warning instead.
func CheckServerReplaced(ctx context.Context, g *storeops.Goal, old driver.Ref) (warning string, err error) {
	now, err := g.Stores.Glance(ctx, old)
	switch cause := diagnosis.Of(err); {
	case cause.Condition.Gone():
		return "", ctx.Err()
	case cause.Condition.RefusesClient():
		return "the server that this host used before may be live, since it only refuses this host: " + cause.What, nil
	case err != nil:
		return "", err
	case now.Standby:
		return "", diagnosis.StandbyError(now)
	case !now.Open || now.End.Cursor == 0:
		return "", nil
	}
	if now.Identity != old.Identity {
		if rotated, err := HadIdentity(ctx, g, old, old.Identity); !rotated {
			return "", err
		}
	}
	return "", failure.Refuse(failure.KindRefused, "goal_is_here", "this host already uses the Goal in PostgreSQL, under tenant %s, and it is still open there", old.Tenant).
		WithRemedy("if its owner has given that server up, have adopt close it on the owning host")
}

// HadIdentity reports whether the database at ref had an identity before it was rotated.
func HadIdentity(ctx context.Context, g *storeops.Goal, ref driver.Ref, former authority.Identity) (had bool, err error) {
	ref.Identity = ""
	err = g.With(ctx, ref, func(store authority.History) (err error) {
		if owned, able := store.(driver.OwnedStore); able {
			had, err = owned.Had(ctx, former)
		}
		return err
	})
	return had, err
}

// IsRotated reports whether the database at ref, whose identity is present, is the one that this host knows under
// another identity, or a dump of it.
func IsRotated(ctx context.Context, g *storeops.Goal, ref driver.Ref, known, present authority.Identity) (bool, error) {
	if had, err := HadIdentity(ctx, g, ref, known); had || err != nil {
		return had, err
	}
	return PredatesRotation(ctx, g, ref, known, present)
}

// PredatesRotation reports whether the database at ref has or had an identity that this host has replaced by the known
// one. That is so after an earlier dump was restored, or a failover has lost the rotation.
func PredatesRotation(
	ctx context.Context, g *storeops.Goal, ref driver.Ref, known, present authority.Identity,
) (bool, error) {
	if records.WasDetached(g.Folder) { // the earlier identity of a test copy's database is production's
		return false, nil
	}
	for _, earlier := range records.EarlierIdentities(g.Folder, known) {
		if earlier == present {
			return true, nil
		}
		if had, err := HadIdentity(ctx, g, ref, earlier); had || err != nil {
			return had, err
		}
	}
	return false, nil
}
