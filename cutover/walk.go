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

// walk is a command on its way along the line: the record it changes and what it will have
// said.
type walk struct {
	f        *Flow
	g        *side.Goal
	snap     manifest.Snapshot
	m        *manifest.Manifest // == snap.Manifest, changed in place and saved
	request  Request
	facts    map[string]string
	evidence map[string]string
	report   *Report
	// old and new are what this run has proved of the two ends of the leg, nil for nothing.
	old, new *side.Proof
	// copied is the row of the old store up to which a way back brings the new one before the fence.
	copied authority.Bookmark
	// joins says that both were compared before the fence: behind it, equal digests of what came
	// since join that verdict.
	joins bool
	// reread says that this run has read both stores in full since an earlier one compared them.
	reread bool
	// unsaved says that the end is bound in memory only.
	unsaved bool
	// resumed is when a command that had died was taken up again, zero for one that did not.
	resumed time.Time
	// writer is who has to be refused behind the fence, nil as long as nobody stands ready.
	writer fence.Prober
	// held are LoopX's locks, nil when they are not held.
	held *fence.Held
	// agentsWait says that the locks stay held, and the selector suspended, until a store takes writes.
	agentsWait bool
	// resumeReaders ends that suspension, nil without one.
	resumeReaders func(selector []byte)
	// roundTrip is the time of one to the leg's server, zero without a server.
	roundTrip time.Duration
	// timer is nil unless this run found the Goal live and walks the whole line.
	timer *stallTimer
	// thawed says that an undo has let writers back into the old store.
	thawed bool
	// inDoubt says that the walk failed on a COMMIT without an answer.
	inDoubt bool
}

func (f *Flow) walk(snap manifest.Snapshot, r Request) *walk {
	return &walk{f: f, g: f.Goal(), snap: snap, m: snap.Manifest, request: r, facts: map[string]string{}, evidence: map[string]string{}}
}

// leg is the line walked one way: from is the store that takes writes when it begins, to the
// one that does in the end.
type leg struct {
	w        *walk
	from, to side.Store
	kind     authority.Kind // of from
	back     bool
	fenceID  string     // id of the frozen selector, and of the fence inside from
	rest     side.Place // where from rests after the exchange
	dropTo   side.Place // where to goes when the leg is given up
}

// leg is forward until a promotion is settled; all that begins then is the way back.
func (w *walk) leg() leg {
	source, target := w.g.Store(w.m, side.Source), w.g.Store(w.m, side.Target)
	id := "loopx-migrate:" + w.m.MigrationID
	if w.m.Promotion != nil && w.m.Promotion.FullReread {
		return leg{w: w, from: target, to: source, kind: w.m.Target.Kind, back: true, fenceID: id + ":rollback", rest: side.Quarantine, dropTo: side.Discarded}
	}
	return leg{w: w, from: source, to: target, kind: w.m.Source.Kind, fenceID: id, rest: side.Retired, dropTo: side.Quarantine}
}

// ready does the long reading and takes LoopX's locks, where the command wants them.
func (w *walk) ready(ctx context.Context, c command) error {
	if c.prepare != nil {
		if err := c.prepare(w, ctx); err != nil {
			return err
		}
	}
	if !c.locked {
		return nil
	}
	return w.lock(ctx)
}

// lock keeps LoopX's writers out until unlock.
func (w *walk) lock(ctx context.Context) error {
	if w.held != nil {
		return nil
	}
	request := fence.LockRequest{StateFile: w.f.Registration.StateFile, Wait: w.f.LockWait, Operation: "loopx-migrate " + w.request.Command}
	if w.g.Store(w.m, side.Source).Traits().Files {
		request.Legacy = &fence.LegacyLocks{Registry: w.f.Registration.Path}
	}
	held, err := fence.Lock(ctx, w.f.Place, request)
	if err == nil {
		w.held = held
	}
	return err
}

// unlock ends all waiting. Readers that were not forwarded to a store are refused.
func (w *walk) unlock() error {
	if w.resumeReaders != nil {
		w.resumeReaders(nil)
	}
	w.agentsWait, w.resumeReaders = false, nil
	if w.held == nil {
		return nil
	}
	held := w.held
	w.held = nil
	return held.Release()
}

// intend writes the intent. What a path of the operator's is, stays on this host.
func (w *walk) intend(plan Plan, fingerprint authority.Digest) error {
	digest, err := plan.Digest()
	if err != nil {
		return err
	}
	planDigest, err := authority.ParseDigest(digest[len("sha256:"):])
	if err != nil {
		return err
	}
	if w.m.Leads() || w.snap.Manifest == nil || w.snap.Manifest.MigrationID != w.m.MigrationID {
		if err := w.rememberHost(); err != nil {
			return err
		}
	}
	w.request.Demand.Limits(w.evidence)
	for _, a := range plan.Accepted {
		a.OperationID = w.request.OperationID
		w.m.Accepted = append(w.m.Accepted, a)
	}
	if plan.Command == CommandFreeze || plan.Command == CommandCutover {
		w.m.Mode = plan.Mode
	}
	w.m.Begin(manifest.Intent{Command: w.request.Command, OperationID: w.request.OperationID, Fingerprint: fingerprint,
		Principal: w.f.Principal, PlanDigest: planDigest, MaxStallMillis: w.request.MaxStall.Milliseconds(),
		Through: plan.through, Parity: intentParity(w.request.Parity), UpgradeJournal: w.request.UpgradeJournal, At: w.f.Now()})
	w.chooseFormats()
	return w.save()
}

