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

// write puts down what is begun. The write stall counts from here, also over a crash.
func (l leg) write(ctx context.Context) error {
	writer, agentsWait := l.testWriter()
	l.w.writer, l.w.agentsWait = fence.Ready(ctx, writer), agentsWait
	if err := l.w.lock(ctx); err != nil {
		return err
	}
	now, id := fence.ReadSelector(l.w.f.Place), l.w.m.Intent.OperationID
	switch {
	case l.back && !selects(now, l.w.m) && !ours(now, l.w.m):
		return selectorMoved(now)
	case l.back && l.w.m.Rollback == nil:
		l.w.m.Rollback = &manifest.Rollback{OperationID: id, FenceID: l.fenceID, FrozenAt: l.w.f.Now()}
	case !l.back && l.w.m.Fence == nil:
		if l.from.Traits().Files {
			if _, err := side.FilesStill(l.w.g, l.w.m); err != nil {
				return err
			}
		}
		l.w.m.Selector = now.Original()
		l.w.m.Fence = &manifest.Fence{ID: l.fenceID, FrozenAt: l.w.f.Now()}
		if l.from.Traits().Files {
			l.w.m.Fence.Import = &manifest.Import{OperationID: id, PlanDigest: l.w.m.Intent.PlanDigest}
		}
	default:
		return nil
	}
	return l.w.save()
}

// freeze publishes the frozen selector.
func (l leg) freeze(ctx context.Context) error {
	if l.w.agentsWait {
		return l.suspend(ctx)
	}
	frozen, err := fence.FrozenBy(l.w.m)
	if err != nil {
		return err
	}
	return fence.Freeze(l.w.f.Place, frozen)
}

// close fences the old store inside itself. Writers that are to wait stay locked out: one that got
// the lock would hold it while it waits for the selector.
func (l leg) close(ctx context.Context) error {
	if err := l.from.Close(ctx, l.fenceID, l.w.save); err != nil || l.w.agentsWait {
		return err
	}
	return l.w.unlock()
}

// bind reads the old store again behind the fence and binds its end. Open work that began
// since the plan was made takes the fence back.
func (l leg) bind(ctx context.Context) error {
	behind, err := l.behind(ctx)
	if err != nil {
		return err
	}
	var holds []hold.Hold
	switch {
	case l.to.Traits().Files:
		holds = hold.OpenWork(behind.Head, l.w.f.Now())
	case !l.back:
		// Added Todo fields are copied exactly; whether LoopX reads them was the plan's question.
		holds = slices.DeleteFunc(hold.Head(behind.Head, l.w.f.Place.GoalID(), behind.Identity), addedFields)
	}
	if left := hold.Unaccepted(holds, l.w.m.Accepted, false); len(left) > 0 {
		refusal := hold.Refuse(hold.KindRefused, left[0].Code,
			"%d new hold(s) appeared while the plan was made; the fence was removed, and nothing else was changed", len(left))
		refusal.Holds = left
		return refusal
	}
	if l.back {
		l.w.m.Rollback.RolledBackFrom, l.w.m.Phase = behind.Bound(l.w.m.Target), manifest.PhaseTargetFenced
	} else {
		l.w.m.Source, l.w.m.Phase = behind.Bound(l.w.m.Source), manifest.PhaseFrozen
		l.w.m.Fence.Consumers = side.Consumers(l.w.g, l.w.m, behind.Newest())
	}
	l.w.old = &behind
	local := l.w.timer != nil && !l.to.Traits().Fixed // until prove, such a run writes only in the migration's folder
	if l.w.unsaved = local || l.w.joins && !l.intoServer(); l.w.unsaved {
		return nil // prove saves it before a store moves; a run that dies earlier binds again
	}
	return l.w.save()
}

// intoServer reports a rollback into a server. Its load changes the retired store itself, which an abort
// can tell only from the saved phase.
func (l leg) intoServer() bool { return l.back && l.to.Traits().Fixed }

// level reports whether nothing came since both were compared, so that nothing is left to do.
func (l leg) level() bool {
	if l.intoServer() {
		return false // loading makes it a candidate again
	}
	bound := l.w.m.Source
	if l.back && l.w.m.Rollback != nil {
		bound = l.w.m.Rollback.RolledBackFrom
	}
	return l.w.joins && l.w.new.End.Cursor == bound.Cursor && l.w.new.Logical == bound.LogicalDigest
}

