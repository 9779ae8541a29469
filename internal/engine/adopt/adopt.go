package adopt

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Run previews or executes the adopt command. The command lets a runtime root continue when its
// manifest and the Goal's stores disagree: after a restore, a failover, damage or a change of owner.
// Each difference is a hold that the operator must accept.
//
// Adopt also connects this host to a Goal in PostgreSQL, and disconnects it after the owner has moved
// the Goal out of the server.
//
// Finally, Adopt gives up a lost server; a rollback request can be passed for that purpose. If such a
// server comes back, Adopt fences and quarantines the Goal in it, or continues with it if r.To names it.
func Run(ctx context.Context, f *cutover.Flow, r request.Request) (cutover.Result, error) {
	ctx = login.WithURLs(ctx, f.Server, r.To.Server) // a program may call this with a Flow of its own
	var lost *reconcile.LostServer
	var next []states.NextStep
	result, err := f.Once(ctx, r, cutover.Action{
		Plan: func(ctx context.Context) (cutover.Plan, error) {
			a, err := planAdoption(ctx, f, r)
			lost, next = a.lost, a.next
			return a.plan, err
		},
		Do: func(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
			a, err := planAdoption(ctx, f, r)
			if err == nil {
				err = cutover.CheckHolds(a.plan) // an agent may have committed since the plan was checked
			}
			result := cutover.Result{Facts: map[string]string{}, Notes: a.proseNotes}
			if err == nil {
				a.operation = authority.Operation{Principal: op.Principal, ID: op.OperationID, Command: op.Kind, Fingerprint: op.Fingerprint}
				if err = a.execute(ctx, op); err != nil {
					result.Effect = "the adoption did not finish, and may have changed something"
				}
			}
			if a.host.Place != nil {
				result.Facts["leads"] = a.host.Place.Name
			}
			if a.action == actionReconcile || a.action == actionReturn {
				result.Facts["authority"] = string(a.chosen.Ref.Kind)
			}
			if r.Detach {
				result.Facts[records.FactDetached] = "this runtime root"
			}
			if a.takesOver {
				result.Facts[manifest.FactPreviousOwner] = a.serverState.Lead
			}
			if a.newIdentity != "" {
				result.Facts["former_identity"] = string(a.knownIdentity)
				result.Facts["adopted_identity"] = string(a.newIdentity)
			}
			if a.mustClaim && a.action != actionCloseServer {
				result.Facts[reconcile.FactOwnsGoal] = "this runtime root"
			}
			if a.reserved > 0 {
				result.Facts["reserved_operations"] = strconv.Itoa(a.reserved)
			}
			a.addLostServerFacts(result.Facts)
			return result, err
		},
	})
	if next != nil {
		result.Next = next
	}
	return result, explainLostServerHold(lost, err)
}

