package preflight

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
)

// CheckServerHasShownCommits refuses a database that lacks commits which the state file shows. A detached copy is
// meant to run on an older dump.
func CheckServerHasShownCommits(ctx context.Context, g *storeops.Goal, stateFile string) error {
	if !reconcile.IsInServer(g, nil) || records.WasDetached(g.Folder) {
		return nil
	}
	state, _ := markdown.ReadState(stateFile) // an unreadable file is no sign of a loss
	lost, err := statefile.FindLostCommits(ctx, g, storeops.LocateInServer(g, nil), state)
	if err != nil || len(lost) == 0 {
		return err
	}
	return failure.Refuse(failure.KindRefused, hold.CommitsMissing, "for %s, %s", g.Place.GoalID(), lost[0].Detail).
		WithRemedy("stop the agents")
}
