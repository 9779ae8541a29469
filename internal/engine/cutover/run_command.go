package cutover

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"regexp"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/fscheck"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// stepCommand defines how a command that runs migration steps is planned and executed.
type stepCommand struct {
	// plan says what the command would do. It changes nothing.
	plan func(planner, context.Context) (Plan, error)
	// prepare does slow verification before LoopX's locks are taken. It may be nil.
	prepare func(*run, context.Context) error
	// needsLocks says that LoopX's locks are taken before the manifest records the command as
	// begun.
	needsLocks bool
	// perform runs the command's steps, skipping those already done. Before the call, the manifest records
	// that the command has begun. After the call, the caller saves the run's manifest and facts.
	perform func(*run, context.Context) error
}

// makePlan plans the command, applies the request's acceptances to its holds, and adds its effects
// on other hosts of a server.
func (c stepCommand) makePlan(ctx context.Context, pl planner, recent *preflight.Observation) (Plan, error) {
	found := preflight.Check(ctx, pl.f.env(), pl.r, recent)
	p, err := c.plan(pl, ctx)
	if err != nil {
		return p, err
	}
	p.Holds = found.AddHold(p.Holds)
	accepted, err := hold.Accept(p.Holds, pl.r.Accept)
	p.Accepted = append(accepted, p.Accepted...)
	if err != nil {
		return p, err
	}
	if p, err = applyPreflight(found, p); err != nil {
		return p, err
	}
	from := manifest.Binding{}
	selected := pl.seen.Observation.Selector.Selection
	if selected != nil && movingCommands[pl.r.Command] == storeops.OutOfServer {
		from = manifest.Binding{Kind: selected.Provider, Tenant: selected.TenantID}
	}
	// The move does nothing to another tenant's Goal of the same name, so that hint stays out of the digest.
	to := manifest.Binding{Kind: pl.r.To.Kind, Tenant: pl.r.To.Tenant}
	hints, errHints := storeops.DescribeOtherUsers(ctx, pl.f.Goal(), manifest.Binding{}, to)
	affected, err := storeops.DescribeOtherUsers(ctx, pl.f.Goal(), from, manifest.Binding{})
	p.Effects = append(p.Effects, affected...)
	p.Notes = append(p.Notes, pl.previewNotesOnReturnToMarkdown(p)...)
	p.Notes = append(p.Notes, pl.previewNotesOnOptions()...)
	p.Notes = append(p.Notes, pl.previewNotesOnRehearsedMode(p)...)
	p.Notes = append(p.Notes, pl.previewNotesOnRehearsedFormat(ctx, p)...)
	for _, text := range append(hints, affected...) {
		p.Notes = append(p.Notes, Note{"Server", text})
	}
	return p, errors.Join(errHints, err)
}

// migrationCommands returns the commands that run migration steps, by name.
func migrationCommands() map[string]stepCommand {
	return map[string]stepCommand{
		request.CommandFreeze: {
			plan:       planner.planFreeze,
			prepare:    (*run).verifySource,
			needsLocks: true,
			perform:    (*run).performFreeze,
		},
		request.CommandImport:  {plan: planner.planImport, perform: (*run).performImport},
		request.CommandCompare: {plan: planner.planCompare, perform: (*run).performCompare},
		request.CommandPromote: {
			plan:       planner.planPromote,
			prepare:    (*run).verifyBothStores,
			needsLocks: true,
			perform:    (*run).performPromote,
		},
		request.CommandAbort:    {plan: planner.planAbort, needsLocks: true, perform: (*run).performAbort},
		request.CommandCutover:  {plan: planner.planCutover, perform: (*run).performCutoverOrRollback},
		request.CommandRollback: {plan: planner.planRollback, perform: (*run).performCutoverOrRollback},
	}
}

