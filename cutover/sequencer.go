package cutover

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// run is a command on its way along the line: the record it changes and what it will have
// said.
type run struct {
	f        *Flow
	g        *side.Goal
	snap     manifest.Snapshot
	m        *manifest.Manifest // == snap.Manifest, changed in place and saved
	request  Request
	facts    map[string]string
	evidence map[string]string
	report   *Report
	// oldVerified and new are what this run has proved of the two ends of the leg, nil for nothing.
	oldVerified, newVerified *side.Proof
	// preCopied is the row of the old store up to which a way back brings the new one before the fence.
	preCopied authority.Bookmark
	// preCompared says that both were compared before the fence: behind it, equal digests of what came
	// since join that verdict.
	preCompared bool
	// bothVerified says that this run has read both stores in full since an earlier one compared them.
	bothVerified bool
	// pinUnsaved says that the end is bound in memory only.
	pinUnsaved bool
	// resumedAt is when a command that had died was taken up again, zero for one that did not.
	resumedAt time.Time
	// prober is who has to be refused behind the fence, nil as long as nobody stands ready.
	prober fence.Prober
	// locks are LoopX's locks, nil when they are not held.
	locks *fence.Held
	// agentsWait says that the locks stay held, and the selector suspended, until a store takes writes.
	agentsWait bool
	// resumeReaders ends that suspension, nil without one.
	resumeReaders func(selector []byte)
	// roundTrip is the time of one to the leg's server, zero without a server.
	roundTrip time.Duration
	// timer is nil unless this run found the Goal live and walks the whole line.
	timer *stallTimer
	// oldStoreWritable says that an undo has let writers back into the old store.
	oldStoreWritable bool
	// commitInDoubt says that the walk failed on a COMMIT without an answer.
	commitInDoubt bool
}

func (f *Flow) newRun(snap manifest.Snapshot, r Request) *run {
	return &run{f: f, g: f.Goal(), snap: snap, m: snap.Manifest, request: r, facts: map[string]string{}, evidence: map[string]string{}}
}

// direction is the line walked one way: from is the store that takes writes when it begins, to the
// one that does in the end.
type direction struct {
	run      *run
	from, to side.Store
	fromKind authority.Kind // of from
	rollback bool
	fenceID  string     // id of the frozen selector, and of the fence inside from
	retireTo side.Place // where from rests after the exchange
	abortTo  side.Place // where to goes when the leg is given up
}

// direction is forward until a promotion is settled; all that begins then is the way back.
func (r *run) direction() direction {
	source, target := r.g.Store(r.m, side.Source), r.g.Store(r.m, side.Target)
	id := "loopx-migrate:" + r.m.MigrationID
	if r.m.Promotion != nil && r.m.Promotion.FullReread {
		return direction{run: r, from: target, to: source, fromKind: r.m.Target.Kind, rollback: true, fenceID: id + ":rollback", retireTo: side.Quarantine, abortTo: side.Discarded}
	}
	return direction{run: r, from: source, to: target, fromKind: r.m.Source.Kind, fenceID: id, retireTo: side.Retired, abortTo: side.Quarantine}
}

// prepareAndLock does the long reading and takes LoopX's locks, where the command wants them.
func (r *run) prepareAndLock(ctx context.Context, c stepCommand) error {
	if c.prepare != nil {
		if err := c.prepare(r, ctx); err != nil {
			return err
		}
	}
	if !c.needsLocks {
		return nil
	}
	return r.lock(ctx)
}

// lock keeps LoopX's writers out until unlock.
func (r *run) lock(ctx context.Context) error {
	if r.locks != nil {
		return nil
	}
	request := fence.LockRequest{StateFile: r.f.Registration.StateFile, Wait: r.f.LockWait, Operation: "loopx-migrate " + r.request.Command}
	if r.g.Store(r.m, side.Source).Traits().Files {
		request.Legacy = &fence.LegacyLocks{Registry: r.f.Registration.Path}
	}
	held, err := fence.Lock(ctx, r.f.Place, request)
	if err == nil {
		r.locks = held
	}
	return err
}

