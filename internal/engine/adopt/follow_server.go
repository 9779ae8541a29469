package adopt

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// planFollowToServer plans to point a host that does not own the Goal at the server which has replaced old.
func (a *adoption) planFollowToServer(ctx context.Context, old driver.Ref) error {
	g := a.flow.Goal()
	warning, err := reconcile.CheckServerReplaced(ctx, g, old)
	if err != nil {
		return err
	}
	old.Server = a.serverRef.Server // the old database may only have a new address
	if _, err := reconcile.CheckServerReplaced(ctx, g, old); err != nil {
		return err
	}
	if err := cmp.Or(a.findGoalToJoin(ctx), a.loadLastSeenCommit()); err != nil {
		return err
	}
	if a.chosen, err = reconcile.Read(ctx, g, a.serverRef); err != nil {
		return err
	}
	a.action, a.resetSeen = actionFollow, true
	a.addPlanEffect("save the state file in the quarantine, and point this host's selector at the new server")
	if warning != "" {
		a.addHold(reason.ServerLost, old.Tenant, warning, "stop using that server")
	}
	return a.addHoldIfNewServerLacksWork(ctx)
}

// addHoldIfNewServerLacksWork compares the new server with the commits that this host saw in the old one, and with the
// Todos in its state file. Cursors alone would hide a loss once the new server has taken as many other commits.
func (a *adoption) addHoldIfNewServerLacksWork(ctx context.Context) error {
	seen := a.lastSeen
	lost := slices.DeleteFunc(slices.Clone(seen.Operations), func(id string) bool {
		return reconcile.IsEpochCommit(id) || slices.Contains(a.chosen.Operations, id)
	})
	a.noteLostOperationsAndEpochs(lost, seen.Epochs)
	missing := authority.Cursor(len(lost))
	if len(seen.Operations) == 0 {
		missing = seen.Cursor - min(seen.Cursor, a.chosen.End())
	}
	if missing > 0 {
		a.addHold(hold.CommitsMissing, seen.Cursor.String(), describeMissingCommits(missing, seen.Cursor), skipMissingEffect)
		return nil
	}
	now, err := storeops.Query(ctx, a.flow.Stores, a.serverRef, authority.History.Load)
	if err != nil {
		return err
	}
	state, _ := markdown.ReadState(a.flow.Registration.StateFile) // status reports a file that is missing or unreadable
	if todos := markdown.Unknown(state, now.Projection); len(todos) > 0 {
		detail := "the state file shows " + human.Count(len(todos), "Todo") + " that the new server lacks, such as " + todos[0]
		a.addHold(hold.CommitsMissing, seen.Cursor.String(), detail, skipMissingEffect)
	}
	return nil
}

// adviseFollowing returns the command with which a host that is not the owner follows to the configured server, which
// has turned out to be another database. It returns nil for the owner.
func (a *adoption) adviseFollowing() []states.NextStep {
	if _, shares := reconcile.ServerOfOtherOwner(a.flow.Goal(), a.snap.Manifest); !shares {
		return nil
	}
	to := request.Target{Kind: a.serverRef.Kind, Server: a.serverRef.Server, Tenant: a.serverRef.Tenant}
	follow := states.NextStep{Do: request.Request{Command: request.CommandAdopt, To: to}, Ends: to.Kind}
	if !a.serverState.Open || a.serverState.End.Cursor == 0 {
		follow.Need = "wait until the Goal's owner has migrated it to this server"
	}
	return []states.NextStep{follow}
}