// adoption is one run of adopt: what planning found, and what execute has to do about it.
//
// A step in the server is a change of the Goal's fence or owner. The server numbers these steps and
// the manifest records the last one, so comparing the two shows whether either was restored.
type adoption struct {
	flow      *cutover.Flow
	req       request.Request
	observed  observe.State
	snap      manifest.Snapshot
	host      manifest.Host
	serverRef driver.Ref
	plan      cutover.Plan
	next      []states.NextStep // the next steps after a refusal, if not those of the Goal's state
	// operation identifies this command in the server, which records it with each change that the
	// command makes.
	operation     authority.Operation
	addsChecksums bool // some commits in the server have no checksum yet
	// mustClaim is set if this runtime root has to claim ownership of the Goal in the server.
	mustClaim bool
	takesOver bool // the claim takes ownership from another runtime root
	// mustCompareCopies is set if the Goal's copies may disagree. hasConflict is set if every command
	// is refused until adopt has run, because this runtime root and the server disagree or an
	// adoption is unfinished.
	mustCompareCopies, hasConflict bool
	damaged                        bool   // the migration's source or target is damaged
	resuming                       bool   // an earlier adoption was interrupted
	outdatedBecause                string // why status calls the store outdated, if it does
	// knownIdentity is the database's identity according to the selector or the manifest.
	// newIdentity is its present identity if that was rotated, and otherwise empty.
	knownIdentity, newIdentity authority.Identity
	inSecondDatabase           bool             // the adoption concerns another database than the manifest's
	lastSeen                   manifest.Seen    // the newest commit that this host saw, from seen.json
	resetSeen                  bool             // the last commit in seen.json no longer applies and must be cleared
	lostOperations             []string         // ids of operations that the authority may lack
	reserved                   int              // how many of lostOperations the server newly refuses
	lostEpochs                 map[string]int64 // by Todo, the highest lease epoch that lost commits issued
	isServerUnchanged          bool             // the server has taken no commit since it lost the last seen ones

	action         adoptAction
	serverState    authority.Glance // the Goal's head, fence and owner in the server
	copies         []reconcile.Copy
	chosen         reconcile.Copy
	repair         reconcile.Repair // the zero value unless a copy is damaged
	closesManifest bool             // the manifest will no longer describe the Goal

	// closedCopies are the server's copies that are never the default; see setAsideClosedServerCopies.
	closedCopies []reconcile.Copy
	unread       reconcile.UnreadServers
	givenUp      []transferlog.FencedHead // the copies in servers that have work which the Goal will lack
	revivesCopy  bool                     // the only copy left is one that an earlier adoption took out of use

	lost           *reconcile.LostServer // the server that is given up, if any
	savedStateFile string                // where a copy of the state file was saved
	proseNotes     []cutover.Note        // on the state file, if the Goal continues in Markdown

	replacesStateFile bool // it may show commits that a server has lost, and that are given up

	returned        records.LostServer   // the server that was given up and has come back, if any
	leftInServer    reconcile.Comparison // what that server had when it was closed
	rowsStayInPlace bool                 // the server's copy is fenced, and too damaged to be quarantined
	authorityIsLive bool                 // this host's store takes writes while that server is closed
}

// planAdoption examines the Goal and returns an adoption with its plan. It changes nothing.
func planAdoption(ctx context.Context, f *cutover.Flow, r request.Request) (a adoption, err error) {
	observed, err := f.ReadState(ctx)
	if err != nil {
		return a, err
	}
	a = adoption{flow: f, req: r, observed: observed, snap: observed.Snapshot, lostEpochs: map[string]int64{}}
	if a.host, err = f.Folder.LoadHost(); err != nil {
		return a, err
	}
	binding := storeops.LocateInServer(f.Goal(), a.snap.Manifest)
	if binding.Tenant == "" {
		binding = observed.Authority()
	}
	a.serverRef, a.knownIdentity = f.Goal().Live(binding, driver.AccessReadOnly), binding.Identity
	a.serverRef.Identity = "" // open the database under any identity, which may have been rotated
	a.plan = cutover.Plan{SchemaVersion: cutover.PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID,
		Phase: observed.Snapshot.Phase(), Manifest: observed.Snapshot.Digest,
		Source: cutover.PlanSide{Kind: binding.Kind, Identity: binding.Identity, Tenant: binding.Tenant,
			// A copy of this root must not run the plan, or it would claim the Goal too.
			Place: request.Target{Path: f.Place.Root()}.LocationDigest()}}
	findHolds := a.compareStoresWithRecords
	if r.To.Tenant != "" {
		findHolds = a.planJoinServer
	}
	planned, err := a.planForLostServer(ctx)
	if !planned {
		err = findHolds(ctx)
	}
	if err != nil {
		return a, err
	}
	if err := a.planAcceptingServersLoss(ctx); err != nil {
		return a, err
	}
	a.reportUnreadServers()
	if len(a.plan.Holds) == 0 && !slices.Contains([]adoptAction{actionJoin, actionFollow, actionCloseServer, actionReturn}, a.action) {
		return a, a.nothingToAdoptError(ctx)
	}
	if err := a.checkOriginalIsGone(ctx); err != nil {
		return a, err
	}
	a.plan.Accepted, err = hold.Accept(a.plan.Holds, r.Accept)
	return a, err
}

