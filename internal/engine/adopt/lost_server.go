package adopt

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// An ordinary rollback must read its target, which is impossible if the target's server is lost. Such
// a rollback therefore runs as an adoption. The Goal continues with the best copy in the runtime
// root, whatever step the migration had reached, and nothing returns to the server by itself.

// planForLostServer plans to give up a lost server. If instead a server that was given up has come
// back, it plans to close it or, with --to, to continue with it. It returns false if neither applies.
func (a *adoption) planForLostServer(ctx context.Context) (planned bool, err error) {
	if away, err := transferlog.Open(a.flow.Folder); err != nil {
		return true, err
	} else if away != nil {
		return true, a.planAfterHandOver(ctx, away)
	}
	if a.req.Detach || a.req.TakeLead {
		return false, nil
	}
	if a.req.To.Tenant != "" {
		return a.planForNamedServer(ctx)
	}
	if a.lost, err = reconcile.FindLostServer(ctx, a.flow.Goal(), a.snap.Manifest, a.req.Accept); err != nil {
		return true, err
	} else if a.lost != nil {
		return true, a.planGivingUpLostServer(ctx)
	}
	if a.req.Command == request.CommandRollback {
		return true, failure.Refuse(failure.KindConflict, "plan_changed", "PostgreSQL answers again, so it is not given up")
	}
	return a.planForReturnedServer(ctx)
}

// planGivingUpLostServer plans to continue with the best local copy. It replaces the holds for
// missing commits and outdated records with a single hold for the lost server.
func (a *adoption) planGivingUpLostServer(ctx context.Context) error {
	if err := a.loadLastSeenCommit(); err != nil {
		return err
	}
	a.serverRef = driver.Ref{}
	a.noteLostOperationsAndEpochs(nil, a.lastSeen.Epochs)
	if err := a.planWhichCopyContinues(ctx); err != nil {
		if refusal := failure.AsRefusal(err); refusal.Reason == "store_missing" {
			refusal.Sentence = a.lost.Cause + ", and this runtime root has no other copy of the Goal"
		}
		return err
	}
	kind, end := a.chosen.Ref.Kind, a.lastCursorOfChosenCopy()
	if !a.chosen.Unfenced {
		a.lost.CompareWith(a.chosen.Operations)
	}
	a.plan.Target = cutover.PlanSide{Kind: authority.KindPostgreSQL, Identity: a.lost.Identity, Tenant: a.lost.Tenant}
	a.plan.Source = cutover.PlanSide{Kind: kind, Identity: a.chosen.Ref.Identity, Cursor: end, Place: a.plan.Source.Place}
	a.plan.Holds = append(slices.DeleteFunc(a.plan.Holds, func(h hold.Hold) bool { return h.Code == hold.CommitsMissing || h.Code == hold.Outdated }), a.lost.Hold(end))
	if a.revivesCopy {
		a.plan.Holds = reconcile.HoldForGivenUpWork(a.plan.Holds, end.String(),
			"the only copy here is one that was given up by adopt: any work given up with it comes back, and it lacks all work done in the server since the two parted")
	}
	a.closesManifest = true
	a.plan.Effects = slices.DeleteFunc([]string{
		"continue in " + kind.Called() + " from cursor " + end.String() + "; new leases get higher epochs than any that this host saw",
		reconcile.DescribeStateFileKept(a.flow.Goal(), kind, a.lastCursorSharedWithServer()),
		"close the migration, and stop using that server; status reports it if it comes back",
	}, func(effect string) bool { return effect == "" })
	a.plan.Notes = append(a.plan.Notes, cutover.Note{Label: "Server", Text: a.lost.Describe()})
	if text := a.lost.DescribeAbortedCopy(ctx, a.flow.Goal(), end); text != "" {
		a.plan.Notes = append(a.plan.Notes, cutover.Note{Label: "Warning", Text: text})
	}
	for _, text := range reconcile.FindLostProse(a.flow.Goal(), kind).Notes {
		a.proseNotes = append(a.proseNotes, cutover.Note{Label: human.ProseLabel, Text: text})
	}
	a.plan.Notes = append(a.plan.Notes, a.proseNotes...)
	a.warnOfLongerArchive(end)
	a.warnIfLoopXCannotUseChosenCopy(ctx)
	return nil
}

// warnOfLongerArchive names the archive of an unfinished move to Markdown files, if it has commits after cursor end.
func (a *adoption) warnOfLongerArchive(end authority.Cursor) {
	if path, last := records.FindRollbackArchive(a.flow.Folder, a.snap.Manifest); last > end {
		text := "this host has an archive with the commits up to cursor " + last.String() +
			"; to keep them, restore it instead: " + path
		a.plan.Notes = append(a.plan.Notes, cutover.Note{Label: human.WarningLabel, Text: text})
	}
}

