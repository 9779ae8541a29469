package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/side"
)

// recordStart puts down what is begun. The write stall counts from here, also over a crash.
func (d direction) recordStart(ctx context.Context) error {
	writer, agentsWait := d.chooseProber()
	d.run.prober, d.run.agentsWait = fence.Ready(ctx, writer), agentsWait
	if err := d.run.lock(ctx); err != nil {
		return err
	}
	now, id := fence.ReadSelector(d.run.f.Place), d.run.m.Intent.OperationID
	switch {
	case d.rollback && !selectsTarget(now, d.run.m) && !frozenByMigration(now, d.run.m):
		return selectorChangedError(now)
	case d.rollback && d.run.m.Rollback == nil:
		d.run.m.Rollback = &manifest.Rollback{OperationID: id, FenceID: d.fenceID, FrozenAt: d.run.f.Now()}
	case !d.rollback && d.run.m.Fence == nil:
		if d.from.Traits().Files {
			if _, err := side.FilesStill(d.run.g, d.run.m); err != nil {
				return err
			}
		}
		d.run.m.Selector = now.Original()
		d.run.m.Fence = &manifest.Fence{ID: d.fenceID, FrozenAt: d.run.f.Now()}
		if d.from.Traits().Files {
			d.run.m.Fence.Import = &manifest.Import{OperationID: id, PlanDigest: d.run.m.Intent.PlanDigest}
		}
	default:
		return nil
	}
	return d.run.saveManifest()
}

// freezeSelector publishes the frozen selector.
func (d direction) freezeSelector(ctx context.Context) error {
	if d.run.agentsWait {
		return d.suspendSelector(ctx)
	}
	frozen, err := fence.FrozenBy(d.run.m)
	if err != nil {
		return err
	}
	return fence.Freeze(d.run.f.Place, frozen)
}

// fenceOldStore fences the old store inside itself. Writers that are to wait stay locked out: one that got
// the lock would hold it while it waits for the selector.
func (d direction) fenceOldStore(ctx context.Context) error {
	if err := d.from.Close(ctx, d.fenceID, d.run.saveManifest); err != nil || d.run.agentsWait {
		return err
	}
	return d.run.unlock()
}

// recordLastCommit reads the old store again behind the fence and binds its end. Open work that began
// since the plan was made takes the fence back.
func (d direction) recordLastCommit(ctx context.Context) error {
	verified, err := d.verifyBehindFence(ctx)
	if err != nil {
		return err
	}
	var holds []hold.Hold
	switch {
	case d.to.Traits().Files:
		holds = hold.OpenWork(verified.Head, d.run.f.Now())
	case !d.rollback:
		// Added Todo fields are copied exactly; whether LoopX reads them was the plan's question.
		holds = slices.DeleteFunc(hold.Head(verified.Head, d.run.f.Place.GoalID(), verified.Identity), isAddedFieldsHold)
	}
	if left := hold.Unaccepted(holds, d.run.m.Accepted, false); len(left) > 0 {
		refusal := hold.Refuse(hold.KindRefused, left[0].Code,
			"%d new hold(s) appeared while the plan was made; the fence was removed, and nothing else was changed", len(left))
		refusal.Holds = left
		return refusal
	}
	if d.rollback {
		d.run.m.Rollback.RolledBackFrom, d.run.m.Phase = verified.Bound(d.run.m.Target), manifest.PhaseTargetFenced
	} else {
		d.run.m.Source, d.run.m.Phase = verified.Bound(d.run.m.Source), manifest.PhaseFrozen
		d.run.m.Fence.Consumers = side.Consumers(d.run.g, d.run.m, verified.Newest())
	}
	d.run.oldVerified = &verified
	local := d.run.timer != nil && !d.to.Traits().Fixed // until prove, such a run writes only in the migration's folder
	if d.run.pinUnsaved = local || d.run.preCompared && !d.isRollbackToServer(); d.run.pinUnsaved {
		return nil // prove saves it before a store moves; a run that dies earlier binds again
	}
	return d.run.saveManifest()
}

