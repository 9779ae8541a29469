package reconcile

import (
	"context"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// CheckIsAgentsDatabase refuses if the command reaches another database than the live one at the recorded address or
// the hook's. It accepts a replacement for a database that is gone. store is what the selector names.
func CheckIsAgentsDatabase(ctx context.Context, g *side.Goal, store manifest.Binding) error {
	host, err := g.Folder.LoadHost()
	if err != nil || store.Tenant == "" {
		return err
	}
	hookURL := ""
	if user := plain.CurrentUser(); user.Home != "" && user.Consented() {
		hookURL = user.Server(host.Postgres)
	}
	d := CheckDatabase(WithFullWaits(ctx), g, nil, hookURL)
	isLiveElsewhere := !d.used.hasStore() && d.found.hasStore() && d.found.now.End.Cursor > 0
	if d.Err != nil && (d.Finding == CopiedDatabase || d.Finding == AgentsElsewhere || isLiveElsewhere) {
		return hold.Unreachable(unreadable, d.Err.Cause, d.Err).WithRemedy(d.Err.Remedy)
	}
	return CheckOriginalIsGone(ctx, g, store, host.Postgres, g.Server)
}