// unlock ends all waiting. Readers that were not forwarded to a store are refused.
func (r *run) unlock() error {
	if r.resumeReaders != nil {
		r.resumeReaders(nil)
	}
	r.agentsWait, r.resumeReaders = false, nil
	if r.locks == nil {
		return nil
	}
	held := r.locks
	r.locks = nil
	return held.Release()
}

// recordIntent writes the intent. What a path of the operator's is, stays on this host.
func (r *run) recordIntent(plan Plan, fingerprint authority.Digest) error {
	digest, err := plan.Digest()
	if err != nil {
		return err
	}
	planDigest, err := authority.ParseDigest(digest[len("sha256:"):])
	if err != nil {
		return err
	}
	if r.m.Leads() || r.snap.Manifest == nil || r.snap.Manifest.MigrationID != r.m.MigrationID {
		if err := r.saveHostRecord(); err != nil {
			return err
		}
	}
	r.request.Demand.Limits(r.evidence)
	for _, a := range plan.Accepted {
		a.OperationID = r.request.OperationID
		r.m.Accepted = append(r.m.Accepted, a)
	}
	if plan.Command == CommandFreeze || plan.Command == CommandCutover {
		r.m.Mode = plan.Mode
	}
	r.m.Begin(manifest.Intent{Command: r.request.Command, OperationID: r.request.OperationID, Fingerprint: fingerprint,
		Principal: r.f.Principal, PlanDigest: planDigest, MaxStallMillis: r.request.MaxStall.Milliseconds(),
		Through: plan.pinned, Parity: intentParity(r.request.Parity), UpgradeJournal: r.request.UpgradeJournal, At: r.f.Now()})
	r.chooseFormats()
	return r.saveManifest()
}

func (r *run) saveHostRecord() error {
	host, err := r.f.Folder.LoadHost()
	if err != nil {
		return err
	}
	host.RuntimeRoot = r.f.Place.Root()
	if r.direction().from.Traits().Files {
		host.StateFile = r.f.Registration.StateFile
	}
	if to := r.request.To; to.Elsewhere() {
		if host.Targets == nil {
			host.Targets = map[string]string{}
		}
		host.Targets[r.m.MigrationID] = to.Path
	}
	if r.f.Server != "" {
		host.Postgres = r.f.Server
	}
	if r.m.Served() {
		if err := r.f.Folder.Bind(&host, r.f.Now()); err != nil {
			return err
		}
	}
	return r.f.Folder.SaveHost(host)
}

// saveManifest writes the record as it stands and takes what was read back.
func (r *run) saveManifest() error {
	snap, err := r.f.Folder.Save(r.snap, r.m)
	if err != nil {
		return err
	}
	r.pinUnsaved = false
	*r.m = *snap.Manifest // the stores of the leg hold on to the same record
	r.snap = manifest.Snapshot{Manifest: r.m, Digest: snap.Digest}
	return nil
}

// clearIntent saves the record without the intent. Where that fails it still stands on disk.
func (r *run) clearIntent() error {
	intent := r.m.Intent
	r.m.Intent = nil
	err := r.saveManifest()
	if err != nil {
		r.m.Intent = intent
	}
	return err
}

// runStepsThrough walks the steps that are left, up to the one a command ends after.
func (r *run) runStepsThrough(ctx context.Context, last string) error {
	at := r.completedStage(ctx)
	for _, step := range Line() {
		if at == position.ReachedLive || step.Reaches > at {
			if err := step.do(r.direction(), ctx); err != nil {
				return err
			}
			r.timer.noteProgress()
		}
		if step.Name == last {
			return nil
		}
	}
	return nil
}