// movingCommands lists the commands that take the Goal out of its store or into a new one. If that store is
// in PostgreSQL, they check before the freeze that this runtime root may move the Goal.
var movingCommands = map[string]storeops.ServerMove{
	request.CommandFreeze:   storeops.OutOfServer,
	request.CommandCutover:  storeops.OutOfServer,
	request.CommandRollback: storeops.OutOfServer,
	request.CommandPromote:  storeops.IntoServer,
}

// Run previews or executes freeze, import, compare, promote, abort, cutover or rollback. The result
// lists the possible next commands.
func (f *Flow) Run(ctx context.Context, r request.Request) (Result, error) {
	c, known := migrationCommands()[r.Command]
	if !known {
		return Result{}, failure.Refuse(failure.KindUsage, "unknown_command", "there is no step %q", r.Command)
	}
	if err := f.validateAndSetDefaults(r); err != nil {
		return Result{}, err
	}
	observed, err := f.checkOwnedAndConsistent(ctx, r)
	if err != nil {
		return f.replayOutcomeOrRefuse(ctx, r, err)
	}
	if abort, err := f.planAbortWithoutManifest(ctx, r); abort != nil || err != nil {
		if err != nil {
			return f.addNextSteps(ctx, r, Result{}, err)
		}
		return f.Once(ctx, r, *abort)
	}
	ctx, endLoopX := check.Share(ctx)
	var result Result
	if r.Execute {
		result, err = f.executeUnderOperatorLock(ctx, r, func(op Operation) (Result, error) {
			return op.executeSteps(ctx, c, r)
		})
	} else {
		result, err = f.previewCommand(ctx, c, r, observed)
	}
	if err == nil && (r.Command == request.CommandCutover || r.Command == request.CommandPromote) {
		result.Notes = append(result.Notes, f.renderStateFileAfterImport(ctx, r, result)...)
		result.Notes = append(result.Notes, f.dropStorageTargetAfterImport(ctx, r, result)...)
	}
	result, err = f.addNextSteps(ctx, r, result, err)
	f.extendWaitPastLeases(result)
	fitRetryToEstimate(r, result, err)
	result, err = f.addLoopXCompatibility(ctx, r, result, err)
	if left := endLoopX(); left != nil {
		result.Notes = append(result.Notes, Note{
			Label: human.WarningLabel,
			Text:  "could not clean up after LoopX: " + failure.FirstLine(left),
		})
	}
	return result, err
}

func (f *Flow) previewCommand(
	ctx context.Context,
	c stepCommand,
	r request.Request,
	observed preflight.Observation,
) (Result, error) {
	seen, err := f.ReadState(ctx)
	if err != nil {
		return Result{}, err
	}
	if err := f.checkCommandMayBegin(r, seen); err != nil {
		return Result{}, err
	}
	plan, err := c.makePlan(ctx, planner{f, seen, r}, &observed)
	if err != nil {
		return Result{}, err
	}
	denied, err := storeops.PermissionHolds(f.Goal(), f.Principal)
	if err != nil {
		return Result{}, err
	}
	if r.Command == request.CommandRollback {
		planner{f, seen, r}.addDowntime(ctx, &plan)
	}
	plan.Summary = planner{f, seen, r}.summarizePlan(plan)
	plan.Notes = append(plan.Notes, f.previewNotesOnSizes(ctx, plan)...)
	result, err := f.buildPreviewResult(r, plan, denied...)
	result.Phase = seen.Snapshot.Phase()
	if len(result.Next) > 0 && plan.Manifest.IsZero() {
		result.Next[0].Do.Through = max(plan.liveStore().Cursor, plan.Target.Copied)
		result.Next[0].Do.MaxStall = cmp.Or(plan.stallLimit, r.MaxStall)
	}
	return result, err
}