// checkOriginalIsGone refuses to adopt a copy of the Goal's database while agents can still use the original. The other
// actions have their own checks, and a detached test copy is meant to run beside the original.
func (a *adoption) checkOriginalIsGone(ctx context.Context) error {
	g := a.flow.Goal()
	store := manifest.Binding{Identity: a.knownIdentity, Tenant: a.serverRef.Tenant}
	adoptsServer := a.serverState.Identity != "" && (a.action == actionKeep || a.action == actionReconcile)
	if !adoptsServer || !a.selectorNamesServer() || reconcile.IsDetachedCopy(g, store, a.serverState) {
		return nil
	}
	err := reconcile.CheckOriginalIsGone(ctx, g, store, a.host.Postgres, a.flow.Server)
	if err != nil {
		a.next = []states.NextStep{states.Position{}.Remedy(failure.AsRefusal(err).Remedy, request.Request{
			Command:  a.req.Command,
			TakeLead: a.req.TakeLead,
		})}
	}
	return err
}

// nothingToAdoptError refuses an adoption that found no difference, and says so if PostgreSQL was
// not checked.
func (a *adoption) nothingToAdoptError(ctx context.Context) error {
	if shown, err := a.flow.Display(ctx); err == nil && shown != nil && len(shown.Remarks) > 0 && shown.Remarks[0].Code == hold.CommitsMissing {
		return failure.Refuse(failure.KindRefused, "nothing_to_adopt", "%s. This host knows no such copy", shown.Remarks[0].Detail).
			WithRemedy("to go on without one, run " +
				cmdline.GoalCommand(ctx, a.flow.Place.GoalID(), "project --confirm"))
	}
	if a.serverState.Identity == "" && !a.req.Detach {
		return failure.Refuse(failure.KindRefused, "nothing_to_adopt", "this runtime root shows no sign of a restore. PostgreSQL was not checked").
			WithRemedy("if the Goal was ever there, give --postgres and --tenant")
	}
	return failure.Refuse(failure.KindRefused, "nothing_to_adopt", "there is nothing to adopt for this Goal").
		WithRemedy(reason.NothingToDo)
}

// compareStoresWithRecords adds a hold for each difference between the Goal's stores and what this
// runtime root has recorded. It also plans --detach.
func (a *adoption) compareStoresWithRecords(ctx context.Context) error {
	here, err := a.flow.Folder.IsOriginal(a.host)
	if err != nil {
		return err
	}
	if a.req.Detach && !here {
		a.planDetachFromOwner()
		return nil
	}
	status, err := a.flow.Status(reconcile.WithoutDatabaseCheck(reconcile.Thoroughly(ctx)))
	if err != nil {
		return err
	}
	p := status.Position
	if p.Row().ID == "store_outdated" {
		a.outdatedBecause = p.Describe()
	}
	a.hasConflict = p.Refusal(a.req) != nil && a.outdatedBecause == ""
	a.mustCompareCopies = p.Refusal(request.Request{Command: request.CommandCutover}) != nil ||
		slices.ContainsFunc(slices.Concat(status.Next, p.NextSteps()), func(w states.NextStep) bool {
			return w.Do.Command == a.req.Command && !w.Do.Detach && w.Ends == ""
		})
	a.resuming = p.Row().ID == "adopt_interrupted"
	a.damaged = p.A.Damaged || p.B.Damaged
	if a.req.Detach {
		if a.hasConflict || a.isStaleClone(ctx) {
			a.planDetachFromOwner()
		}
		return nil
	}
	if err := a.loadLastSeenCommit(); err != nil {
		return err
	}
	if a.resetSeen { // a damaged seen.json alone is no reason to compare the copies
		a.mustCompareCopies = a.hasConflict || a.outdatedBecause != "" || a.mustCompareCopies && a.damaged
	}
	if a.serverRef.Tenant != "" && (a.knownIdentity != "" || a.hasConflict && !a.resuming || a.req.TakeLead || a.host.Place != nil && a.mustCompareCopies) {
		return a.planServerAdoption(ctx, here)
	}
	return a.planWithoutServer(ctx)
}

