package preflight

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
)

// IdentifyDatabaseOfExec answers "which database" for an agent's commit under exec, whose URL may name a test copy.
func IdentifyDatabaseOfExec(ctx context.Context, g *storeops.Goal) storeops.SeenDatabase {
	hookURL := hook.CurrentUser().Server("")
	if hookURL != "" && pgurl.SameProject(pgurl.Effective(g.Server), hookURL) {
		return storeops.OwnDatabase
	}
	found := reconcile.CheckDatabase(reconcile.WithBriefWaits(ctx), g, nil, hookURL)
	switch {
	case found.Finding == reconcile.CopiedDatabase:
		return storeops.CopiedDatabase
	case found.Finding == reconcile.SameDatabase && ctx.Err() == nil:
		return storeops.OwnDatabase
	}
	return storeops.UnconfirmedDatabase
}