// isRollbackToServer reports a rollback into a server. Its load changes the retired store itself, which an abort
// can tell only from the saved phase.
func (d direction) isRollbackToServer() bool { return d.rollback && d.to.Traits().Fixed }

// preCopyIsCurrent reports whether nothing came since both were compared, so that nothing is left to do.
func (d direction) preCopyIsCurrent() bool {
	if d.isRollbackToServer() {
		return false // loading makes it a candidate again
	}
	bound := d.run.m.Source
	if d.rollback && d.run.m.Rollback != nil {
		bound = d.run.m.Rollback.RolledBackFrom
	}
	return d.run.preCompared && d.run.newVerified.End.Cursor == bound.Cursor && d.run.newVerified.Logical == bound.LogicalDigest
}

// copyRemainder brings the new store to the old one's end, and proves it by a full audit of its own,
// from an earlier proof of it if there is one.
func (d direction) copyRemainder(ctx context.Context) error {
	if d.preCopyIsCurrent() {
		if !d.rollback {
			d.run.m.Phase = manifest.PhaseImported
		}
		return nil
	}
	if d.rollback {
		return d.copyToSource(ctx, d.run.m.Rollback.RolledBackFrom.Cursor, side.AccessUntouched)
	}
	how := side.AccessUntouched
	if d.run.m.Phase == manifest.PhasePlanned {
		how = side.AccessLive // a database that is written all the time never rests
	}
	source, err := d.from.Ref(side.OwnPlace, how)
	if err != nil {
		return err
	}
	rows := side.Rows{From: source}
	if d.run.m.Copied != nil {
		rows.Proved = []authority.Bookmark{d.run.m.Copied.Bookmark}
	}
	copied, err := d.to.Load(ctx, rows)
	if err != nil {
		return err
	}
	candidate, err := d.verifyCandidate(ctx)
	if err != nil {
		return err
	}
	if err := bootstrap.Done(copied, candidate.Lineage); err != nil {
		return err
	}
	d.run.newVerified = &candidate
	d.run.m.Target = candidate.Bound(d.run.m.Target)
	d.run.m.Copied = &manifest.Copied{Bookmark: copied.End, TargetDigest: copied.Logical}
	d.run.facts["copied_through"], d.run.facts["logical_digest"] = copied.End.Cursor.String(), copied.Logical.String()
	d.run.evidence["candidate"] = copied.Logical.String()
	if d.run.m.Phase == manifest.PhasePlanned {
		return nil // over a live source it stays there
	}
	if err := side.SameEnd(d.run.m.Source, copied); err != nil {
		return err
	}
	d.run.m.Phase = manifest.PhaseImported
	return nil
}

// verifyCandidate audits the new store. Where the comparison follows in the same stall, its audit serves both.
func (d direction) verifyCandidate(ctx context.Context) (side.Proof, error) {
	if d.run.timer != nil && d.from.Traits().Files && d.to.Traits().Fixed {
		candidate, report, err := side.ProveByParity(ctx, d.run.g, d.run.m, d.run.request.Parity)
		if err == nil {
			d.run.report = &report
		}
		return candidate, err
	}
	staged, err := d.to.Ref(side.Staged, side.AccessUntouched)
	if err != nil {
		return side.Proof{}, err
	}
	return d.run.g.ProveCandidate(ctx, staged, d.run.newVerified)
}

