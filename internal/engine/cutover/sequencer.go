package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/downtime"
	"github.com/loopx-project/loopx-migrate/internal/store/footprint"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// run is one process's execution of a command's steps. It holds the manifest being changed, the
// locks, and the facts for the result.
type run struct {
	f        *Flow
	g        *storeops.Goal
	snap     manifest.Snapshot
	m        *manifest.Manifest // same as snap.Manifest; changed in place, then saved
	request  request.Request
	facts    map[string]string
	evidence map[string]string
	report   *parity.Report
	notes    []Note
	// oldVerified and newVerified say how far this run has verified the old and the new store. Each is nil if
	// this run has not verified that store.
	oldVerified, newVerified *storeops.Verification
	// verifiedFiles is the result of reading the live Markdown files, or nil.
	verifiedFiles *storeops.Verification
	// estimate is the downtime that was expected just before the freeze.
	estimate downtime.Estimate
	// cursors is the last result of readConsumers, or nil.
	cursors *consumerCursors
	// preCopied is the last commit that was copied before the freeze, by a rollback or from a retained history.
	preCopied authority.Bookmark
	// comparedBeforeFreeze says that the stores were compared during the pre-copy. Matching digests then
	// suffice for the commits made since.
	comparedBeforeFreeze bool
	// bothVerified says that this run has verified both stores in full, after an earlier run
	// compared them.
	bothVerified bool
	// lastCommitUnsaved says that the old store's last commit is recorded in m, but not yet saved to disk.
	lastCommitUnsaved bool
	// resumedAt is when this run resumed an interrupted command; zero in a command's first run.
	resumedAt time.Time
	// foundPublished says that the new store had taken commits when this run resumed the command.
	foundPublished bool
	// prober is the test writer that the freeze must refuse; nil until step 1 has prepared it.
	prober fence.Prober
	// locks are LoopX's locks; nil while this run does not hold them.
	locks *fence.Held
	// agentsWait says that agents wait during the downtime instead of being refused: the run keeps
	// LoopX's locks and blocks readers of the selector until a store takes writes.
	agentsWait bool
	// resumeReaders releases the readers that are blocked on the selector, giving them its new
	// content; nil if none are blocked.
	resumeReaders func(selector []byte)
	// roundTrip is the measured round-trip time to the PostgreSQL server; zero without a server.
	roundTrip time.Duration
	// timer enforces the stall limit. It is nil unless this run began the downtime.
	timer *stallTimer
	// oldStoreWritable says that an undo has let writers back into the old store.
	oldStoreWritable bool
	// commitInDoubt says that the run failed on a COMMIT that the server did not answer.
	commitInDoubt bool

	sizes *footprint.History // from the plan; may be nil
}

func (f *Flow) newRun(snap manifest.Snapshot, r request.Request) *run {
	return &run{
		f:        f,
		g:        f.Goal(),
		snap:     snap,
		m:        snap.Manifest,
		request:  r,
		facts:    map[string]string{},
		evidence: r.Demand.AddDigests(map[string]string{}), // also if it continues an interrupted run
	}
}

// beganDowntime reports whether this run is a cutover or a rollback that found the Goal live.
func (r *run) beganDowntime() bool { return r.timer != nil }

// direction gives the steps their two stores. from is the old store, which takes writes at the
// start, and to is the new store. They are source and target in a migration, and the reverse in a
// rollback.
type direction struct {
	run      *run
	from, to storeops.Endpoint
	fromKind authority.Kind
	rollback bool
	fenceID  string            // id of the frozen selector and of the old store's fence
	retireTo storeops.Location // where step 8 moves the old store
	abortTo  storeops.Location // where an abort moves the new store
}