// executeUnderOperatorLock calls runCommand under the operator lock, which admits one loopx-migrate command
// to a Goal at a time. It first refuses a user without a grant, even if an outcome is stored. It then returns
// the stored outcome, if there is one, instead of calling runCommand. It makes both checks again once it has
// the lock. The revoke command takes the same lock, so the grant lasts until the command ends.
func (f *Flow) executeUnderOperatorLock(
	ctx context.Context,
	r request.Request,
	runCommand func(Operation) (Result, error),
) (Result, error) {
	op, err := f.newOperation(r)
	if err != nil {
		return Result{}, err
	}
	if err := f.authorize(); err != nil {
		return Result{}, op.refuseWithoutGrant(ctx, err)
	}
	if result, done, err := op.replayOutcome(ctx); done {
		return result, err
	}
	unlock, err := f.takeOperatorLock(ctx, r.Command)
	if err != nil {
		return Result{}, err
	}
	if err := f.authorize(); err != nil { // the grant was revoked while waiting for the lock
		return Result{}, errors.Join(op.storeErrorIfFinal(ctx, err), unlock())
	}
	if result, done, err := op.replayOutcome(ctx); done {
		return result, errors.Join(err, unlock())
	}
	result, err := runCommand(op)
	if err = errors.Join(err, unlock()); err == nil {
		f.renderStateFileIfSaved(ctx, r, result)
	}
	return result, err
}

// takeOperatorLock keeps other loopx-migrate commands off the Goal, and returns the function that
// releases the lock. For most commands it also checks that the disk supports what they need.
func (f *Flow) takeOperatorLock(ctx context.Context, operation string) (func() error, error) {
	if err := atomicfile.MkdirAll(f.Folder.Dir(), 0o700); err != nil {
		return nil, err
	}
	lock, err := lockfile.AcquireKernel(ctx, f.Folder.OperatorLock(), f.LockWait, "loopx-migrate "+operation)
	if err != nil {
		return nil, err
	}
	if operation == request.CommandAbort || operation == request.CommandResume || operation == "prune" {
		return lock.Release, nil // these commands must work on a failing or full disk
	}
	if err := fscheck.Ensure(ctx, f.Folder.Dir()); err != nil {
		return nil, errors.Join(err, lock.Release())
	}
	return lock.Release, nil
}

// executeSteps runs or resumes a command's steps, records its completion in the manifest, and
// stores the outcome.
func (op Operation) executeSteps(ctx context.Context, c stepCommand, r request.Request) (result Result, err error) {
	run, err := op.beginRun(ctx, c, r)
	if run != nil {
		defer func() { result.begunOperation = op.OperationID }()
	}
	if err != nil && run != nil && !failure.AsRefusal(err).Kind.IsFinal() {
		return Result{}, err
	}
	if err != nil {
		return Result{}, op.storeOrExplainFailure(ctx, err, run)
	}
	// An earlier run completed, but did not store the outcome.
	if step := run.m.StepOf(op.Principal, r.OperationID); step != nil {
		if step.Command != r.Command || step.Fingerprint != op.Fingerprint {
			return Result{}, failure.Refuse(failure.KindConflict, "operation_identity_mismatch",
				"the operation id %s was already used for a different %s", r.OperationID, step.Command)
		}
		if err := op.checkStoreNotReplaced(ctx, run.m, step.Facts); err != nil {
			return Result{}, err
		}
		run.facts = step.Facts
		return op.storeCompletedOutcome(ctx, run, step.Phase)
	}
	if run.m.EnsureOwnership() { // it has added Manifest.Lead, which an older release did not write
		err = errors.Join(run.saveHostPaths(ctx), run.saveManifest())
	}
	if err == nil {
		err = c.perform(run, run.reportReads(ctx))
	}
	if err := errors.Join(err, run.releaseLoopXLocks()); err != nil {
		failed := Result{Report: run.report, Facts: run.facts, fittingLimit: run.estimate.Limit}
		if run.m.Export != nil && run.m.Intent == nil { // the current manifest no longer shows that
			failed.Effect = "the export was undone"
		}
		return failed, op.storeOrExplainFailure(ctx, err, run)
	}
	if err := op.recordCompletion(run); err != nil {
		return Result{}, op.storeOrExplainFailure(ctx, err, run)
	}
	return op.storeCompletedOutcome(ctx, run, run.m.Phase)
}