// copyToSource brings the returning store to a row of the target. It is not loaded onto one that
// somebody wrote to after it was retired, unless that was accepted: then it is built anew.
func (d direction) copyToSource(ctx context.Context, through authority.Cursor, access side.Access) error {
	if d.to.Traits().Ahead && !side.Rebuilds(d.run.m) {
		retired, err := d.to.Now(side.AccessUntouched)
		if err != nil {
			return err
		}
		if trip, err := d.run.g.TripAt(ctx, d.run.m, retired, false); err != nil {
			return err
		} else if len(trip) > 0 {
			return hold.Refuse(hold.KindUnproved, hold.RetiredWritten,
				"%s (operation %q); it has to be accepted by name", trip[0].Detail, trip[0].OperationID)
		}
	}
	if d.to.Traits().Files {
		if err := d.run.lock(ctx); err != nil { // until they are opened
			return err
		}
	}
	target, err := d.from.Ref(side.OwnPlace, access)
	if err != nil {
		return err
	}
	target.Moving = access == side.AccessLive
	rows := side.Rows{From: target, Through: through, Proved: []authority.Bookmark{d.run.m.Target.End, d.run.preCopied}, Onto: d.run.newVerified}
	_, err = d.to.Load(ctx, rows)
	return err
}

// compareStores compares both, all of them, or joins what came since to the comparison that was made
// before the fence.
func (d direction) compareStores(ctx context.Context) error {
	if d.rollback {
		return d.compareForRollback(ctx)
	}
	if !d.run.preCompared {
		if err := d.run.recordVerdict(ctx); err != nil {
			return err
		}
	}
	d.run.m.Phase = manifest.PhaseVerified
	return d.run.saveManifest()
}

func (d direction) compareForRollback(ctx context.Context) error {
	staged, err := d.to.Ref(side.Staged, side.AccessUntouched)
	if err != nil {
		return err
	}
	from := d.run.m.Rollback.RolledBackFrom
	switch {
	case d.preCopyIsCurrent():
	case d.run.preCompared:
		whole, err := d.run.g.Prove(ctx, staged, d.run.newVerified, authority.Bookmark{})
		if err != nil {
			return err
		}
		if whole.End.Cursor != from.Cursor || whole.Logical != from.LogicalDigest {
			return exportDiffersError()
		}
		d.run.newVerified = &whole
	default:
		target, err := d.from.Ref(side.OwnPlace, side.AccessUntouched)
		if err != nil {
			return err
		}
		report, err := d.run.g.Compare(ctx, d.run.request.Parity, []string{string(staged.Kind), string(target.Kind)}, staged, target)
		if err != nil {
			return err
		}
		if d.run.report = &report; report.Verdict != parity.Qualified {
			return exportDiffersError()
		}
	}
	digest, err := manifest.DigestOf(d.run.report)
	if err != nil {
		return err
	}
	d.run.m.Rollback.Report, d.run.evidence["report"] = digest, digest.String()
	d.run.m.Rollback.Exported = uint64(from.Cursor - d.run.m.Source.Cursor)
	d.run.m.Phase = manifest.PhaseExported
	return d.run.saveManifest()
}

func exportDiffersError() error {
	return hold.Refuse(hold.KindUnproved, "export_differs", "the returning store and the target differ; the target has everything")
}

// installNewStore brings the new store to its place, behind the frozen selector. LoopX's locks keep out a
// writer that looked before the freeze; an old store with a fence inside refuses him by itself.
// A new store that was made over files which somebody wrote to since is made again.
func (d direction) installNewStore(ctx context.Context) error {
	if d.from.Traits().Bare || d.from.Traits().Files || d.to.Traits().Files {
		if err := d.run.lock(ctx); err != nil {
			return err
		}
	}
	if err := d.checkOldStoreUnchanged(ctx); err != nil {
		return err
	}
	if d.rollback {
		stale, err := d.run.g.Stale(d.run.m)
		if err != nil {
			return err
		}
		if stale {
			if err := d.copyRemainder(ctx); err != nil {
				return err
			}
			if err := d.compareStores(ctx); err != nil {
				return err
			}
		}
	}
	return d.run.direction().to.Enter(ctx)
}

