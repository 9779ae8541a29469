package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// dropHoldIfHookConnects removes the hold that plain LoopX cannot open PostgreSQL, if the installed hook reaches the
// target. The hook is not tried where LoopX is not, as in a rehearsal, which must not connect to the hook's server.
func (pl planner) dropHoldIfHookConnects(ctx context.Context, holds []hold.Hold, target manifest.Binding) []hold.Hold {
	i := slices.IndexFunc(holds, func(h hold.Hold) bool { return h.Code == "needs_service_runtime" })
	if i < 0 || pl.f.LoopX == nil || pl.f.LoopX.SkipCheck || pl.f.findAgentsReach(ctx).State != plain.Installed {
		return holds
	}
	if !pl.isReachedByHook(ctx, target) {
		holds[i].Detail = "the installed hook cannot log in to this database, so agents would stop after the move"
		return holds
	}
	return slices.Delete(holds, i, i+1)
}

func (pl planner) isReachedByHook(ctx context.Context, target manifest.Binding) bool {
	g := pl.f.Goal()
	user := plain.CurrentUser()
	url := g.Live(target, side.AccessUntouched).Server
	hooks := user.Server(pgurl.Effective(url))
	if !user.CanLogIn(ctx, hooks) {
		return false
	}
	// A copy of the database has the same identity.
	isSame, err := reconcile.IsSameDatabase(ctx, g, target.Tenant, pgurl.WithSavedPassword(hooks, user.Home), url)
	return err == nil && isSame
}