// load brings the new store to the old one's end, and proves it by a full audit of its own,
// from an earlier proof of it if there is one.
func (l leg) load(ctx context.Context) error {
	if l.level() {
		if !l.back {
			l.w.m.Phase = manifest.PhaseImported
		}
		return nil
	}
	if l.back {
		return l.loadBack(ctx, l.w.m.Rollback.RolledBackFrom.Cursor, side.AccessUntouched)
	}
	how := side.AccessUntouched
	if l.w.m.Phase == manifest.PhasePlanned {
		how = side.AccessLive // a database that is written all the time never rests
	}
	source, err := l.from.Ref(side.OwnPlace, how)
	if err != nil {
		return err
	}
	rows := side.Rows{From: source}
	if l.w.m.Copied != nil {
		rows.Proved = []authority.Bookmark{l.w.m.Copied.Bookmark}
	}
	copied, err := l.to.Load(ctx, rows)
	if err != nil {
		return err
	}
	candidate, err := l.proveCandidate(ctx)
	if err != nil {
		return err
	}
	if err := bootstrap.Done(copied, candidate.Lineage); err != nil {
		return err
	}
	l.w.new = &candidate
	l.w.m.Target = candidate.Bound(l.w.m.Target)
	l.w.m.Copied = &manifest.Copied{Bookmark: copied.End, TargetDigest: copied.Logical}
	l.w.facts["copied_through"], l.w.facts["logical_digest"] = copied.End.Cursor.String(), copied.Logical.String()
	l.w.evidence["candidate"] = copied.Logical.String()
	if l.w.m.Phase == manifest.PhasePlanned {
		return nil // over a live source it stays there
	}
	if err := side.SameEnd(l.w.m.Source, copied); err != nil {
		return err
	}
	l.w.m.Phase = manifest.PhaseImported
	return nil
}

// proveCandidate audits the new store. Where the comparison follows in the same stall, its audit serves both.
func (l leg) proveCandidate(ctx context.Context) (side.Proof, error) {
	if l.w.timer != nil && l.from.Traits().Files && l.to.Traits().Fixed {
		candidate, report, err := side.ProveByParity(ctx, l.w.g, l.w.m, l.w.request.Parity)
		if err == nil {
			l.w.report = &report
		}
		return candidate, err
	}
	staged, err := l.to.Ref(side.Staged, side.AccessUntouched)
	if err != nil {
		return side.Proof{}, err
	}
	return l.w.g.ProveCandidate(ctx, staged, l.w.new)
}

// loadBack brings the returning store to a row of the target. It is not loaded onto one that
// somebody wrote to after it was retired, unless that was accepted: then it is built anew.
func (l leg) loadBack(ctx context.Context, through authority.Cursor, access side.Access) error {
	if l.to.Traits().Ahead && !side.Rebuilds(l.w.m) {
		retired, err := l.to.Now(side.AccessUntouched)
		if err != nil {
			return err
		}
		if trip, err := l.w.g.TripAt(ctx, l.w.m, retired, false); err != nil {
			return err
		} else if len(trip) > 0 {
			return hold.Refuse(hold.KindUnproved, hold.RetiredWritten,
				"%s (operation %q); it has to be accepted by name", trip[0].Detail, trip[0].OperationID)
		}
	}
	if l.to.Traits().Files {
		if err := l.w.lock(ctx); err != nil { // until they are opened
			return err
		}
	}
	target, err := l.from.Ref(side.OwnPlace, access)
	if err != nil {
		return err
	}
	target.Moving = access == side.AccessLive
	rows := side.Rows{From: target, Through: through, Proved: []authority.Bookmark{l.w.m.Target.End, l.w.copied}, Onto: l.w.new}
	_, err = l.to.Load(ctx, rows)
	return err
}

// prove compares both, all of them, or joins what came since to the comparison that was made
// before the fence.
func (l leg) prove(ctx context.Context) error {
	if l.back {
		return l.proveBack(ctx)
	}
	if !l.w.joins {
		if err := l.w.verdict(ctx); err != nil {
			return err
		}
	}
	l.w.m.Phase = manifest.PhaseVerified
	return l.w.save()
}

func (l leg) proveBack(ctx context.Context) error {
	staged, err := l.to.Ref(side.Staged, side.AccessUntouched)
	if err != nil {
		return err
	}
	from := l.w.m.Rollback.RolledBackFrom
	switch {
	case l.level():
	case l.w.joins:
		whole, err := l.w.g.Prove(ctx, staged, l.w.new, authority.Bookmark{})
		if err != nil {
			return err
		}
		if whole.End.Cursor != from.Cursor || whole.Logical != from.LogicalDigest {
			return exportDiffers()
		}
		l.w.new = &whole
	default:
		target, err := l.from.Ref(side.OwnPlace, side.AccessUntouched)
		if err != nil {
			return err
		}
		report, err := l.w.g.Compare(ctx, l.w.request.Parity, []string{string(staged.Kind), string(target.Kind)}, staged, target)
		if err != nil {
			return err
		}
		if l.w.report = &report; report.Verdict != parity.Qualified {
			return exportDiffers()
		}
	}
	digest, err := manifest.DigestOf(l.w.report)
	if err != nil {
		return err
	}
	l.w.m.Rollback.Report, l.w.evidence["report"] = digest, digest.String()
	l.w.m.Rollback.Exported = uint64(from.Cursor - l.w.m.Source.Cursor)
	l.w.m.Phase = manifest.PhaseExported
	return l.w.save()
}

