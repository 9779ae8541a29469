package beside

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lostserver"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// An ordinary rollback must read its target, which is impossible if the target's server is lost. Such
// a rollback therefore runs as an adoption. The Goal continues with the best copy in the runtime
// root, whatever step the migration had reached, and the server is never used again.

// planForLostServer plans to give up a lost server. If instead a server that was given up has come
// back, it plans to fence and quarantine the Goal there. It returns false if neither applies.
func (a *adoption) planForLostServer(ctx context.Context) (planned bool, err error) {
	if a.req.To.Tenant != "" || a.req.Detach || a.req.TakeLead {
		return false, nil
	}
	if a.lost, err = reconcile.FindLostServer(ctx, a.flow.Goal(), a.snap.Manifest, a.req.Accept); err != nil {
		return true, err
	} else if a.lost != nil {
		return true, a.planGivingUpLostServer(ctx)
	}
	if a.req.Command == cutover.CommandRollback {
		return true, hold.Refuse(hold.KindConflict, "plan_changed", "PostgreSQL answers again, so it is not given up")
	}
	givenUp, err := reconcile.AskGivenUpServers(ctx, a.flow.Goal(), a.snap.Manifest)
	if i := slices.IndexFunc(givenUp, func(s reconcile.GivenUpServer) bool { return s.Owned }); err == nil && i >= 0 {
		a.planClosingReturnedServer(givenUp[i])
		return true, nil
	}
	return err != nil, err
}

// planGivingUpLostServer plans to continue with the best local copy. It replaces the holds for
// missing commits and outdated records with a single hold for the lost server.
func (a *adoption) planGivingUpLostServer(ctx context.Context) error {
	if err := a.loadLastSeenCommit(); err != nil {
		return err
	}
	a.serverRef = side.Ref{}
	a.noteLostOperationsAndEpochs(nil, a.lastSeen.Epochs)
	if err := a.planWhichCopyContinues(ctx); err != nil {
		if refusal := hold.AsRefusal(err); refusal.Reason == "store_missing" {
			refusal.Sentence = a.lost.Cause + ", and this runtime root has no other copy of the Goal"
		}
		return err
	}
	kind, end := a.chosen.Ref.Kind, a.lastCursorOfChosenCopy()
	a.plan.Target = cutover.PlanSide{Kind: authority.KindPostgreSQL, Identity: a.lost.Identity, Tenant: a.lost.Tenant}
	a.plan.Source = cutover.PlanSide{Kind: kind, Identity: a.chosen.Ref.Identity, Cursor: end, Place: a.plan.Source.Place}
	a.plan.Holds = append(slices.DeleteFunc(a.plan.Holds, func(h hold.Hold) bool { return h.Code == hold.CommitsMissing || h.Code == hold.Outdated }), a.lost.Hold(end))
	a.closesManifest = true
	a.plan.Effects = slices.DeleteFunc([]string{
		"continue in " + kind.Called() + " from cursor " + end.String() + "; new leases get higher epochs than any that this host saw",
		reconcile.DescribeStateFileKept(a.flow.Goal(), kind, end),
		"close the migration, and never use that server again; status reports it if it comes back",
	}, func(effect string) bool { return effect == "" })
	a.plan.Notes = append(a.plan.Notes, cutover.Note{Label: "Server", Text: a.lost.Describe()})
	if a.storeTraits(kind).Files {
		a.plan.Notes = append(a.plan.Notes, cutover.Note{Label: "LoopX", Text: "LoopX 2 cannot write to Markdown files: run cutover afterwards"})
	}
	return nil
}

// lastCursorOfChosenCopy returns the last cursor of the chosen copy. Writable Markdown files have no cursor, so for them it
// returns the last one in the manifest.
func (a *adoption) lastCursorOfChosenCopy() authority.Cursor {
	if a.chosen.Unfenced {
		return a.lastHeadInManifest().Cursor
	}
	return a.chosen.End()
}

// giveUpServer records that the server is lost, and saves a copy of the state file, which may show
// commits that only the server had. It must run before the selector changes.
func (a *adoption) giveUpServer(context.Context) (err error) {
	if a.lost == nil {
		return nil
	}
	if err := a.lost.GiveUp(a.flow.Goal(), a.plan.Accepted); err != nil {
		return err
	}
	a.savedStateFile, err = reconcile.KeepStateFile(a.flow.Goal(), a.adoptionID(), a.chosen.Ref.Kind, a.lastCursorOfChosenCopy())
	return err
}