func (w *walk) rememberHost() error {
	host, err := w.f.Folder.LoadHost()
	if err != nil {
		return err
	}
	host.RuntimeRoot = w.f.Place.Root()
	if w.leg().from.Traits().Files {
		host.StateFile = w.f.Registration.StateFile
	}
	if to := w.request.To; to.Elsewhere() {
		if host.Targets == nil {
			host.Targets = map[string]string{}
		}
		host.Targets[w.m.MigrationID] = to.Path
	}
	if w.f.Server != "" {
		host.Postgres = w.f.Server
	}
	if w.m.Served() {
		if err := w.f.Folder.Bind(&host, w.f.Now()); err != nil {
			return err
		}
	}
	return w.f.Folder.SaveHost(host)
}

// save writes the record as it stands and takes what was read back.
func (w *walk) save() error {
	snap, err := w.f.Folder.Save(w.snap, w.m)
	if err != nil {
		return err
	}
	w.unsaved = false
	*w.m = *snap.Manifest // the stores of the leg hold on to the same record
	w.snap = manifest.Snapshot{Manifest: w.m, Digest: snap.Digest}
	return nil
}

// dropIntent saves the record without the intent. Where that fails it still stands on disk.
func (w *walk) dropIntent() error {
	intent := w.m.Intent
	w.m.Intent = nil
	err := w.save()
	if err != nil {
		w.m.Intent = intent
	}
	return err
}

// on walks the steps that are left, up to the one a command ends after.
func (w *walk) on(ctx context.Context, last string) error {
	at := w.reached(ctx)
	for _, step := range Line() {
		if at == position.ReachedLive || step.Reaches > at {
			if err := step.do(w.leg(), ctx); err != nil {
				return err
			}
			w.timer.progress()
		}
		if step.Name == last {
			return nil
		}
	}
	return nil
}

// reached is how far the leg was walked: what the record says, and what the selector does.
// Each step sees for itself what it had done when a run died in the middle of it.
func (w *walk) reached(ctx context.Context) position.Reached {
	if w.leg().opened(ctx) {
		return position.ReachedExchanged
	}
	places := map[manifest.Phase]position.Reached{manifest.PhaseFrozen: position.ReachedClosed, manifest.PhaseTargetFenced: position.ReachedClosed,
		manifest.PhaseImported: position.ReachedLoaded, manifest.PhaseVerified: position.ReachedProved, manifest.PhaseExported: position.ReachedProved}
	return places[w.m.Phase]
}

// opened reports whether the selector is the one that the new store of the leg wants. On the way
// back an absent one may be that, or may have been removed by hand: then the target is still there.
func (l leg) opened(ctx context.Context) bool {
	v := fence.ReadSelector(l.w.f.Place)
	if !l.back {
		return selects(v, l.w.m)
	}
	if l.w.m.Rollback == nil || l.w.m.Phase != manifest.PhaseExported || !original(v, l.w.m) {
		return false
	}
	target := l.w.g.Stands(ctx, l.w.m, side.Target)
	gone := errors.Is(target.Err, authority.ErrMissing) || target.Asked && target.Err == nil && target.End.Cursor == 0 // a server answers without the Goal
	return v.State != fence.SelectorAbsent || !slices.Contains(target.At, side.OwnPlace) || gone
}

// whole walks the whole line within a stall budget. Until the selector names the new store
// everything can be taken back, and is, whatever it was that failed: nobody may wait behind a
// fence for an operator who is not there.
func (w *walk) whole(ctx context.Context) error {
	if w.halfUndone(ctx) {
		return w.finishUndo(ctx)
	}
	if accepted(w.m, hold.TargetRewound) {
		return w.asRetired(ctx)
	}
	if w.leg().failed() { // to undo it would drop the commits that the new store took
		return notAgain()
	}
	watched := ctx
	if w.reached(ctx) == position.ReachedLive && !ours(fence.ReadSelector(w.f.Place), w.m) {
		if err := w.ahead(ctx); err != nil {
			return w.giveUp(ctx, err)
		}
		if err := w.leg().tryDestinations(); err != nil {
			return w.giveUp(ctx, err)
		}
		if err := w.leg().writeJournalIdentity(); err != nil {
			return w.giveUp(ctx, err)
		}
		if err := w.leg().prepareFromFiles(ctx); err != nil {
			return w.giveUp(ctx, err)
		}
		w.timer, watched = startStall(ctx, w.request.MaxStall, w.roundTrip)
		defer w.timer.stop()
		w.g.Watch = func(p side.Progress) {
			w.timer.progress()
			w.f.Goal().Tell(p)
		}
	}
	err := w.refreeze(ctx)
	if err == nil {
		err = w.on(watched, StepSelected)
	}
	if err == nil {
		if err := w.timer.opening(ctx, w.leg().open); err != nil {
			return err
		}
		return w.leg().settle(ctx)
	}
	if w.m.Intent == nil || w.leg().opened(context.WithoutCancel(ctx)) {
		return err // it was taken back already, or it is published and there is nothing to take back
	}
	return w.giveUp(ctx, err)
}

// refreeze goes on with a run that died behind the fence: whoever looked meanwhile is kept out, and
// the frozen selector stands again where somebody took it away.
func (w *walk) refreeze(ctx context.Context) error {
	if at := w.reached(ctx); at == position.ReachedLive || at >= position.ReachedExchanged {
		return nil
	}
	if err := w.lock(ctx); err != nil {
		return err
	}
	return w.leg().freeze(ctx)
}

// stall is how long nobody could write, in milliseconds.
func stall(from, until time.Time) int64 { return max(0, until.Sub(from).Milliseconds()) }