// direction returns the direction of the steps: source to target until the promotion has finished
// step 11, and the rollback's direction after that.
func (r *run) direction() direction {
	source, target := r.g.Endpoint(r.m, storeops.Source), r.g.Endpoint(r.m, storeops.Target)
	if manifest.IsPromotionFinished(r.m) {
		return direction{
			run:      r,
			from:     target,
			to:       source,
			fromKind: r.m.Target.Kind,
			rollback: true,
			fenceID:  fenceid.OfRollback(r.m.MigrationID),
			retireTo: storeops.Quarantine,
			abortTo:  storeops.Discarded,
		}
	}
	return direction{
		run:      r,
		from:     source,
		to:       target,
		fromKind: r.m.Source.Kind,
		fenceID:  fenceid.Of(r.m.MigrationID),
		retireTo: storeops.Retired,
		abortTo:  storeops.Quarantine,
	}
}

// prepareAndLock runs the command's slow preparation, and then takes LoopX's locks if the command
// needs them from the start.
func (r *run) prepareAndLock(ctx context.Context, c stepCommand) error {
	if c.prepare != nil {
		if err := c.prepare(r, ctx); err != nil {
			return err
		}
	}
	if !c.needsLocks {
		return nil
	}
	return r.takeLoopXLocks(ctx)
}

// takeLoopXLocks keeps LoopX's writers out until releaseLoopXLocks.
func (r *run) takeLoopXLocks(ctx context.Context) error {
	if r.locks != nil {
		return nil
	}
	request := fence.LockRequest{
		StateFile: r.f.Registration.StateFile,
		Wait:      r.f.LockWait,
		Operation: "loopx-migrate " + r.request.Command,
	}
	if r.g.Endpoint(r.m, storeops.Source).Traits().IsMarkdown {
		request.Legacy = &fence.LegacyLocks{Registry: r.f.Registration.Path}
	}
	held, err := fence.Lock(ctx, r.f.Place, request)
	if err == nil {
		r.locks = held
	}
	return err
}

// releaseLoopXLocks releases LoopX's locks and any readers that wait on the selector. Readers that
// were not forwarded to a store are refused.
func (r *run) releaseLoopXLocks() error {
	if r.resumeReaders != nil {
		r.resumeReaders(nil)
	}
	r.agentsWait = false
	r.resumeReaders = nil
	if r.locks == nil {
		return nil
	}
	held := r.locks
	r.locks = nil
	return held.Release()
}

// recordIntent saves in the manifest that the command has begun, with everything that resume needs. File
// paths are saved in a separate file for this host, because the manifest may be shared with others.
func (r *run) recordIntent(ctx context.Context, plan Plan, fingerprint authority.Digest) error {
	digest, err := plan.Digest()
	if err != nil {
		return err
	}
	planDigest, err := authority.ParseDigest(digest[len("sha256:"):])
	if err != nil {
		return err
	}
	if r.m.EnsureOwnership() || r.snap.Manifest == nil || r.snap.Manifest.MigrationID != r.m.MigrationID {
		if err := r.saveHostPaths(ctx); err != nil {
			return err
		}
	}
	for _, a := range plan.Accepted {
		a.OperationID = r.request.OperationID
		r.m.Accepted = append(r.m.Accepted, a)
	}
	if plan.Command == request.CommandFreeze || plan.Command == request.CommandCutover {
		r.m.Mode = plan.Mode
	}
	r.m.Begin(manifest.Intent{
		Command:        r.request.Command,
		OperationID:    r.request.OperationID,
		Fingerprint:    fingerprint,
		Principal:      r.f.Principal,
		PlanDigest:     planDigest,
		MaxStallMillis: r.request.MaxStall.Milliseconds(),
		Through:        plan.pinned,
		Parity:         parityOptionsToManifest(r.request.Parity),
		UpgradeJournal: r.request.UpgradeJournal,
		At:             r.f.Now(),
	})
	r.chooseStoreFileFormats()
	return r.saveManifest()
}

func (r *run) saveHostPaths(ctx context.Context) error {
	host, err := r.f.Folder.LoadHost()
	if err != nil {
		return err
	}
	host.RuntimeRoot = r.f.Place.Root()
	host.Registry = cmp.Or(r.f.Registration.Path, host.Registry) // --all may have no other way to the project
	if r.direction().from.Traits().IsMarkdown || r.m.Export != nil {
		host.StateFile = r.f.Registration.StateFile
	}
	if to := r.request.To; to.Elsewhere() {
		if host.Targets == nil {
			host.Targets = map[string]string{}
		}
		host.Targets[r.m.MigrationID] = to.Path
	}
	if r.f.Server != "" {
		host.Postgres = pgurl.Effective(r.f.Server) // the hook and the service lack this process's PG variables
	}
	if r.m.UsesServer() {
		err := errors.Join(r.f.Folder.EnsureRootID(&host, r.f.Now()), r.forgetLostServerAt(ctx, host.Postgres))
		if err != nil {
			return err
		}
	}
	return r.f.Folder.SaveHost(host)
}