// completedStage is how far the leg was walked: what the record says, and what the selector does.
// Each step sees for itself what it had done when a run died in the middle of it.
func (r *run) completedStage(ctx context.Context) position.Reached {
	if r.direction().newStoreSelected(ctx) {
		return position.ReachedExchanged
	}
	stages := map[manifest.Phase]position.Reached{manifest.PhaseFrozen: position.ReachedClosed, manifest.PhaseTargetFenced: position.ReachedClosed,
		manifest.PhaseImported: position.ReachedLoaded, manifest.PhaseVerified: position.ReachedProved, manifest.PhaseExported: position.ReachedProved}
	return stages[r.m.Phase]
}

// newStoreSelected reports whether the selector is the one that the new store of the leg wants. On the way
// back an absent one may be that, or may have been removed by hand: then the target is still there.
func (d direction) newStoreSelected(ctx context.Context) bool {
	v := fence.ReadSelector(d.run.f.Place)
	if !d.rollback {
		return selectsTarget(v, d.run.m)
	}
	if d.run.m.Rollback == nil || d.run.m.Phase != manifest.PhaseExported || !isOriginalSelector(v, d.run.m) {
		return false
	}
	target := d.run.g.Stands(ctx, d.run.m, side.Target)
	gone := errors.Is(target.Err, authority.ErrMissing) || target.Asked && target.Err == nil && target.End.Cursor == 0 // a server answers without the Goal
	return v.State != fence.SelectorAbsent || !slices.Contains(target.At, side.OwnPlace) || gone
}

// performMove walks the whole line within a stall budget. Until the selector names the new store
// everything can be taken back, and is, whatever it was that failed: nobody may wait behind a
// fence for an operator who is not there.
func (r *run) performMove(ctx context.Context) error {
	if r.undoWasInterrupted(ctx) {
		return r.finishUndo(ctx)
	}
	if intentAccepts(r.m, hold.TargetRewound) {
		return r.rollBackToRetired(ctx)
	}
	if r.direction().frozenAfterMismatch() { // to undo it would drop the commits that the new store took
		return republishError()
	}
	watched := ctx
	if r.completedStage(ctx) == position.ReachedLive && !frozenByMigration(fence.ReadSelector(r.f.Place), r.m) {
		if err := r.preCopy(ctx); err != nil {
			return r.undoAndExplain(ctx, err)
		}
		if err := r.direction().tryDestinations(); err != nil {
			return r.undoAndExplain(ctx, err)
		}
		if err := r.direction().writeJournalIdentity(); err != nil {
			return r.undoAndExplain(ctx, err)
		}
		if err := r.direction().prepareFromFiles(ctx); err != nil {
			return r.undoAndExplain(ctx, err)
		}
		r.timer, watched = startStall(ctx, r.request.MaxStall, r.roundTrip)
		defer r.timer.stop()
		r.g.Watch = func(p side.Progress) {
			r.timer.noteProgress()
			r.f.Goal().Tell(p)
		}
	}
	err := r.restoreFreeze(ctx)
	if err == nil {
		err = r.runStepsThrough(watched, StepSelected)
	}
	if err == nil {
		if err := r.timer.unfenceWithRetry(ctx, r.direction().unfenceNewStore); err != nil {
			return err
		}
		return r.direction().verifyAndFinish(ctx)
	}
	if r.m.Intent == nil || r.direction().newStoreSelected(context.WithoutCancel(ctx)) {
		return err // it was taken back already, or it is published and there is nothing to take back
	}
	return r.undoAndExplain(ctx, err)
}

// restoreFreeze goes on with a run that died behind the fence: whoever looked meanwhile is kept out, and
// the frozen selector stands again where somebody took it away.
func (r *run) restoreFreeze(ctx context.Context) error {
	if at := r.completedStage(ctx); at == position.ReachedLive || at >= position.ReachedExchanged {
		return nil
	}
	if err := r.lock(ctx); err != nil {
		return err
	}
	return r.direction().freezeSelector(ctx)
}

// stallMillis is how long nobody could write, in milliseconds.
func stallMillis(from, until time.Time) int64 { return max(0, until.Sub(from).Milliseconds()) }
