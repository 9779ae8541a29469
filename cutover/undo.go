package cutover

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// undoSteps walks a leg back to where it began: the old store returns to its place, the new one goes
// out of it, the selector is what it was, and then the old store's own fence goes. Nothing is
// opened before the old store is proved to hold what was bound. If the new store cannot be set
// aside, the old one is opened all the same, and the error leaves the rest to resume.
func (r *run) undoSteps(ctx context.Context, to side.Place) (err error) {
	d := r.direction()
	defer func() {
		if err == nil && r.facts["left_behind"] == "" { // writers do not wait for the reading
			err = errors.Join(r.unlock(), side.List(ctx, r.g, r.m, d.to, to))
		}
	}()
	if d.recordedFenceID() == "" { // no fence is on record: whoever is the authority stays it
		err := d.setNewStoreAside(ctx, to)
		if d.rollback { // an earlier build fenced the target before it said so
			err = errors.Join(err, d.from.Open(ctx, d.fenceID))
		}
		return err
	}
	v := fence.ReadSelector(r.f.Place)
	sourcePublished := d.rollback && d.newStoreSelected(ctx) // the source was published and is lost
	if !frozenByMigration(v, r.m) && !d.selectsOldStore(v) && !sourcePublished && (v.State == fence.SelectorSelection || v.State == fence.SelectorFrozen) {
		return selectorChangedError(v) // one that is gone or unreadable serves nobody, and both stores are proved
	}
	bounded := r.timer.undoContext(ctx)
	if err := d.restoreOldStore(bounded); err != nil {
		return err
	}
	// This run saw the server's copy closed and never opened it, so writers need not wait for that server.
	unfreezeFirst := r.timer != nil && d.to.Traits().Fixed
	if unfreezeFirst {
		if err := errors.Join(d.unfreezeOldStore(ctx), r.unlock()); err != nil || to == side.Staged {
			return err
		}
	}
	cleanup := d.setNewStoreAside(ctx, to)
	if cleanup == nil && to == side.Discarded && !d.rollback {
		r.m.Copied = nil // nothing can go on with it
	}
	if unfreezeFirst || cleanup != nil && d.newStoreMayTakeWrites(sourcePublished) {
		return cleanup
	}
	return errors.Join(d.unfreezeOldStore(bounded), cleanup)
}

// newStoreMayTakeWrites reports whether the old store has to stay closed until the new one is set aside. Other hosts
// may use a server that was published, and LoopX goes to a journal between the selector's removal and the writer fence's.
func (d direction) newStoreMayTakeWrites(selected bool) bool {
	m := d.run.m
	switch to := d.to.Traits(); {
	case to.Fixed && d.rollback:
		return selected || !m.Rollback.RestoredAt.IsZero()
	case to.Fixed:
		return m.Promotion != nil
	case to.Bare && d.from.Traits().Files:
		there, err := side.Exists(d.run.f.Place.Journal())
		return there || err != nil
	}
	return false
}

// restoreOldStore returns the old store to its place and proves that it holds what was bound.
func (d direction) restoreOldStore(ctx context.Context) error {
	r, bound := d.run, d.run.m.Source
	if d.rollback {
		bound = r.m.Rollback.RolledBackFrom
	}
	if r.commitInDoubt { // a COMMIT that is still on its way could fence the store after it was found open
		if err := side.AwaitServer(ctx, d.from); err != nil {
			return err
		}
	}
	if err := side.Return(ctx, r.g, r.m, d.from, bound); err != nil || bound.Cursor == 0 || r.m.Phase == manifest.PhasePlanned {
		return err
	}
	if d.from.Traits().Files { // they never moved, and a proof would only read their copy, which may be what failed
		return nil
	}
	// This run proved the history a moment ago. To read it again would make the stall as long as the history.
	if t := d.from.Traits(); t.Follows && r.timer.expired() || t.Fixed && r.timer != nil {
		inPlace, err := d.from.Ref(side.OwnPlace, side.AccessUntouched)
		if err == nil {
			err = r.g.EndsAsBound(ctx, inPlace, bound)
		}
		if err == nil || isTransient(err) {
			return err
		}
	}
	return side.GoesOn(ctx, r.g, r.m, d.from, d.fenceID, bound)
}