// planWithoutServer plans with the local stores only, because the Goal has no server or this
// runtime root may not change it.
func (a *adoption) planWithoutServer(ctx context.Context) error {
	a.serverRef, a.serverState = driver.Ref{}, authority.Glance{}
	if !a.mustCompareCopies {
		return nil
	}
	return a.planWhichCopyContinues(ctx)
}

func (a *adoption) planDetachFromOwner() {
	owner := manifest.RootIdentity{ID: a.serverRef.Tenant, Name: "another runtime root"}
	if a.host.Place != nil {
		owner = *a.host.Place
	}
	a.addHold(hold.LedElsewhere, owner.ID, owner.Name+" owns the Goal, and this copy can never move it in the server",
		"give this runtime root its own id; nothing changes in the server")
}

// isStaleClone reports whether the server records a change under this runtime root's id that the
// manifest lacks. That happens in a clone of a machine whose original kept running.
func (a *adoption) isStaleClone(ctx context.Context) bool {
	state, err := a.flow.Stores.Glance(ctx, a.serverRef)
	return err == nil && a.host.Place != nil && state.Lead == a.host.Place.ID && !a.recordedLead(state).Knows(state.LeadEpoch, state.LeadStep)
}

// recordedLead returns this runtime root's record of its last step in the server, or nil.
func (a *adoption) recordedLead(server authority.Glance) *manifest.Ownership {
	if a.newIdentity != "" {
		server.Identity = a.knownIdentity
	}
	return records.LastOwnership(a.flow.Folder, a.snap.Manifest, a.serverRef.Tenant, server)
}

// planServerAdoption plans the adoption of a Goal that is or was in PostgreSQL. It decides ownership
// first, because only the owner may choose between the server's copy and the others.
func (a *adoption) planServerAdoption(ctx context.Context, here bool) (err error) {
	if a.serverState, err = a.flow.Stores.Glance(ctx, a.serverRef); err != nil {
		if here && ctx.Err() == nil && a.mayRecoverWithoutServer() {
			a.unread.Err = err
			return a.planWithoutServer(ctx)
		}
		return err
	}
	state := a.serverState
	if state.Standby {
		return diagnosis.StandbyError(state)
	}
	if leaving, err := a.planDisconnectFromServer(state); leaving || err != nil {
		return err
	}
	if err := a.planAcceptNewIdentity(ctx, state.Identity); err != nil {
		return err
	}
	isOwner := here && a.host.Place != nil && state.Lead == a.host.Place.ID
	switch {
	case state.Lead == "" && state.Open && state.End.Cursor == 0:
		if !here {
			a.addHold(hold.NotLed, a.serverRef.Tenant, "this runtime root is a copy, and the server has no commits of the Goal; "+undetectableLossDetail,
				"use this runtime root in place of the original")
		}
	case state.Lead == "":
		a.mustClaim = true
		a.addHold(hold.NotLed, a.serverRef.Tenant, "no host owns the Goal in the server: LoopX or an earlier release of loopx-migrate created it",
			"make this runtime root the Goal's owner; no other root can then move it")
	case isOwner && (a.hasConflict || !a.recordedLead(state).Knows(state.LeadEpoch, state.LeadStep)):
		a.mustClaim, a.mustCompareCopies = true, true
		a.addHold(hold.Outdated, a.serverRef.Tenant, "this runtime root or the server was restored; "+undetectableLossDetail+
			". If this is a clone of a machine that is still running, use --detach", "compare every copy of the Goal")
	case isOwner:
	case a.req.TakeLead:
		if err := a.planTakeover(ctx); err != nil {
			return err
		}
	case a.mustCompareCopies && (!a.hasConflict || a.resuming) && !a.selectorNamesServer():
		return a.planWithoutServer(ctx)
	default:
		return a.planAsNonOwner(ctx)
	}
	if a.mustCompareCopies {
		err = a.planWhichCopyContinues(ctx)
	} else if a.selectorNamesServer() {
		err = a.addHoldIfSeenCommitsLost(ctx, a.serverRef)
	}
	if err != nil {
		return err
	}
	return a.planMissingChecksums(ctx)
}