// checkOldStoreUnchanged refuses an old store without a fence inside that somebody has written to.
func (d direction) checkOldStoreUnchanged(ctx context.Context) error {
	if !d.from.Traits().Bare {
		return nil
	}
	ref, err := d.from.Now(side.AccessUntouched)
	if err != nil {
		return err
	}
	if !d.rollback {
		return d.run.g.EndsAsBound(ctx, ref, d.run.m.Source)
	}
	err = d.run.g.EndsAsBound(ctx, ref, d.run.m.Rollback.RolledBackFrom)
	if refusal := (*hold.Refusal)(nil); errors.As(err, &refusal) {
		refusal.Reason = "target_moved_while_frozen"
	}
	return err
}

// retireOldStore takes the old store out of its place, and reads both back.
func (d direction) retireOldStore(ctx context.Context) error {
	if err := d.from.Leave(ctx, d.retireTo); err != nil {
		return err
	}
	if d.rollback && d.from.Traits().Fixed {
		d.run.timer.finishAnyway() // the undo would move the whole history back
	}
	if err := d.checkOldStoreUnchanged(ctx); err != nil {
		return err
	}
	inPlace, err := d.to.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil || d.rollback && d.to.Traits().Files {
		return err // they were read when they were written
	}
	verified := d.run.m.Target
	if d.rollback {
		if d.run.newVerified == nil { // by a run that died
			return d.verifyRestoredSource(ctx, inPlace)
		}
		verified = d.run.newVerified.Bound(d.run.m.Source)
	} else if d.run.newVerified == nil && d.run.report == nil && !d.run.bothVerified { // it was compared by a run that died
		return d.run.g.Holds(ctx, inPlace, verified)
	}
	d.run.g.Tell(side.Progress{Act: "verify", Arm: string(inPlace.Kind)})
	if err := d.run.g.EndsAsBound(ctx, inPlace, verified); abandonedWait(err) != nil {
		return err
	} else if err != nil {
		return hold.Refuse(hold.KindUnproved, "read_back_differs",
			"the %s store at its final place is not the one that was verified", inPlace.Kind)
	}
	return nil
}

// publishSelector lets LoopX go to the new store: this is the moment.
func (d direction) publishSelector(ctx context.Context) error {
	if err := d.checkNoOtherWriter(ctx); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	var err error
	if d.rollback {
		err = fence.Restore(d.run.f.Place, d.run.m.Selector)
	} else {
		err = fence.Select(d.run.f.Place, targetSelection(d.run.m))
	}
	if err == nil {
		d.run.forwardReaders(d.to)
	}
	return err
}

// unfenceNewStore lets everybody write to the new store, after a fresh look at who the authority is.
func (d direction) unfenceNewStore(ctx context.Context) error {
	if d.rollback {
		if err := d.to.Open(ctx, ""); err != nil {
			return err
		}
		d.run.m.Rollback.RestoredAt = d.run.f.Now()
		return d.run.unlock()
	}
	now, err := d.observePublished(ctx)
	if err != nil {
		return err
	}
	v := now.Authority()
	if d.run.m.Promotion != nil && !v.Blocked && v.Identity != d.run.m.Target.Identity {
		return d.finishSupersededPromotion(v.Row)
	}
	if v.Blocked || v.Kind != d.run.m.Target.Kind || v.Identity != d.run.m.Target.Identity {
		return hold.Refuse(hold.KindUnproved, "authority_not_published", "after publication the authority reads as %q", v.Row)
	}
	if d.run.m.Promotion == nil { // else it was recorded before the step died
		if err := d.to.Open(ctx, ""); err != nil {
			return err
		}
		if err := d.run.unlock(); err != nil { // writers need not wait for the record
			return err
		}
		return d.recordPromotion()
	}
	return d.run.unlock()
}

// observePublished reads the selector back. A server that this run has just read back is not asked again:
// the transaction that opens it checks its identity.
func (d direction) observePublished(ctx context.Context) (fence.Observation, error) {
	if d.run.timer == nil || !d.to.Traits().Fixed {
		return d.run.g.Observe(ctx)
	}
	return fence.Observe(ctx, d.run.f.Place, func(context.Context, fence.Selection) (authority.Identity, error) {
		return d.run.m.Target.Identity, nil
	})
}