// storeOrExplainFailure returns the error that a failed command ends with. If the command changed nothing or
// was undone, it stores a final refusal as the outcome. If the manifest still records the command as
// unfinished, it stores nothing, so that a retry or resume can continue the command.
func (op Operation) storeOrExplainFailure(ctx context.Context, err error, run *run) error {
	err = run.explainFullDisk(err)
	if run == nil || run.m == nil || run.m.Intent == nil {
		return op.storeExplicitRefusal(ctx, err)
	}
	refusal := failure.AsRefusal(err)
	if refusal.Kind == failure.KindInterrupted {
		return refusal
	}
	left := &failure.Refusal{
		Kind:     failure.KindUnproved,
		Reason:   refusal.Reason,
		Sentence: refusal.Sentence,
		Holds:    refusal.Holds,
		Remedy:   refusal.Remedy,
		Err:      err,
	}
	if run.oldStoreWritable && refusal.Kind != failure.KindUnproved {
		left.Sentence = refusal.Sentence + "; the Goal is back in " + run.direction().fromKind.Called() +
			", and only the clean-up is left"
	}
	return left
}

// beginRun takes the locks that the command needs, saves the command's intent in the manifest, and returns
// the run. For a new operation, it first plans again; the plan must match the preview and have no open holds.
// For an interrupted operation, it reuses the saved intent. For a completed operation, it takes no lock, and
// returns a run with the manifest that records the completion.
//
// After an error, no lock is held and no new intent is saved. The run is then nil, unless an
// earlier run's intent remains.
func (op Operation) beginRun(ctx context.Context, c stepCommand, r request.Request) (*run, error) {
	seen, err := op.f.ReadState(ctx)
	if err != nil {
		return nil, err
	}
	recorded, err := op.findCompletionInManifests(seen)
	if err != nil {
		return nil, err
	}
	if recorded.Manifest != nil {
		return op.f.newRun(recorded, r), nil
	}
	if err := op.f.useRecordedStateFile(seen, r); err != nil {
		return nil, err
	}
	run := op.f.newRun(seen.Snapshot, r)
	if m := seen.Snapshot.Manifest; m != nil && m.Intent != nil && !mayOverrideIntent(r, m.Intent) {
		storeops.RefreshFromServer(ctx, run.g, m)
		err := errors.Join(checkIntentIsSameOperation(m.Intent, r, op.Fingerprint), run.flushInterruptedWrites(m))
		if err != nil {
			return nil, err
		}
		if run.foundPublished, err = op.f.findUnrecordedPublication(ctx, m); err != nil {
			return run, err
		}
		if err := run.checkNotUnfrozenByAbort(ctx); err != nil {
			return run, err
		}
		if err := run.checkNoThirdStoreIsLive(ctx, seen); err != nil {
			return run, err
		}
		run.resumedAt = op.f.Now()
		return run, run.prepareAndLock(ctx, c)
	}
	plan, err := op.f.checkPlanMatchesPreview(ctx, c, r, seen)
	if err != nil {
		return nil, err
	}
	run.sizes = plan.sizes
	run.oldVerified = plan.verifiedStore
	run.request.MaxStall = cmp.Or(r.MaxStall, plan.stallLimit)
	run.verifiedFiles = plan.verifiedFiles
	run.report = plan.report
	if run.m == nil || run.m.MigrationID != plan.MigrationID {
		run.m = cmp.Or(plan.export, newManifest(plan, seen.Snapshot))
		if err := run.continueOwnership(ctx, seen.Snapshot.Manifest); err != nil {
			return nil, err
		}
	}
	if err := run.saveURLOfRollback(ctx); err != nil {
		return nil, err
	}
	if err := run.prepareAndLock(ctx, c); err != nil {
		return nil, err
	}
	err = errors.Join(op.f.checkAuthorityUnchanged(ctx, seen), run.flushInterruptedWrites(seen.Snapshot.Manifest))
	if err == nil {
		if err = run.recordIntent(ctx, plan, op.Fingerprint); err != nil && r.Command == request.CommandAbort {
			err = run.abortWithoutSavingManifest(ctx, plan, err)
		}
	}
	if err != nil {
		return nil, errors.Join(err, run.releaseLoopXLocks())
	}
	return run, nil
}