func exportDiffers() error {
	return hold.Refuse(hold.KindUnproved, "export_differs", "the returning store and the target differ; the target has everything")
}

// enter brings the new store to its place, behind the frozen selector. LoopX's locks keep out a
// writer that looked before the freeze; an old store with a fence inside refuses him by itself.
// A new store that was made over files which somebody wrote to since is made again.
func (l leg) enter(ctx context.Context) error {
	if l.from.Traits().Bare || l.from.Traits().Files || l.to.Traits().Files {
		if err := l.w.lock(ctx); err != nil {
			return err
		}
	}
	if err := l.endsAsBound(ctx); err != nil {
		return err
	}
	if l.back {
		stale, err := l.w.g.Stale(l.w.m)
		if err != nil {
			return err
		}
		if stale {
			if err := l.load(ctx); err != nil {
				return err
			}
			if err := l.prove(ctx); err != nil {
				return err
			}
		}
	}
	return l.w.leg().to.Enter(ctx)
}

// endsAsBound refuses an old store without a fence inside that somebody has written to.
func (l leg) endsAsBound(ctx context.Context) error {
	if !l.from.Traits().Bare {
		return nil
	}
	ref, err := l.from.Now(side.AccessUntouched)
	if err != nil {
		return err
	}
	if !l.back {
		return l.w.g.EndsAsBound(ctx, ref, l.w.m.Source)
	}
	err = l.w.g.EndsAsBound(ctx, ref, l.w.m.Rollback.RolledBackFrom)
	if refusal := (*hold.Refusal)(nil); errors.As(err, &refusal) {
		refusal.Reason = "target_moved_while_frozen"
	}
	return err
}

// leave takes the old store out of its place, and reads both back.
func (l leg) leave(ctx context.Context) error {
	if err := l.from.Leave(ctx, l.rest); err != nil {
		return err
	}
	if l.back && l.from.Traits().Fixed {
		l.w.timer.finishAnyway() // the undo would move the whole history back
	}
	if err := l.endsAsBound(ctx); err != nil {
		return err
	}
	inPlace, err := l.to.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil || l.back && l.to.Traits().Files {
		return err // they were read when they were written
	}
	proved := l.w.m.Target
	if l.back {
		if l.w.new == nil { // by a run that died
			return l.carries(ctx, inPlace)
		}
		proved = l.w.new.Bound(l.w.m.Source)
	} else if l.w.new == nil && l.w.report == nil && !l.w.reread { // it was compared by a run that died
		return l.w.g.Holds(ctx, inPlace, proved)
	}
	l.w.g.Tell(side.Progress{Act: "verify", Arm: string(inPlace.Kind)})
	if err := l.w.g.EndsAsBound(ctx, inPlace, proved); waitedFor(err) != nil {
		return err
	} else if err != nil {
		return hold.Refuse(hold.KindUnproved, "read_back_differs",
			"the %s store at its final place is not the one that was verified", inPlace.Kind)
	}
	return nil
}

// publish lets LoopX go to the new store: this is the moment.
func (l leg) publish(ctx context.Context) error {
	if err := l.exclusive(ctx); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	var err error
	if l.back {
		err = fence.Restore(l.w.f.Place, l.w.m.Selector)
	} else {
		err = fence.Select(l.w.f.Place, selection(l.w.m))
	}
	if err == nil {
		l.w.forwardReaders(l.to)
	}
	return err
}

