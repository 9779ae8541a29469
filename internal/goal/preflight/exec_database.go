package preflight

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/internal/stores/lastseen"
	"github.com/loopx-project/loopx-migrate/side"
)

// IdentifyDatabaseOfExec answers "which database" for an agent's commit under exec, whose URL may name a test copy.
func IdentifyDatabaseOfExec(ctx context.Context, g *side.Goal) lastseen.Database {
	hookURL := plain.CurrentUser().Server("")
	if hookURL != "" && pgurl.SameProject(pgurl.Effective(g.Server), hookURL) {
		return lastseen.OwnDatabase
	}
	found := reconcile.CheckDatabase(reconcile.WithBriefWaits(ctx), g, nil, hookURL)
	switch {
	case found.Finding == reconcile.CopiedDatabase:
		return lastseen.CopiedDatabase
	case found.Finding == reconcile.SameDatabase && ctx.Err() == nil:
		return lastseen.OwnDatabase
	}
	return lastseen.UnconfirmedDatabase
}
