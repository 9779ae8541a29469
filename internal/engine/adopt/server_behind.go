package adopt

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// planAcceptingServersLoss completes the plan for a Goal that stays in a server which may have lost commits. Once the
// loss is accepted, the state file must not report it again.
func (a *adoption) planAcceptingServersLoss(ctx context.Context) error {
	if a.serverState.Identity == "" || a.serverRef.Tenant == storename.ServiceTenant {
		return nil
	}
	staysInServer := a.action == actionKeep || (a.action == actionReconcile && a.chosen.Ref.Tenant != "")
	if !staysInServer {
		if i := slices.IndexFunc(a.plan.Holds, isLoss); i >= 0 && a.selectorNamesServer() {
			a.plan.Holds[i].Remedy = a.adviseRestoringFirst(ctx)
		}
		return nil
	}
	if err := a.addHoldIfShownCommitsLost(ctx); err != nil {
		return err
	}
	i := slices.IndexFunc(a.plan.Holds, isLoss)
	if i < 0 {
		return nil
	}
	a.plan.Holds[i].Remedy = a.adviseRestoringFirst(ctx)
	if saved := storeops.FindSavedStateFile(a.flow.Folder, a.lastSeen); saved != "" {
		a.plan.Holds[i].Detail += ". The state file from when the loss was noticed may show their Todos: " +
			"it is " + a.flow.Place.Rel(saved) + " in the runtime root"
	}
	if a.replacesStateFile = a.readShownCursor() > 0; a.replacesStateFile {
		a.addPlanEffect("save the state file in the quarantine, since it may show Todos of lost commits, and update it")
	}
	return nil
}

// adviseRestoringFirst returns the remedy that brings lost commits back, before they are given up.
func (a *adoption) adviseRestoringFirst(ctx context.Context) string {
	known, _ := a.flow.Folder.Known() // the Goal's state was read from it before
	source := "a backup, a local copy or an export of the former primary"
	if known.LocalCopy != "" {
		source = "this host's local copy"
	}
	remedy := "if " + source + " has those commits, run " +
		cmdline.GoalCommand(ctx, a.flow.Place.GoalID(), "restore --confirm", cmp.Or(known.LocalCopy, "FILE")) +
		" on this database first"
	if a.host.Place == nil || a.host.Place.ID != a.serverState.Lead {
		remedy += ", from the host that owns the Goal"
	}
	return remedy
}

func isLoss(h hold.Hold) bool { return h.Code == hold.CommitsMissing }

func (a *adoption) readShownCursor() authority.Cursor {
	state, _ := markdown.ReadState(a.flow.Registration.StateFile) // an unreadable file is no sign of a loss
	return reconcile.ShownCursorOf(state, string(a.knownIdentity))
}

// leadsAgentsToOtherDatabase reports whether the adoption records a new address or identity for a live Goal. A detached
// copy is meant to run on an older dump.
func (a *adoption) leadsAgentsToOtherDatabase() bool {
	isNewAddress := a.flow.Server != "" && !pgurl.SameProject(pgurl.Effective(a.flow.Server), a.host.Postgres)
	isLive := a.selectorNamesServer() && a.serverState.Open && a.serverState.End.Cursor > 0
	return isLive && (isNewAddress || a.newIdentity != "") && !records.WasDetached(a.flow.Folder)
}

// addHoldIfShownCommitsLost covers commits that only the state file shows, because the agents' next write would erase
// that sign. LoopX commits before it renders, so the server is asked again after the file was read.
func (a *adoption) addHoldIfShownCommitsLost(ctx context.Context) error {
	isServed := a.serverRef.Tenant == storename.ServiceTenant
	if isServed || slices.ContainsFunc(a.plan.Holds, isLoss) || !a.leadsAgentsToOtherDatabase() {
		return nil
	}
	shown := a.readShownCursor()
	if shown <= a.serverState.End.Cursor {
		return nil
	}
	now, err := a.flow.Stores.Glance(ctx, a.serverRef)
	if err != nil || shown <= now.End.Cursor {
		return err
	}
	a.resetSeen = true
	a.noteLostOperationsAndEpochs(nil, a.lastSeen.Epochs)
	detail := describeMissingCommits(shown-now.End.Cursor, shown)
	a.addHold(hold.CommitsMissing, now.End.Cursor.String(), detail, skipMissingEffect)
	return nil
}

// forgetCommitOfFormerHistory lets agents write to another history under the same identity: a detached copy's older
// dump, or the new one that a Goal begins when it returns from Markdown. The lease epochs stay.
func (a *adoption) forgetCommitOfFormerHistory() error {
	went := a.serverState.Went
	leavesHistory := a.req.Detach || (a.action == actionLeave && went != "" && a.storeTraits(went).IsMarkdown)
	seen, _ := a.flow.Folder.Seen() // status reports a damaged file
	if !leavesHistory || seen.Cursor == 0 || seen.Identity != a.knownIdentity || !a.selectorNamesServer() {
		return nil
	}
	return a.flow.Folder.ResetSeen(manifest.Seen{Identity: seen.Identity, Epochs: seen.Epochs})
}