// newManifest returns the manifest of the migration that plan begins.
func newManifest(plan Plan, before manifest.Snapshot) *manifest.Manifest {
	bind := func(s PlanSide) manifest.Binding {
		return manifest.Binding{Kind: s.Kind, Identity: s.Identity, Tenant: s.Tenant, Elsewhere: s.Elsewhere}
	}
	return &manifest.Manifest{
		SchemaVersion: manifest.SchemaVersion,
		MigrationID:   plan.MigrationID,
		GoalID:        plan.GoalID,
		Lead:          before.Ownership(),
		Phase:         manifest.PhasePlanned,
		Source:        bind(plan.Source),
		Previous:      lastPromotedMigrationID(before),
		Target:        bind(plan.Target),
		Retained:      plan.retained,
	}
}

// continueOwnership gives a new manifest the last record of the Goal in its own database, if the previous manifest,
// which may be nil, did not use that database.
func (r *run) continueOwnership(ctx context.Context, previous *manifest.Manifest) error {
	server := records.ServerOf(r.m)
	if server.Tenant == "" || records.UsesDatabase(previous, server.Identity, server.Tenant) {
		return nil
	}
	now, err := r.g.Stores.Glance(ctx, r.g.Live(server, driver.AccessReadOnly))
	if err != nil {
		return err
	}
	r.m.Lead = records.LastOwnership(r.f.Folder, previous, server.Tenant, now)
	return nil
}

// checkPlanMatchesPreview makes the plan again, and returns an error if it differs from the preview
// or has open holds.
func (f *Flow) checkPlanMatchesPreview(ctx context.Context, c stepCommand, r request.Request, seen observe.State) (Plan, error) {
	if err := f.checkCommandMayBegin(r, seen); err != nil {
		return Plan{}, err
	}
	plan, err := c.makePlan(ctx, planner{f, seen, r}, nil)
	if err != nil {
		return Plan{}, err
	}
	changed := CheckSamePlan(plan, r)
	if changed != nil && plan.damageToCopy != nil { // the damage is why the plan has changed
		return Plan{}, plan.damageToCopy
	}
	return plan, errors.Join(CheckHolds(plan), changed)
}

// CheckSamePlan returns a refusal unless p has the digest of the previewed plan that r names.
func CheckSamePlan(p Plan, r request.Request) error {
	digest, err := p.Digest()
	if err != nil || digest == r.PlanDigest {
		return err
	}
	return failure.Refuse(failure.KindConflict, "plan_changed", "%s", describeOtherDigest(r.PlanDigest))
}

func describeOtherDigest(given string) string {
	if wellFormed, _ := regexp.MatchString(`^sha256:[0-9a-f]{64}$`, given); !wellFormed {
		return "--plan-digest is incomplete or mistyped: a digest is sha256: and 64 hexadecimal digits"
	}
	return "the plan is not the one that was previewed: the Goal or the flags have changed"
}

// checkAuthorityUnchanged refuses to go on if the authority changed while the plan was made.
func (f *Flow) checkAuthorityUnchanged(ctx context.Context, before observe.State) error {
	seen, err := f.ReadState(ctx)
	if err != nil {
		return err
	}
	if seen.Verdict.Row != before.Verdict.Row || seen.Verdict.Identity != before.Verdict.Identity ||
		!bytes.Equal(seen.Observation.Selector.Text, before.Observation.Selector.Text) {
		changed := failure.Refuse(failure.KindConflict, "authority_changed",
			"the authority was %q and is now %q", before.Verdict.Row, seen.Verdict.Row)
		return observe.PreferReadError(seen.Observation, observe.PreferReadError(before.Observation, changed))
	}
	return nil
}