// saveManifest writes the manifest, and continues with the version that was read back.
func (r *run) saveManifest() error {
	snap, err := r.f.Folder.Save(r.snap, r.m)
	if err != nil {
		return err
	}
	r.lastCommitUnsaved = false
	*r.m = *snap.Manifest // update in place: the storeops.Endpoint values share this pointer
	r.snap = manifest.Snapshot{Manifest: r.m, Digest: snap.Digest}
	return nil
}

// clearIntent saves the manifest without the mark of an unfinished command. If that fails, it keeps
// the mark in memory too, to match the disk.
func (r *run) clearIntent() error {
	intent := r.m.Intent
	r.m.Intent = nil
	save := r.saveManifest
	if r.m.Export != nil {
		save = r.closeExport
	}
	err := save()
	if err != nil {
		r.m.Intent = intent
	}
	return err
}

// addIncident adds an incident to the manifest, without saving it. cursor is zero if it concerns no commit.
func (r *run) addIncident(code string, cursor authority.Cursor, detail string) {
	r.m.Incidents = append(r.m.Incidents, manifest.Incident{Code: code, Cursor: cursor, Detail: detail, At: r.f.Now()})
}

// runStepsThrough runs the remaining steps, up to and including the one whose name is lastStep.
func (r *run) runStepsThrough(ctx context.Context, lastStep string) error {
	at := r.completedStage(ctx)
	for _, step := range Steps() {
		if at == states.StageLive || step.Reaches > at {
			if err := step.do(r.direction(), ctx); err != nil {
				return err
			}
			r.reportStep()
		}
		if step.Name == lastStep {
			return nil
		}
	}
	return nil
}

// reportStep reports the end of a step as progress. The step may have frozen or unfrozen the Goal, which the progress
// line must show even if no history is read next.
func (r *run) reportStep() { r.g.ReportProgress(progress.Report{Act: progress.StepDone}) }

// reportReads returns a context in which every read of a history is reported as this run's progress.
func (r *run) reportReads(ctx context.Context) context.Context {
	arm := string(r.direction().fromKind)
	g := r.g // a pooled connection can keep the context, which must not keep the run and its locks
	return progress.With(ctx, func(at authority.Cursor) {
		g.ReportProgress(progress.Report{Act: "verify", Arm: arm, Done: uint64(at)})
	})
}

// stageOfFrozenPhase has the phases in which the manifest calls the Goal frozen, each with the stage that it records.
var stageOfFrozenPhase = map[manifest.Phase]states.Stage{
	manifest.PhaseFrozen:       states.StageFrozen,
	manifest.PhaseTargetFenced: states.StageFrozen,
	manifest.PhaseImported:     states.StageCopied,
	manifest.PhaseVerified:     states.StageCompared,
	manifest.PhaseExported:     states.StageCompared,
}

// completedStage returns how far the steps have come, from the manifest's phase and the selector.
// Steps after that stage may be partly done; each one detects that itself.
func (r *run) completedStage(ctx context.Context) states.Stage {
	if r.direction().wasPublished(ctx) {
		return states.StageInstalled
	}
	return stageOfFrozenPhase[r.m.Phase]
}

// wasPublished reports whether the new store was published, and so may have taken commits. A promotion counts
// even if the selector has since been lost or replaced.
func (d direction) wasPublished(ctx context.Context) bool {
	return d.run.foundPublished || records.PromotionAwaitsVerification(d.run.m) || d.selectorNamesNewStore(ctx)
}