// planAsNonOwner plans for a host that uses a Goal which another host owns. Such a host may accept
// the holds for missing commits, commits without a checksum, and a new database identity. It cannot
// change which store is the authority.
func (a *adoption) planAsNonOwner(ctx context.Context) error {
	if err := a.addHoldIfSeenCommitsLost(ctx, a.serverRef); err != nil {
		return err
	}
	if err := a.addHoldIfShownCommitsLost(ctx); err != nil {
		return err
	}
	if len(a.plan.Holds) == 0 {
		return failure.Refuse(failure.KindRefused, hold.LedElsewhere, "the Goal is owned by %s", a.serverState.LeadName)
	}
	return a.planMissingChecksums(ctx)
}

// planTakeover plans to take ownership from another runtime root. The manifest is trusted only if
// it records the last step that the owner made in the server.
func (a *adoption) planTakeover(ctx context.Context) error {
	state, known := a.serverState, a.recordedLead(a.serverState)
	a.mustClaim, a.takesOver = true, true
	a.addHold(hold.LedElsewhere, state.Lead, state.LeadName+" owns the Goal, and can never move it again after the takeover",
		"take ownership of the Goal, which requires connecting as the owner of the tables")
	if a.host.Place == nil || a.host.Place.ID != state.Lead || known == nil || known.Epoch != state.LeadEpoch {
		a.mustCompareCopies = true
	}
	m, id := a.snap.Manifest, a.migrationFenceID()
	if id != "" && (state.End.Cursor > 0 || state.Candidate != "") && (m == nil || id != fenceid.Of(m.MigrationID)) {
		a.addHold("owner_step_unfinished", id, state.LeadName+" fenced the Goal in the server for a migration that this runtime root does not know; "+
			undetectableLossDetail, "end that migration")
	}
	if a.mustCompareCopies || state.Candidate == "" || a.selectorNamesServer() || !a.flow.InStore(a.observed) {
		return nil
	}
	// This runtime root may have been restored from a backup, and the candidate in the server may
	// have newer commits than that backup. A manifest that looks current does not rule this out,
	// because the server does not count an import as a step. So compare the two histories.
	localRef := a.flow.Goal().Live(a.observed.Authority(), driver.AccessReadOnly)
	contained, err := storeops.IsPrefix(ctx, a.flow.Goal(), a.serverRef, localRef)
	a.mustCompareCopies = !contained
	return err
}

// migrationFenceID returns the id under which a migration fenced the Goal in the server or built its
// candidate there, without the suffix that a rollback adds. It is empty if there is neither.
func (a *adoption) migrationFenceID() string {
	return fenceid.WithoutRollback(cmp.Or(a.serverState.Fence, a.serverState.Candidate))
}

// planAcceptNewIdentity adds a hold if the database has another identity. It refuses a database that never had one
// under which this runtime root has used it, unless the Goal has left the known one.
func (a *adoption) planAcceptNewIdentity(ctx context.Context, current authority.Identity) error {
	if a.knownIdentity == "" || a.knownIdentity == current {
		return nil
	}
	had, err := reconcile.HadIdentity(ctx, a.flow.Goal(), a.serverRef, a.knownIdentity)
	if err == nil && !had && a.mayAdoptInSecondDatabase() {
		a.inSecondDatabase = true
		return nil
	}
	detail := "the database was given the identity " + string(current)
	if err == nil && !had {
		had, err = reconcile.PredatesRotation(ctx, a.flow.Goal(), a.serverRef, a.knownIdentity, current)
		detail = "the database has the identity " + string(current) +
			", and is from before the rotation that this host has adopted, so it lacks any change since then"
	}
	if err == nil && !had {
		a.next = a.adviseFollowing()
		err = failure.Refuse(failure.KindUnproved, "selected_store_mismatch",
			"the selector names the identity %s, which the database never had; its identity is %s", a.knownIdentity, current)
	}
	if err != nil {
		return err
	}
	a.newIdentity = current
	if a.lastSeen.Identity == a.knownIdentity {
		a.lastSeen.Identity = current
	}
	detail += "; each agent's next write may report a conflict once"
	a.addHold(hold.IdentityRotated, string(a.knownIdentity), detail,
		"write the new identity to the selector and the manifest")
	return nil
}