// mayOverrideIntent reports whether a command may begin although another one is unfinished. Only
// abort may, because it undoes whatever the other command did.
func mayOverrideIntent(r request.Request, intent *manifest.Intent) bool {
	return r.Command == request.CommandAbort && intent.Command != request.CommandAbort
}

func checkIntentIsSameOperation(intent *manifest.Intent, r request.Request, fingerprint authority.Digest) error {
	if intent.OperationID == r.OperationID && intent.Fingerprint == fingerprint {
		return nil
	}
	return failure.Refuse(failure.KindUnproved, "step_unfinished",
		"an earlier %s did not finish", request.Noun(intent.Command))
}

// CheckFinished returns a refusal if the manifest records a command that has begun and not finished. m
// may be nil.
func CheckFinished(m *manifest.Manifest) error {
	if m == nil || m.Intent == nil {
		return nil
	}
	return checkIntentIsSameOperation(m.Intent, request.Request{}, authority.Digest{})
}

// checkCommandMayBegin refuses a command that the manifest does not allow now.
func (f *Flow) checkCommandMayBegin(r request.Request, seen observe.State) error {
	if err := f.RequireManifest(seen.Snapshot.Manifest); err != nil {
		return err
	}
	m := seen.Snapshot.Manifest
	if m != nil && m.Intent != nil && r.Command != request.CommandAbort {
		if !r.Execute { // an execution holds the lock itself
			return cmp.Or(f.refuseIfStillRunning(), CheckFinished(m))
		}
		return CheckFinished(m)
	}
	if r.Command == request.CommandAbort && isFrozenByFinishedMove(seen.Observation.Selector, m) {
		return failure.Refuse(failure.KindRefused, "wrong_phase", "%s, and the frozen selector is from before that",
			describePhase(r.Command, m)).WithRemedy("`resume` writes the right selector")
	}
	// In any other phase, abort may undo this migration's freeze or an unfinished rollback.
	undoable := (m != nil && isFrozenByMigration(seen.Observation.Selector, m)) || records.IsRollingBack(m)
	if allowedInPhase(r.Command, seen.Snapshot.Phase()) || r.Command == request.CommandAbort && undoable {
		return f.useRecordedStateFile(seen, r)
	}
	if unknown, _ := f.env().IsUnknownGoal(seen.Observation); unknown && m == nil {
		return health.GoalNotFoundError()
	}
	return f.refuseInPhase(r.Command, seen)
}

// recordCompletion appends the finished command to the manifest's chain of steps, clears its mark
// as unfinished, and saves the manifest.
func (op Operation) recordCompletion(run *run) error {
	started := op.f.Now()
	if run.m.Intent != nil {
		started = run.m.Intent.At
		run.evidence["plan"] = run.m.Intent.PlanDigest.String()
	}
	if run.request.Command == request.CommandCutover && run.m.Fence != nil {
		run.facts["fence_id"] = run.m.Fence.ID
	}
	for _, kept := range run.m.Quarantine {
		leavesTarget := records.IsRollingBack(run.m) || run.request.Command == request.CommandAbort
		if kept.Kind == run.m.Target.Kind && leavesTarget {
			run.facts["quarantine"] = kept.Where
		}
	}
	finisher := ""
	if op.Principal != op.f.Principal {
		finisher = op.f.Principal
	}
	step := manifest.Step{
		Command:     run.request.Command,
		OperationID: run.request.OperationID,
		Fingerprint: op.Fingerprint,
		Principal:   op.Principal,
		FinishedBy:  finisher,
		Actor:       op.f.Actor,
		Phase:       run.m.Phase,
		StartedAt:   started,
		FinishedAt:  op.f.Now(),
		ResumedAt:   run.resumedAt,
		MaxStall:    run.request.MaxStall.Milliseconds(),
		Facts:       run.facts,
		Evidence:    run.evidence,
	}
	if err := run.m.AddStep(step); err != nil {
		return err
	}
	return run.clearIntent()
}