// setNewStoreAside takes the new store of a leg out of use that is given up. One that is somebody else's by
// now is left behind, and the record says so. So is a candidate that cannot be reached: it never
// was selected.
func (d direction) setNewStoreAside(ctx context.Context, to side.Place) error {
	err := d.to.Leave(ctx, to)
	refusal := hold.AsRefusal(err)
	foreign := refusal.Kind == hold.KindConflict && (d.rollback || d.run.m.Promotion == nil)
	loopXWouldUse := d.to.Traits().Bare && !d.run.m.Target.Elsewhere && !d.run.m.Selector.Present // without a selector LoopX goes to a journal
	unusable := refusal.Kind == hold.KindUnreachable || refusal.Reason == "loopx_migrate_not_installed"
	if err == nil || !foreign && (!unusable || loopXWouldUse || d.run.m.Promotion != nil) {
		return err
	}
	code, left := "candidate_left_behind", d.run.m.Target
	if d.rollback {
		code, left = "source_left_behind", d.run.m.Source
	}
	d.run.m.Incidents = append(d.run.m.Incidents, manifest.Incident{Code: code, Cursor: left.Cursor,
		Detail: string(left.Kind) + ": " + refusal.Reason, At: d.run.f.Now()})
	d.run.facts["left_behind"] = string(left.Kind)
	return nil
}

// recordedFenceID is the fence of the leg, empty while none was on record.
func (d direction) recordedFenceID() string {
	if d.rollback && d.run.m.Rollback == nil || !d.rollback && d.run.m.Fence == nil {
		return ""
	}
	return d.fenceID
}

// unfreezeOldStore lets everybody write to the old store again: the selector is the one it wants, and
// then its own fence goes.
func (d direction) unfreezeOldStore(ctx context.Context) error {
	publish := d.restoreSourceSelector
	if d.rollback {
		publish = func() error { return fence.Select(d.run.f.Place, targetSelection(d.run.m)) }
	}
	if err := publish(); err != nil {
		return err
	}
	err := d.from.Open(ctx, d.fenceID)
	if d.run.oldStoreWritable = err == nil; d.run.oldStoreWritable {
		d.run.forwardReaders(d.from)
	}
	return err
}

// restoreSourceSelector puts the selector back that the source had. Without one LoopX goes to the journal, but
// not while anything stands at the database's place: then the source is named outright.
func (d direction) restoreSourceSelector() error {
	m := d.run.m
	if m.Selector.Present || d.from.Traits().Files || m.Source.Identity == "" {
		return fence.Restore(d.run.f.Place, m.Selector)
	}
	if taken, err := side.Exists(d.run.f.Place.Database()); err == nil && !taken {
		return fence.Restore(d.run.f.Place, m.Selector)
	}
	d.run.facts["selector"] = "names the source: something else is at another store's place"
	return fence.Select(d.run.f.Place, fence.Selection{Provider: d.run.m.Source.Kind, GoalID: d.run.m.GoalID,
		StoreIdentity: d.run.m.Source.Identity, TenantID: d.run.m.Source.Tenant})
}

// undoAndExplain undoes a walk of the whole line that failed, and says what came of both.
func (r *run) undoAndExplain(ctx context.Context, failure error) error {
	r.commitInDoubt = errors.Is(failure, authority.ErrAmbiguous)
	why, expired := r.timer.explainFailure(failure), r.timer.expired()
	err := r.undoAndClearIntent(ctx, why)
	switch wait := abandonedWait(err); {
	case wait != nil && !r.oldStoreWritable && r.direction().recordedFenceID() != "":
		return writersBlockedError("the "+r.request.Command+" was aborted, but PostgreSQL could not be opened for writes again", wait)
	case wait != nil && r.oldStoreWritable:
		return hold.Refuse(hold.KindUnproved, "step_unfinished",
			"agents can write again, but the copy in PostgreSQL could not be cleaned up: %v; run resume", wait)
	case expired && err != nil:
		return err // not everything was undone
	}
	return errors.Join(why, err)
}