// selectorNamesNewStore reports whether the selector leads LoopX to the new store. In a rollback, a missing
// selector is ambiguous: the Goal may have had none before the migration, or someone may have deleted it by
// hand. A missing selector counts only if the target has left its default location.
func (d direction) selectorNamesNewStore(ctx context.Context) bool {
	selector := d.run.readSelector(ctx)
	if !d.rollback {
		return selectorNamesTarget(selector, d.run.m)
	}
	if d.run.m.Rollback == nil || d.run.m.Phase != manifest.PhaseExported ||
		!observe.IsOriginalSelector(selector, d.run.m) {
		return false
	}
	target := d.run.g.LocateStore(ctx, d.run.m, storeops.Target)
	// A server that no longer has the Goal reports cursor 0 instead of an error.
	isEmpty := target.Asked && target.Err == nil && target.End.Cursor == 0
	gone := errors.Is(target.Err, authority.ErrMissing) || isEmpty
	return selector.State != fence.SelectorAbsent || !slices.Contains(target.At, storeops.DefaultLocation) || gone
}

// performCutoverOrRollback runs the pre-copy and all steps of a cutover or a rollback, within the
// stall limit. Any failure before the new store is published is undone at once, so that agents do
// not wait for an absent operator.
func (r *run) performCutoverOrRollback(ctx context.Context) error {
	if r.undoWasInterrupted(ctx) {
		return r.finishUndo(ctx)
	}
	if intentGivesUpTarget(r.m) {
		return r.rollBackWithoutCopying(ctx)
	}
	if r.direction().isFrozenAfterMismatch() { // do not undo: that would drop the commits that the new store took
		return refuseToPublishAgain()
	}
	watched := ctx
	if r.completedStage(ctx) == states.StageLive && !isFrozenByMigration(fence.ReadSelector(r.f.Place), r.m) {
		if err := r.prepareForFreeze(ctx); err != nil {
			return r.undoAndExplain(ctx, err)
		}
		r.timer, watched = startStallTimer(ctx, r.request.MaxStall, r.roundTrip, r.estimate.Silent)
		defer r.timer.stop()
		r.g.Watch = r.timer.watchProgress(r.f.Goal().ReportProgress)
	}
	err := r.refreezeForResume(ctx)
	if err == nil {
		err = r.runStepsThrough(watched, StepPublishSelector)
	}
	if err == nil {
		if err := r.timer.unfenceNewStoreWithRetry(ctx, r.direction().unfenceNewStore); err != nil {
			return err
		}
		r.reportStep()
		return r.direction().verifyAndFinish(ctx)
	}
	if r.m.Intent == nil || r.direction().wasPublished(context.WithoutCancel(ctx)) {
		return err // already undone, or published and therefore too late to undo
	}
	return r.undoAndExplain(ctx, err)
}

// prepareForFreeze does the part of a cutover or rollback that needs no downtime.
func (r *run) prepareForFreeze(ctx context.Context) error {
	if err := r.setAbandonedCopyAside(ctx); err != nil {
		return err
	}
	if err := r.preCopy(ctx); err != nil {
		return err
	}
	if err := r.direction().recheckTargetSchema(ctx); err != nil {
		return err
	}
	if err := r.direction().testRenamesBetweenFolders(); err != nil {
		return err
	}
	if err := r.direction().writeJournalIdentity(); err != nil {
		return err
	}
	if err := r.direction().stageJournalIdentity(); err != nil {
		return err
	}
	return r.direction().prepareMarkdownCutover(ctx)
}

// refreezeForResume prepares to resume a run that was interrupted while the Goal was frozen. It
// takes LoopX's locks again, and freezes the selector again in case it was removed meanwhile.
func (r *run) refreezeForResume(ctx context.Context) error {
	if at := r.completedStage(ctx); at == states.StageLive || at >= states.StageInstalled {
		return nil
	}
	if err := r.takeLoopXLocks(ctx); err != nil {
		return err
	}
	return r.direction().freezeSelector(ctx)
}

// stallMillis returns the downtime between two instants in milliseconds, and 0 if the clock went
// backwards.
func stallMillis(from, until time.Time) int64 { return max(0, until.Sub(from).Milliseconds()) }