// open lets everybody write to the new store, after a fresh look at who the authority is.
func (l leg) open(ctx context.Context) error {
	if l.back {
		if err := l.to.Open(ctx, ""); err != nil {
			return err
		}
		l.w.m.Rollback.RestoredAt = l.w.f.Now()
		return l.w.unlock()
	}
	now, err := l.observePublished(ctx)
	if err != nil {
		return err
	}
	v := now.Authority()
	if l.w.m.Promotion != nil && !v.Blocked && v.Identity != l.w.m.Target.Identity {
		return l.closeMoved(v.Row)
	}
	if v.Blocked || v.Kind != l.w.m.Target.Kind || v.Identity != l.w.m.Target.Identity {
		return hold.Refuse(hold.KindUnproved, "authority_not_published", "after publication the authority reads as %q", v.Row)
	}
	if l.w.m.Promotion == nil { // else it was recorded before the step died
		if err := l.to.Open(ctx, ""); err != nil {
			return err
		}
		if err := l.w.unlock(); err != nil { // writers need not wait for the record
			return err
		}
		return l.promoted()
	}
	return l.w.unlock()
}

// observePublished reads the selector back. A server that this run has just read back is not asked again:
// the transaction that opens it checks its identity.
func (l leg) observePublished(ctx context.Context) (fence.Observation, error) {
	if l.w.timer == nil || !l.to.Traits().Fixed {
		return l.w.g.Observe(ctx)
	}
	return fence.Observe(ctx, l.w.f.Place, func(context.Context, fence.Selection) (authority.Identity, error) {
		return l.w.m.Target.Identity, nil
	})
}

// fencedAnswers are what a writer is told behind a frozen selector: this tool's model
// of one, and LoopX (docs/formats.md, "Answers").
var fencedAnswers = []string{"migration_frozen", "local_authority_selector_invalid"}

// behind proves the old store behind its fence. Meanwhile two writers try: a process that looks
// before it writes, and one that goes past every file and offers a real commit to a store with a
// fence inside. The process is waited for in any case: it must not write to a Goal given back.
func (l leg) behind(ctx context.Context) (p side.Proof, err error) {
	inPlace, err := l.from.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return p, err
	}
	try := sync.OnceValues(func() (manifest.Probe, error) { return cmp.Or(l.w.writer, l.w.f.Probes(l.kind)).Probe(ctx) })
	go func() {
		defer func() { _ = recover() }() // it panics again where it is waited for
		_, _ = try()
	}()
	defer func() {
		if found, failed := try(); err == nil {
			err = l.refused(found, failed)
		}
	}()
	if t := l.from.Traits(); t.Bare || t.Files {
		return l.w.g.Prove(ctx, inPlace, l.w.old, l.w.m.Intent.Through)
	}
	inPlace.Access = side.AccessWrite
	err = l.w.g.With(ctx, inPlace, func(store side.History) error {
		if p, err = l.w.g.ProveOpen(ctx, store, l.w.old, l.w.m.Intent.Through); err != nil {
			return err
		}
		return l.probeInside(ctx, store, p.Newest())
	})
	return p, err
}

// refused judges the answer to the process. A write that went through is an incident: the fence
// does not hold.
func (l leg) refused(found manifest.Probe, err error) error {
	if err != nil {
		return err
	}
	l.w.m.Fence.Probes = append(l.w.m.Fence.Probes, found)
	l.w.facts["probe"] = found.By + ": " + found.Answer
	if !found.Refused {
		return l.broken(0)
	}
	if !slices.Contains(fencedAnswers, found.Answer) {
		return hold.Refuse(hold.KindUnproved, "probe_inconclusive",
			"a test write was refused, but not by this fence: %s", found.Answer)
	}
	return nil
}

func (l leg) probeInside(ctx context.Context, store side.History, head authority.Head) (err error) {
	if len(head.Projection) == 0 { // the audit went on from a bookmark and met no row
		if head, err = store.Load(ctx); err != nil {
			return err
		}
	}
	_, tried := store.Commit(ctx, authority.CommitRequest{Expected: head.Revision,
		OperationID: "loopx-migrate-probe:" + l.w.m.Intent.OperationID, Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
	_, reason := authority.ReasonOf(tried)
	l.w.m.Fence.Probes = append(l.w.m.Fence.Probes, manifest.Probe{By: "commit", Arm: string(store.Kind()), Refused: tried != nil,
		Answer: string(reason), At: l.w.f.Now()})
	if tried == nil {
		return l.broken(head.Cursor + 1)
	}
	if reason != authority.ReasonTransactionFailed || l.from.Traits().Fixed && !strings.Contains(tried.Error(), authority.FenceMessage) {
		return tried // it was refused for another reason, which proves nothing
	}
	return nil
}

// broken puts on record that a write went through a fence.
func (l leg) broken(at authority.Cursor) error {
	const found = "a write went through the fence"
	l.w.m.Incidents = append(l.w.m.Incidents, manifest.Incident{Code: "fence_does_not_hold", Cursor: at, Detail: found, At: l.w.f.Now()})
	return hold.Refuse(hold.KindUnproved, "fence_does_not_hold", found)
}