// undoAndClearIntent undoes a leg that failed, and closes the command: the old store is live again,
// and what was loaded is there to go on with, where anything can.
func (r *run) undoAndClearIntent(ctx context.Context, why error) error {
	ctx = context.WithoutCancel(ctx)
	if r.pinUnsaved {
		_ = r.saveManifest() // lets resume recognise an interrupted undo; a full disk must not prevent the undo
	}
	to := side.Staged
	if d := r.direction(); d.rollback || d.from.Traits().Files {
		to = side.Discarded
	}
	if err := r.undoSteps(ctx, to); err != nil {
		return err
	}
	r.recordUndo(hold.AsRefusal(why).Reason)
	return errors.Join(r.unlock(), r.clearIntent())
}

// recordUndo takes from the record what a leg that was undone had put there.
func (r *run) recordUndo(why string) {
	r.m.TurnBack(r.direction().rollback, manifest.Undone{Command: r.request.Command, OperationID: r.request.OperationID, Why: why, At: r.f.Now()})
}

// undoWasInterrupted reports whether a run died while it undid the leg: the record says that nobody
// may write, and the selector is the one that the old store wants.
func (r *run) undoWasInterrupted(ctx context.Context) bool {
	frozenPhases := map[manifest.Phase]bool{manifest.PhaseFrozen: true, manifest.PhaseImported: true, manifest.PhaseVerified: true,
		manifest.PhaseTargetFenced: true, manifest.PhaseExported: true}
	v, d := fence.ReadSelector(r.f.Place), r.direction()
	return frozenPhases[r.m.Phase] && !d.newStoreSelected(ctx) && d.selectsOldStore(v)
}

// selectsOldStore reports whether the selector is the one that the old store of the leg wants.
func (d direction) selectsOldStore(v fence.SelectorView) bool {
	if d.rollback {
		return selectsTarget(v, d.run.m)
	}
	source := d.run.m.Source // restore names it outright beside a store that could not be set aside
	return isOriginalSelector(v, d.run.m) || v.State == fence.SelectorSelection && v.Selection.StoreIdentity == source.Identity
}

// finishUndo finishes an undo that died.
func (r *run) finishUndo(ctx context.Context) error {
	d := r.direction()
	candidate := "the copy is kept for the next try"
	if d.rollback || d.from.Traits().Files {
		candidate = "the copy is set aside"
	}
	if d.to.Traits().Files { // agents may be writing the state file that the undo puts back
		if err := r.lock(ctx); err != nil {
			return err
		}
	}
	undone := hold.Refuse(hold.KindRefused, r.request.Command+"_undone",
		"the %s was interrupted while it was being undone; agents can write again, and %s", r.request.Command, candidate)
	if err := r.undoAndClearIntent(ctx, undone); err != nil {
		return err
	}
	return undone
}

// performAbort gives a migration up, or the way back of one: the store that had the Goal before has it
// again, with every commit.
func (r *run) performAbort(ctx context.Context) error {
	v := fence.ReadSelector(r.f.Place)
	if frozenByMigration(v, r.m) {
		r.recoverFreezeRecord(v) // the record may be from before the freeze
	}
	d := r.direction()
	if r.m.Fence != nil && v.State == fence.SelectorSelection && !selectsTarget(v, r.m) && !isOriginalSelector(v, r.m) && !d.selectsOldStore(v) {
		r.m.Phase, r.m.Previous = manifest.PhaseAborted, "" // a third store leads: the record is closed, and no store is touched
		r.facts["authority"] = string(v.Selection.Provider)
		return nil
	}
	if err := d.checkNoCommitsLost(ctx); err != nil {
		return err
	}
	if err := r.undoSteps(ctx, d.abortTo); err != nil {
		return err
	}
	now, err := r.g.Observe(ctx)
	if err != nil {
		return err
	}
	old := r.m.Source.Kind
	if d.rollback {
		old = r.m.Target.Kind
	}
	if v := now.Authority(); d.recordedFenceID() != "" && (v.Blocked || v.Kind != old) {
		return hold.Refuse(hold.KindUnproved, "authority_not_restored", "after the abort the authority reads as %q", v.Row)
	}
	r.facts["authority"] = string(old)
	if d.rollback {
		r.recordUndo(manifest.GivenUp)
		return nil
	}
	r.m.Phase, r.m.Promotion, r.m.Tripwires = manifest.PhaseAborted, nil, nil
	return nil
}

