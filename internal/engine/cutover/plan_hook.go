package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// dropHoldIfHookConnects removes the hold that plain LoopX cannot open PostgreSQL, if the installed hook reaches the
// target. The hook is not tried where LoopX is not, as in a rehearsal, which must not connect to the hook's server.
func (pl planner) dropHoldIfHookConnects(ctx context.Context, holds []hold.Hold, target manifest.Binding) []hold.Hold {
	i := slices.IndexFunc(holds, func(h hold.Hold) bool { return h.Code == "needs_service_runtime" })
	if i < 0 || pl.f.LoopX == nil || pl.f.LoopX.SkipCheck {
		return holds
	}
	if p, _ := pl.f.LoopX.Find(ctx); p.Path != "" && gateway.CheckLoopX(p.Path) != nil { // the hook would refuse it
		holds[i].Remedy = hook.UpgradeLoopX
		return holds
	}
	if health.FindAgentsReach(ctx, pl.f.env()).State != hook.Installed {
		return holds
	}
	remedy := pl.tryHookOnTarget(ctx, target)
	if remedy == "" {
		return slices.Delete(holds, i, i+1)
	}
	holds[i].Detail = "the installed hook cannot use this database, so agents would stop after the move"
	holds[i].Remedy = remedy
	return holds
}

// tryHookOnTarget returns what must be done before the hook reaches the target, or "".
func (pl planner) tryHookOnTarget(ctx context.Context, target manifest.Binding) (remedy string) {
	const correctURL = "give the hook a working URL of this database with `loopx-migrate hook --postgres URL --confirm`"
	g := pl.f.Goal()
	user := hook.CurrentUser()
	url := g.Live(target, driver.AccessReadOnly).Server
	recorded := pgurl.Effective(url)
	switch login := user.FindLoginFault(ctx, recorded); {
	case login.PasswordRefused:
		remedy = user.AdviseAgentsURL(writable.HasRuntimeRole(ctx, g, target))
		return cmp.Or(remedy, "put the hook's password into ~/.pgpass")
	case login.Fault != "":
		return correctURL
	}
	g.Server = pgurl.WithSavedPassword(user.Server(recorded), user.Home)
	if isSame, _ := reconcile.IsSameDatabase(ctx, g, target.Tenant, g.Server, url); !isSame { // it may be a copy
		return correctURL
	}
	switch report, err := writable.Server(ctx, g, target); {
	case report.Obstacle != nil:
		return "let the hook's role write to this tenant, since " + report.Obstacle.Cause
	case err != nil && !errors.Is(err, authority.ErrMissing): // a trial commit needs the Goal
		return correctURL
	}
	return ""
}