// mayAdoptInSecondDatabase reports whether a finished move has taken the Goal out of the manifest's database, and this
// runtime root owns it in the given one, or is to take ownership there.
func (a *adoption) mayAdoptInSecondDatabase() bool {
	root, copied, err := a.flow.Folder.Root()
	m, owner := a.snap.Manifest, a.serverState.Lead
	if err != nil || copied || m == nil || a.observed.Verdict.Blocked && !a.mustCompareCopies || a.selectorNamesServer() {
		return false
	}
	return reconcile.HasLeftServer(m) && owner != "" && (a.req.TakeLead || owner == root.ID)
}

// updateSelectorIdentity writes the database's new identity to the selector, if the selector still
// has the old one.
func (a *adoption) updateSelectorIdentity(ctx context.Context) error {
	selected := fence.ReadSelector(a.flow.Place).Selection
	if a.newIdentity == "" || selected == nil || selected.StoreIdentity != a.knownIdentity {
		return nil
	}
	lock, err := lockfile.AcquireMarker(ctx, a.flow.Place.MaintenanceLock(), a.flow.LockWait)
	if err != nil {
		return err
	}
	selected.StoreIdentity = a.newIdentity
	return errors.Join(fence.Select(a.flow.Place, *selected), lock.Release())
}

// planMissingChecksums verifies the Goal in the server, and adds a hold if some commits have no
// checksum (seal). A commit gets no checksum if the triggers of loopx-migrate are not installed, or
// if they do not know the commit's form.
func (a *adoption) planMissingChecksums(ctx context.Context) error {
	if a.action == actionReconcile || a.serverState.End.Cursor == 0 || a.serverRef.Tenant == storename.ServiceTenant {
		return nil // already verified, empty, or verified by the host that runs the service
	}
	_, err := a.flow.Goal().Reread(ctx, a.serverRef, nil, nil)
	var defect *authority.Error
	if !errors.As(err, &defect) || defect.Reason != hold.Unsealed {
		return err
	}
	a.addsChecksums = true
	a.addHold(hold.Unsealed, defect.Cursor.String(), "the commits from this cursor on have no checksum, so changes to them cannot be detected",
		"add checksums to these commits as they are, and mark them as adopted")
	return nil
}

// addHold adds a hold and the effect of accepting it to the plan. Both texts are part of the plan
// digest, so rewording them invalidates plans that an earlier release previewed.
func (a *adoption) addHold(code, record, detail, effect string) {
	a.plan.Holds = append(a.plan.Holds, hold.Hold{Code: code, Record: record, Detail: detail, Acceptable: true})
	a.plan.Effects = append(a.plan.Effects, effect)
}