// checkNoCommitsLost lets a leg that turned out to be wrong be given up only while no commit would
// be lost with it, or while all that would be were accepted by where the store ends. The old store
// then refuses a retry of what it lacks, where it can.
func (d direction) checkNoCommitsLost(ctx context.Context) error {
	ends, err := d.run.f.lastAbandonedCursor(ctx, d.run.m)
	if err != nil || ends == "" {
		return err
	}
	if slices.ContainsFunc(d.run.m.Accepted, func(a manifest.Accepted) bool { return a.Hold == hold.CommitsLost && a.Record == ends }) {
		reserved, err := side.ReserveRest(ctx, d.run.g, d.run.m)
		if reserved > 0 {
			d.run.facts["reserved_operations"] = strconv.Itoa(reserved)
		}
		return err
	}
	return hold.Refuse(hold.KindRefused, hold.CommitsLost, "the store to be abandoned took commits and ends at cursor %s", ends)
}

// lastAbandonedCursor is where a store ends that took commits after it was opened and is to be given
// up: it was found wrong, or it was lost, and then nobody can say what it took. Empty for none.
func (f *Flow) lastAbandonedCursor(ctx context.Context, m *manifest.Manifest) (string, error) {
	end, bound, lost := side.Target, m.Target.Cursor, false
	switch back := m.Rollback; {
	case f.promotionFrozenAgain(m):
	case back != nil && f.newRun(manifest.Snapshot{Manifest: m}, Request{}).direction().newStoreSelected(ctx):
		end, bound = side.Source, back.RolledBackFrom.Cursor
		lost = m.Intent == nil || m.Intent.Command != CommandAbort // which sets it aside itself
	case back != nil && !back.RestoredAt.IsZero() && m.Phase == manifest.PhaseExported:
		end, bound = side.Source, back.RolledBackFrom.Cursor
	default:
		return "", nil
	}
	store := f.Goal().Stands(ctx, m, end)
	gone := !slices.Contains(store.At, side.OwnPlace) || errors.Is(store.Err, authority.ErrMissing)
	switch {
	case lost && (gone || store.Err == nil && store.End.Cursor < bound):
		return store.End.Cursor.String(), nil
	case gone: // it was set aside before the command died
		return "", nil
	case store.Err != nil || store.End.Cursor <= bound:
		return "", store.Err
	}
	return store.End.Cursor.String(), nil
}

// intentAccepts reports whether the command that is under way accepted a hold.
func intentAccepts(m *manifest.Manifest, code string) bool {
	return m.Intent != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.OperationID == m.Intent.OperationID && a.Hold == code
	})
}

// rollBackToRetired goes back to the source as a promotion retired it, from a target that lost what it
// had. That undoes the promotion: nothing is exported.
func (r *run) rollBackToRetired(ctx context.Context) error {
	if err := r.lock(ctx); err != nil {
		return err
	}
	back := &manifest.Rollback{OperationID: r.m.Intent.OperationID, FenceID: r.direction().fenceID, FrozenAt: r.f.Now(), RolledBackFrom: r.m.Source}
	r.m.Promotion.FullReread = false // the leg is the promotion's until it is turned
	if err := r.direction().freezeSelector(ctx); err != nil {
		return err
	}
	if err := r.undoSteps(ctx, side.Quarantine); err != nil {
		return err
	}
	back.RestoredAt = r.f.Now()
	back.StallMillis = stallMillis(back.FrozenAt, back.RestoredAt)
	r.m.Promotion.FullReread, r.m.Rollback, r.m.Phase, r.m.Tripwires = true, back, manifest.PhaseRolledBack, nil
	r.facts["authority"], r.facts["cursor"] = string(r.m.Source.Kind), r.m.Source.Cursor.String()
	r.facts["exported_transactions"] = "0"
	return nil
}