// warnIfLoopXCannotUseChosenCopy is needed because the copy continues in the format in which it was retired.
func (a *adoption) warnIfLoopXCannotUseChosenCopy(ctx context.Context) {
	warn := func(text string) { a.plan.Notes = append(a.plan.Notes, cutover.Note{Label: "LoopX", Text: text}) }
	if a.storeTraits(a.chosen.Ref.Kind).IsMarkdown {
		warn("LoopX 2 cannot write to Markdown files: run cutover afterwards")
		return
	}
	installed, err := a.flow.LoopX.Find(ctx)
	if err != nil || installed.Release == "" { // a recovery does not need LoopX
		return
	}
	layout := loopx.Layout{Kind: a.chosen.Ref.Kind, Format: a.chosen.Format}
	if problem := installed.Release.Problem(layout); problem != nil {
		warn("agents will need one more step: " + problem.Detail)
	}
}

// lastCursorOfChosenCopy returns the last cursor of the chosen copy. Writable Markdown files have no cursor, so for them it
// returns the last one in the manifest.
func (a *adoption) lastCursorOfChosenCopy() authority.Cursor {
	if a.chosen.Unfenced {
		return a.lastHeadInManifest().Cursor
	}
	return a.chosen.End()
}

// lastCursorSharedWithServer returns the cursor up to which the chosen copy is known to have the lost server's commits.
func (a *adoption) lastCursorSharedWithServer() authority.Cursor {
	if a.revivesCopy {
		return 0
	}
	return a.lastCursorOfChosenCopy()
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
	a.savedStateFile, err = reconcile.KeepStateFile(a.flow.Goal(), a.adoptionID(), a.chosen.Ref.Kind, a.lastCursorSharedWithServer())
	return err
}

// addLostServerFacts adds to a result the facts about a server that was given up or closed.
func (a *adoption) addLostServerFacts(facts map[string]string) {
	switch {
	case a.lost != nil:
		delete(facts, "leads")
		facts["cursor"], facts["commits_known_lost"] = a.lastCursorOfChosenCopy().String(), a.lost.CountLost(a.lastCursorOfChosenCopy()).String()
	case a.action == actionCloseServer:
		delete(facts, "leads")
		facts["closed_tenant"] = a.serverRef.Tenant
		if a.leftInServer.Err == nil {
			facts["commits_left_in_server"] = strconv.Itoa(a.leftInServer.OnlyServer)
		}
	}
	if a.action == actionCloseServer || slices.ContainsFunc(a.givenUp, func(h transferlog.FencedHead) bool { return h.Fence == a.serverFenceID() }) {
		facts[reconcile.FactGivenUpFence] = a.serverFenceID()
	}
	if len(a.givenUp) > 0 {
		text, _ := json.Marshal(a.givenUp) // these fields always encode
		facts[reconcile.FactGivenUpCopies] = string(text)
	}
	if a.rowsStayInPlace {
		facts["damaged_rows"] = "fenced where they are, since the server cannot move them to its quarantine"
	}
	if a.savedStateFile != "" {
		facts["saved_state_file"] = a.savedStateFile
	}
}

// explainLostServerHold rewrites the refusal for a server_lost hold that the operator has not
// accepted. If the server is unreachable, the refusal gets the same exit status and reason code as
// any other outage. An operator's script that retries during outages thus keeps waiting for the
// server.
func explainLostServerHold(lost *reconcile.LostServer, err error) error {
	refusal, is := errors.AsType[*failure.Refusal](err)
	if !is || lost == nil || !slices.ContainsFunc(refusal.Holds, func(h hold.Hold) bool { return h.Code == reason.ServerLost }) {
		return err
	}
	explained := *refusal
	explained.Sentence = lost.Cause
	if lost.Err != nil {
		explained.Kind, explained.Reason = failure.KindUnreachable, cmp.Or(failure.AsRefusal(lost.Err).Reason, refusal.Reason)
	}
	return &explained
}

// seenFileAfterReset returns the new content of seen.json when the commit that it records no longer
// applies. That is normally nothing. If the Goal continues in Markdown files, which cannot skip lease
// epochs, the lost epochs are kept for the next migration.
func (a *adoption) seenFileAfterReset() manifest.Seen {
	if a.action == actionReconcile && a.storeTraits(a.chosen.Ref.Kind).IsMarkdown {
		return manifest.Seen{Epochs: a.lostEpochs}
	}
	return manifest.Seen{}
}