// addLostServerFacts adds to a result the facts about a server that was given up or closed.
func (a *adoption) addLostServerFacts(facts map[string]string) {
	switch {
	case a.lost != nil:
		delete(facts, "leads")
		facts["cursor"], facts["commits_known_lost"] = a.lastCursorOfChosenCopy().String(), (a.lost.Cursor - min(a.lost.Cursor, a.lastCursorOfChosenCopy())).String()
		if a.savedStateFile != "" {
			facts["saved_state_file"] = a.savedStateFile
		}
	case a.action == actionCloseServer:
		delete(facts, "leads")
		facts["closed_tenant"] = a.serverRef.Tenant
	}
}

// explainLostServerHold rewrites the refusal for a server_lost hold that the operator has not
// accepted. If the server is unreachable, the refusal gets the same exit status and reason code as
// any other outage. An operator's script that retries during outages thus keeps waiting for the
// server.
func explainLostServerHold(lost *reconcile.LostServer, err error) error {
	refusal, is := errors.AsType[*hold.Refusal](err)
	if !is || lost == nil || !slices.ContainsFunc(refusal.Holds, func(h hold.Hold) bool { return h.Code == reason.ServerLost }) {
		return err
	}
	explained := *refusal
	explained.Sentence = lost.Cause
	if lost.Err != nil {
		explained.Kind, explained.Reason = hold.KindUnreachable, cmp.Or(hold.AsRefusal(lost.Err).Reason, refusal.Reason)
	}
	return &explained
}

// planClosingReturnedServer plans to fence and quarantine the Goal in a server that was given up and
// has come back. The server's cursor appears only in a note. Other hosts may be writing there, and a
// cursor in the plan itself would change the plan digest.
func (a *adoption) planClosingReturnedServer(server reconcile.GivenUpServer) {
	a.action, a.serverRef, a.serverState, a.mustClaim = actionCloseServer, server.Ref, server.Now, true
	a.plan.Source = cutover.PlanSide{Kind: authority.KindPostgreSQL, Identity: server.Identity, Tenant: server.Tenant, Place: a.plan.Source.Place}
	a.plan.Effects = []string{"fence the Goal in the PostgreSQL server that was given up; hosts that still use it there are refused",
		"move its rows to that database's quarantine; nothing is deleted or merged"}
	if end := server.Now.End.Cursor; end > 0 {
		text := "it has " + screen.Count(end, "commit") + "; this host knew of " + server.Cursor.String() + " when it was given up"
		a.plan.Notes = append(a.plan.Notes, cutover.Note{Label: "Server", Text: text})
	}
}

// closeReturnedServer fences the Goal at whatever commit it has reached, and quarantines it.
func (a *adoption) closeReturnedServer(ctx context.Context) error {
	return a.withServer(ctx, func(ctx context.Context, server side.Standing) error {
		direct, able := server.(interface {
			EngageFenceAtHead(ctx context.Context, fenceID string) error
		})
		if able && a.serverState.Open {
			a.serverState.Open, a.serverState.Fence = false, "loopx-migrate:"+a.adoptionID()
			if err := direct.EngageFenceAtHead(ctx, a.serverState.Fence); err != nil {
				return err
			}
		}
		if err := a.quarantineServerCopy(ctx, server); !errors.Is(err, authority.ErrMissing) {
			return err
		}
		return nil
	})
}

func (a *adoption) forgetClosedServer(context.Context) error {
	return lostserver.Remove(a.flow.Folder, func(s lostserver.Server) bool {
		return s.Identity == a.serverRef.Identity && s.Tenant == a.serverRef.Tenant
	})
}

// seenFileAfterReset returns the new content of seen.json when the commit that it records no longer
// applies. That is normally nothing. If the Goal continues in Markdown files, which cannot skip lease
// epochs, the lost epochs are kept for the next migration.
func (a *adoption) seenFileAfterReset() manifest.Seen {
	if a.action == actionReconcile && a.storeTraits(a.chosen.Ref.Kind).Files {
		return manifest.Seen{Epochs: a.lostEpochs}
	}
	return manifest.Seen{}
}