// fencedAnswers are what a writer is told behind a frozen selector: this tool's model
// of one, and LoopX (docs/formats.md, "Answers").
var fencedAnswers = []string{"migration_frozen", "local_authority_selector_invalid"}

// verifyBehindFence proves the old store behind its fence. Meanwhile two writers try: a process that looks
// before it writes, and one that goes past every file and offers a real commit to a store with a
// fence inside. The process is waited for in any case: it must not write to a Goal given back.
func (d direction) verifyBehindFence(ctx context.Context) (p side.Proof, err error) {
	inPlace, err := d.from.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return p, err
	}
	try := sync.OnceValues(func() (manifest.Probe, error) { return cmp.Or(d.run.prober, d.run.f.Probes(d.fromKind)).Probe(ctx) })
	go func() {
		defer func() { _ = recover() }() // it panics again where it is waited for
		_, _ = try()
	}()
	defer func() {
		if found, failed := try(); err == nil {
			err = d.checkProbeRefused(found, failed)
		}
	}()
	if t := d.from.Traits(); t.Bare || t.Files {
		return d.run.g.Prove(ctx, inPlace, d.run.oldVerified, d.run.m.Intent.Through)
	}
	inPlace.Access = side.AccessWrite
	err = d.run.g.With(ctx, inPlace, func(store side.History) error {
		if p, err = d.run.g.ProveOpen(ctx, store, d.run.oldVerified, d.run.m.Intent.Through); err != nil {
			return err
		}
		return d.probeStoreFence(ctx, store, p.Newest())
	})
	return p, err
}

// checkProbeRefused judges the answer to the process. A write that went through is an incident: the fence
// does not hold.
func (d direction) checkProbeRefused(found manifest.Probe, err error) error {
	if err != nil {
		return err
	}
	d.run.m.Fence.Probes = append(d.run.m.Fence.Probes, found)
	d.run.facts["probe"] = found.By + ": " + found.Answer
	if !found.Refused {
		return d.recordFenceBreach(0)
	}
	if !slices.Contains(fencedAnswers, found.Answer) {
		return hold.Refuse(hold.KindUnproved, "probe_inconclusive",
			"a test write was refused, but not by this fence: %s", found.Answer)
	}
	return nil
}

func (d direction) probeStoreFence(ctx context.Context, store side.History, head authority.Head) (err error) {
	if len(head.Projection) == 0 { // the audit went on from a bookmark and met no row
		if head, err = store.Load(ctx); err != nil {
			return err
		}
	}
	_, tried := store.Commit(ctx, authority.CommitRequest{Expected: head.Revision,
		OperationID: "loopx-migrate-probe:" + d.run.m.Intent.OperationID, Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
	_, reason := authority.ReasonOf(tried)
	d.run.m.Fence.Probes = append(d.run.m.Fence.Probes, manifest.Probe{By: "commit", Arm: string(store.Kind()), Refused: tried != nil,
		Answer: string(reason), At: d.run.f.Now()})
	if tried == nil {
		return d.recordFenceBreach(head.Cursor + 1)
	}
	if reason != authority.ReasonTransactionFailed || d.from.Traits().Fixed && !strings.Contains(tried.Error(), authority.FenceMessage) {
		return tried // it was refused for another reason, which proves nothing
	}
	return nil
}

// recordFenceBreach puts on record that a write went through a fence.
func (d direction) recordFenceBreach(at authority.Cursor) error {
	const found = "a write went through the fence"
	d.run.m.Incidents = append(d.run.m.Incidents, manifest.Incident{Code: "fence_does_not_hold", Cursor: at, Detail: found, At: d.run.f.Now()})
	return hold.Refuse(hold.KindUnproved, "fence_does_not_hold", found)
}