// execute carries out the plan and records the accepted holds in the manifest.
func (a *adoption) execute(ctx context.Context, op cutover.Operation) error {
	if a.action == actionCloseServer {
		return runInOrder(ctx, a.closeReturnedServer, a.takeOwnershipAndAddChecksums, a.skipEpochsOfClosedServer, a.forgetReturnedServer)
	}
	if a.action == actionReturn {
		return a.returnToServer(ctx, op)
	}
	if err := a.ensureRootID(); err != nil {
		return err
	}
	// The steps are ordered so that an interrupted run can be repeated. If the Goal has an owner, a
	// copied runtime root saves its new id only after the server has accepted its claim. The selector
	// keeps the database's old identity until the end.
	markFinished := func(context.Context) error { return a.flow.Folder.EndAdoption() }
	steps := []func(context.Context) error{a.takeOwnershipAndAddChecksums, a.blockLostOperationIDs, a.skipLostLeaseEpochs, a.updateManifest, a.saveHostSettings, a.updateSelectorIdentity}
	switch a.action {
	case actionJoin:
		steps = []func(context.Context) error{a.saveHostSettings, func(ctx context.Context) error { return a.joinServer(ctx, op) }}
	case actionFollow:
		steps = []func(context.Context) error{a.saveStateFile, a.blockLostOperationIDs, a.skipLostLeaseEpochs, a.saveHostSettings, a.updateManifest,
			func(ctx context.Context) error { return a.joinServer(ctx, op) }}
	case actionLeave:
		steps = []func(context.Context) error{a.saveHostSettings, a.disconnectHostFromServer}
	case actionReconcile:
		steps = []func(context.Context) error{a.takeOwnershipAndAddChecksums, a.giveUpServer, a.markAdoptionStarted, a.saveHostSettings, a.blockLostOperationIDs, a.rebuildStore,
			func(ctx context.Context) error { return a.switchAuthority(ctx, op) },
			a.skipLostLeaseEpochs, a.updateManifest, a.takeOwnershipAndAddChecksums, a.updateSelectorIdentity}
		if !a.takesOver && a.serverState.Lead != "" {
			steps = steps[1:]
		}
	}
	if a.replacesStateFile {
		steps = slices.Insert(steps, 0, a.saveStateFile) // the command renders it anew when it ends
	}
	// If the Goal has no owner yet, save this root's id before claiming it. A crash could otherwise
	// lose the id that the server knows as the owner, and an operator's database role may not claim a
	// Goal that has an owner.
	if a.mustClaim && a.serverState.Lead == "" {
		steps = append([]func(context.Context) error{a.saveHostSettings}, steps...)
	}
	return runInOrder(ctx, append(steps, markFinished)...)
}

func runInOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, do := range steps {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// ensureRootID gives this runtime root its own id, by which the server recognizes it. A copied root
// gets no new id if the adoption only accepts lost commits or a new database identity. Such a root is
// still treated as a copy afterwards.
func (a *adoption) ensureRootID() error {
	if a.req.Detach {
		a.host.Place = nil // force a new id: a cloned machine looks exactly like the original
	} else if a.serverRef.Tenant == "" || a.action == actionKeep && !a.mustClaim && a.serverState.Lead != "" && a.host.Place != nil {
		return nil
	}
	return a.flow.Folder.EnsureRootID(&a.host, a.flow.Now())
}

func (a *adoption) saveHostSettings(ctx context.Context) error {
	if a.host.Place == nil {
		return nil
	}
	a.host.RuntimeRoot = a.flow.Place.Root()
	a.host.Registry = cmp.Or(a.flow.Registration.Path, a.host.Registry)
	a.host.Postgres = a.chooseURLToRecord(ctx)
	return a.flow.Folder.SaveHost(a.host)
}

// chooseURLToRecord keeps the saved role wherever it reaches the adopted database. An adoption may connect as the owner
// of the tables, and agents must not inherit that role.
func (a *adoption) chooseURLToRecord(ctx context.Context) string {
	saved := a.host.Postgres
	given := cmp.Or(pgurl.Effective(a.flow.Server), saved)
	if saved == "" || a.req.To.Tenant != "" || a.serverRef.Tenant == "" {
		return given
	}
	withSavedRole := pgurl.WithRoleOf(given, saved)
	keepsURL := a.req.TakeLead && pgurl.SameAddress(given, saved)
	if keepsURL {
		withSavedRole = saved
	}
	isSame, err := reconcile.IsSameDatabase(ctx, a.flow.Goal(), a.serverRef.Tenant, withSavedRole, given)
	// This process need not have the agents' password.
	if isSame || keepsURL && err != nil && !diagnosis.Of(err).Condition.Gone() {
		return withSavedRole
	}
	return given
}

// authorityAfterAdoption returns the store that agents use after the adoption.
func (a *adoption) authorityAfterAdoption() driver.Ref {
	if a.action == actionReconcile && a.chosen.Ref.Tenant == "" {
		return a.flow.Goal().Ref(a.chosen.Ref.Kind, driver.AccessWrite)
	}
	return a.serverRef
}

// blockLostOperationIDs makes PostgreSQL refuse the ids of lost operations, so that a retry is not
// applied twice.
func (a *adoption) blockLostOperationIDs(ctx context.Context) (err error) {
	// The server does not see the operations of a quarantined copy, so it reports them as lost. Those
	// that the chosen copy contains are not lost, and must not be blocked.
	a.lostOperations = slices.DeleteFunc(a.lostOperations, func(id string) bool { return slices.Contains(a.chosen.Operations, id) })
	a.reserved, err = storeops.BlockOperations(ctx, a.flow.Goal(), a.authorityAfterAdoption(), a.lostOperations)
	return err
}

// skipLostLeaseEpochs raises the lease epochs in the authority above those of lost commits, so that
// none is issued twice.
func (a *adoption) skipLostLeaseEpochs(ctx context.Context) error {
	unwritable := a.action == actionKeep && (!a.serverState.Open || a.serverState.End.Cursor == 0)
	if len(a.lostEpochs) == 0 || unwritable || a.storeTraits(a.authorityAfterAdoption().Kind).IsMarkdown {
		return nil
	}
	skip := storeops.RaiseLeaseEpochs
	if a.hasNoCommitsSinceLoss() {
		skip = storeops.SupersedeLeases
	}
	return skip(ctx, a.flow.Goal(), a.authorityAfterAdoption(), a.req.OperationID, a.lostEpochs)
}

// hasNoCommitsSinceLoss reports whether the store that continues is known to have taken no commit, and so no lease,
// since the lost commits began.
func (a *adoption) hasNoCommitsSinceLoss() bool {
	c := a.chosen
	wasOutOfUse := !c.Selected && (c.Ref.Tenant == "" || c.Fence != "")
	isAsLastMoved := c.End() == a.lastHeadInManifest().Cursor
	if a.action == actionReconcile && (wasOutOfUse || isAsLastMoved || a.repair.Rebuilds) {
		return true
	}
	return a.isServerUnchanged && a.authorityAfterAdoption().Tenant != ""
}

// updateManifest records the accepted holds and any new database identity in the manifest, and closes
// the manifest if it no longer describes the Goal. It first clears seen.json if that is obsolete. The
// new head goes into seen.json when the command ends.
func (a *adoption) updateManifest(context.Context) error {
	if a.resetSeen {
		if err := a.flow.Folder.ResetSeen(a.seenFileAfterReset()); err != nil {
			return err
		}
	}
	if err := a.forgetCommitOfFormerHistory(); err != nil {
		return err
	}
	m := a.snap.Manifest
	if m == nil {
		return nil // the stored outcome records what was accepted
	}
	if a.newIdentity != "" {
		renamed, err := m.Renamed(a.knownIdentity, a.newIdentity)
		if err != nil {
			return err
		}
		renamed.Accepted = slices.Clone(m.Accepted) // an earlier identity can return, and its rotation is history
		m = renamed
	}
	for _, accepted := range a.req.Accept {
		accepted.OperationID = a.req.OperationID
		m.Accepted = append(m.Accepted, accepted)
	}
	if a.mustClaim && !a.inSecondDatabase && a.serverIsOlderThanManifest() {
		m.Lead = manifest.NewOwnership() // the manifest counts steps that the restored server has lost
	}
	saved, err := a.flow.Folder.Save(a.snap, m)
	if err != nil || !a.closesManifest && a.action != actionLeave {
		return err
	}
	return a.flow.Folder.CloseMigration(saved)
}

func (a *adoption) takeOwnershipAndAddChecksums(ctx context.Context) error {
	if !a.mustClaim && !a.addsChecksums {
		return nil
	}
	ref := a.serverRef
	ref.Access, ref.Lead = driver.AccessWrite, authority.Lead{Root: a.host.Place.ID, Name: a.host.Place.Name, Doing: a.operation}
	ref.Lead.Step = a.migrationFenceID() // so that this root may finish the migration that fenced the Goal
	return a.withOwnableStore(ctx, ref, func(owned driver.OwnedStore) (err error) {
		if a.mustClaim {
			err = owned.Claim(ctx, a.takesOver)
		}
		if err == nil && a.addsChecksums {
			err = owned.AdoptRows(ctx)
		}
		return err
	})
}
