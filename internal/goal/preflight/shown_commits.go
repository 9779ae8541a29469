package preflight

import (
	"context"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/statefile"
	"github.com/loopx-project/loopx-migrate/internal/records/detachment"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// CheckServerHasShownCommits refuses a database that lacks commits which the state file shows. A detached copy is
// meant to run on an older dump.
func CheckServerHasShownCommits(ctx context.Context, g *side.Goal, stateFile string) error {
	if !reconcile.IsInServer(g, nil) || detachment.WasDetached(g.Folder) {
		return nil
	}
	state, _ := legacy.ReadState(stateFile) // an unreadable file is no sign of a loss
	lost, err := statefile.FindLostCommits(ctx, g, side.LocateInServer(g, nil), state)
	if err != nil || len(lost) == 0 {
		return err
	}
	return hold.Refuse(hold.KindRefused, hold.CommitsMissing, "for %s, %s", g.Place.GoalID(), lost[0].Detail).
		WithRemedy("stop the agents")
}
