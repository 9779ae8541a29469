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

// turn walks a leg back to where it began: the old store returns to its place, the new one goes
// out of it, the selector is what it was, and then the old store's own fence goes. Nothing is
// opened before the old store is proved to hold what was bound. If the new store cannot be set
// aside, the old one is opened all the same, and the error leaves the rest to resume.
func (w *walk) turn(ctx context.Context, to side.Place) (err error) {
	l := w.leg()
	defer func() {
		if err == nil && w.facts["left_behind"] == "" { // writers do not wait for the reading
			err = errors.Join(w.unlock(), side.List(ctx, w.g, w.m, l.to, to))
		}
	}()
	if l.closedBy() == "" { // no fence is on record: whoever is the authority stays it
		err := l.drop(ctx, to)
		if l.back { // an earlier build fenced the target before it said so
			err = errors.Join(err, l.from.Open(ctx, l.fenceID))
		}
		return err
	}
	v := fence.ReadSelector(w.f.Place)
	given := l.back && l.opened(ctx) // the source was published and is lost
	if !ours(v, w.m) && !l.stays(v) && !given && (v.State == fence.SelectorSelection || v.State == fence.SelectorFrozen) {
		return selectorMoved(v) // one that is gone or unreadable serves nobody, and both stores are proved
	}
	bounded := w.timer.undoing(ctx)
	if err := l.takeBack(bounded); err != nil {
		return err
	}
	// This run saw the server's copy closed and never opened it, so writers need not wait for that server.
	thawFirst := w.timer != nil && l.to.Traits().Fixed
	if thawFirst {
		if err := errors.Join(l.reopen(ctx), w.unlock()); err != nil || to == side.Staged {
			return err
		}
	}
	cleanup := l.drop(ctx, to)
	if cleanup == nil && to == side.Discarded && !l.back {
		w.m.Copied = nil // nothing can go on with it
	}
	if thawFirst || cleanup != nil && l.newStoreMayTakeWrites(given) {
		return cleanup
	}
	return errors.Join(l.reopen(bounded), cleanup)
}

// newStoreMayTakeWrites reports whether the old store has to stay closed until the new one is set aside. Other hosts
// may use a server that was published, and LoopX goes to a journal between the selector's removal and the writer fence's.
func (l leg) newStoreMayTakeWrites(selected bool) bool {
	m := l.w.m
	switch to := l.to.Traits(); {
	case to.Fixed && l.back:
		return selected || !m.Rollback.RestoredAt.IsZero()
	case to.Fixed:
		return m.Promotion != nil
	case to.Bare && l.from.Traits().Files:
		there, err := side.Exists(l.w.f.Place.Journal())
		return there || err != nil
	}
	return false
}

// takeBack returns the old store to its place and proves that it holds what was bound.
func (l leg) takeBack(ctx context.Context) error {
	w, bound := l.w, l.w.m.Source
	if l.back {
		bound = w.m.Rollback.RolledBackFrom
	}
	if w.inDoubt { // a COMMIT that is still on its way could fence the store after it was found open
		if err := side.AwaitServer(ctx, l.from); err != nil {
			return err
		}
	}
	if err := side.Return(ctx, w.g, w.m, l.from, bound); err != nil || bound.Cursor == 0 || w.m.Phase == manifest.PhasePlanned {
		return err
	}
	if l.from.Traits().Files { // they never moved, and a proof would only read their copy, which may be what failed
		return nil
	}
	// This run proved the history a moment ago. To read it again would make the stall as long as the history.
	if t := l.from.Traits(); t.Follows && w.timer.expired() || t.Fixed && w.timer != nil {
		inPlace, err := l.from.Ref(side.OwnPlace, side.AccessUntouched)
		if err == nil {
			err = w.g.EndsAsBound(ctx, inPlace, bound)
		}
		if err == nil || passing(err) {
			return err
		}
	}
	return side.GoesOn(ctx, w.g, w.m, l.from, l.fenceID, bound)
}

// drop takes the new store of a leg out of use that is given up. One that is somebody else's by
// now is left behind, and the record says so. So is a candidate that cannot be reached: it never
// was selected.
func (l leg) drop(ctx context.Context, to side.Place) error {
	err := l.to.Leave(ctx, to)
	refusal := hold.AsRefusal(err)
	others := refusal.Kind == hold.KindConflict && (l.back || l.w.m.Promotion == nil)
	next := l.to.Traits().Bare && !l.w.m.Target.Elsewhere && !l.w.m.Selector.Present // without a selector LoopX goes to a journal
	unusable := refusal.Kind == hold.KindUnreachable || refusal.Reason == "loopx_migrate_not_installed"
	if err == nil || !others && (!unusable || next || l.w.m.Promotion != nil) {
		return err
	}
	code, left := "candidate_left_behind", l.w.m.Target
	if l.back {
		code, left = "source_left_behind", l.w.m.Source
	}
	l.w.m.Incidents = append(l.w.m.Incidents, manifest.Incident{Code: code, Cursor: left.Cursor,
		Detail: string(left.Kind) + ": " + refusal.Reason, At: l.w.f.Now()})
	l.w.facts["left_behind"] = string(left.Kind)
	return nil
}

// closedBy is the fence of the leg, empty while none was on record.
func (l leg) closedBy() string {
	if l.back && l.w.m.Rollback == nil || !l.back && l.w.m.Fence == nil {
		return ""
	}
	return l.fenceID
}

// reopen lets everybody write to the old store again: the selector is the one it wants, and
// then its own fence goes.
func (l leg) reopen(ctx context.Context) error {
	publish := l.restore
	if l.back {
		publish = func() error { return fence.Select(l.w.f.Place, selection(l.w.m)) }
	}
	if err := publish(); err != nil {
		return err
	}
	err := l.from.Open(ctx, l.fenceID)
	if l.w.thawed = err == nil; l.w.thawed {
		l.w.forwardReaders(l.from)
	}
	return err
}

// restore puts the selector back that the source had. Without one LoopX goes to the journal, but
// not while anything stands at the database's place: then the source is named outright.
func (l leg) restore() error {
	m := l.w.m
	if m.Selector.Present || l.from.Traits().Files || m.Source.Identity == "" {
		return fence.Restore(l.w.f.Place, m.Selector)
	}
	if taken, err := side.Exists(l.w.f.Place.Database()); err == nil && !taken {
		return fence.Restore(l.w.f.Place, m.Selector)
	}
	l.w.facts["selector"] = "names the source: something else is at another store's place"
	return fence.Select(l.w.f.Place, fence.Selection{Provider: l.w.m.Source.Kind, GoalID: l.w.m.GoalID,
		StoreIdentity: l.w.m.Source.Identity, TenantID: l.w.m.Source.Tenant})
}

// giveUp undoes a walk of the whole line that failed, and says what came of both.
func (w *walk) giveUp(ctx context.Context, failure error) error {
	w.inDoubt = errors.Is(failure, authority.ErrAmbiguous)
	why, expired := w.timer.explain(failure), w.timer.expired()
	err := w.giveBack(ctx, why)
	switch wait := waitedFor(err); {
	case wait != nil && !w.thawed && w.leg().closedBy() != "":
		return writersBlocked("the "+w.request.Command+" was aborted, but PostgreSQL could not be opened for writes again", wait)
	case wait != nil && w.thawed:
		return hold.Refuse(hold.KindUnproved, "step_unfinished",
			"agents can write again, but the copy in PostgreSQL could not be cleaned up: %v; run resume", wait)
	case expired && err != nil:
		return err // not everything was undone
	}
	return errors.Join(why, err)
}

// giveBack undoes a leg that failed, and closes the command: the old store is live again,
// and what was loaded is there to go on with, where anything can.
func (w *walk) giveBack(ctx context.Context, why error) error {
	ctx = context.WithoutCancel(ctx)
	if w.unsaved {
		_ = w.save() // lets resume recognise an interrupted undo; a full disk must not prevent the undo
	}
	to := side.Staged
	if l := w.leg(); l.back || l.from.Traits().Files {
		to = side.Discarded
	}
	if err := w.turn(ctx, to); err != nil {
		return err
	}
	w.forget(hold.AsRefusal(why).Reason)
	return errors.Join(w.unlock(), w.dropIntent())
}

// forget takes from the record what a leg that was undone had put there.
func (w *walk) forget(why string) {
	w.m.TurnBack(w.leg().back, manifest.Undone{Command: w.request.Command, OperationID: w.request.OperationID, Why: why, At: w.f.Now()})
}

// halfUndone reports whether a run died while it undid the leg: the record says that nobody
// may write, and the selector is the one that the old store wants.
func (w *walk) halfUndone(ctx context.Context) bool {
	places := map[manifest.Phase]bool{manifest.PhaseFrozen: true, manifest.PhaseImported: true, manifest.PhaseVerified: true,
		manifest.PhaseTargetFenced: true, manifest.PhaseExported: true}
	v, l := fence.ReadSelector(w.f.Place), w.leg()
	return places[w.m.Phase] && !l.opened(ctx) && l.stays(v)
}

// stays reports whether the selector is the one that the old store of the leg wants.
func (l leg) stays(v fence.SelectorView) bool {
	if l.back {
		return selects(v, l.w.m)
	}
	source := l.w.m.Source // restore names it outright beside a store that could not be set aside
	return original(v, l.w.m) || v.State == fence.SelectorSelection && v.Selection.StoreIdentity == source.Identity
}

// finishUndo finishes an undo that died.
func (w *walk) finishUndo(ctx context.Context) error {
	l := w.leg()
	candidate := "the copy is kept for the next try"
	if l.back || l.from.Traits().Files {
		candidate = "the copy is set aside"
	}
	if l.to.Traits().Files { // agents may be writing the state file that the undo puts back
		if err := w.lock(ctx); err != nil {
			return err
		}
	}
	undone := hold.Refuse(hold.KindRefused, w.request.Command+"_undone",
		"the %s was interrupted while it was being undone; agents can write again, and %s", w.request.Command, candidate)
	if err := w.giveBack(ctx, undone); err != nil {
		return err
	}
	return undone
}

// abort gives a migration up, or the way back of one: the store that had the Goal before has it
// again, with every commit.
func (w *walk) abort(ctx context.Context) error {
	v := fence.ReadSelector(w.f.Place)
	if ours(v, w.m) {
		w.takeFrozen(v) // the record may be from before the freeze
	}
	l := w.leg()
	if w.m.Fence != nil && v.State == fence.SelectorSelection && !selects(v, w.m) && !original(v, w.m) && !l.stays(v) {
		w.m.Phase, w.m.Previous = manifest.PhaseAborted, "" // a third store leads: the record is closed, and no store is touched
		w.facts["authority"] = string(v.Selection.Provider)
		return nil
	}
	if err := l.nothingCommitted(ctx); err != nil {
		return err
	}
	if err := w.turn(ctx, l.dropTo); err != nil {
		return err
	}
	now, err := w.g.Observe(ctx)
	if err != nil {
		return err
	}
	old := w.m.Source.Kind
	if l.back {
		old = w.m.Target.Kind
	}
	if v := now.Authority(); l.closedBy() != "" && (v.Blocked || v.Kind != old) {
		return hold.Refuse(hold.KindUnproved, "authority_not_restored", "after the abort the authority reads as %q", v.Row)
	}
	w.facts["authority"] = string(old)
	if l.back {
		w.forget(manifest.GivenUp)
		return nil
	}
	w.m.Phase, w.m.Promotion, w.m.Tripwires = manifest.PhaseAborted, nil, nil
	return nil
}

// nothingCommitted lets a leg that turned out to be wrong be given up only while no commit would
// be lost with it, or while all that would be were accepted by where the store ends. The old store
// then refuses a retry of what it lacks, where it can.
func (l leg) nothingCommitted(ctx context.Context) error {
	ends, err := l.w.f.committedSince(ctx, l.w.m)
	if err != nil || ends == "" {
		return err
	}
	if slices.ContainsFunc(l.w.m.Accepted, func(a manifest.Accepted) bool { return a.Hold == hold.CommitsLost && a.Record == ends }) {
		reserved, err := side.ReserveRest(ctx, l.w.g, l.w.m)
		if reserved > 0 {
			l.w.facts["reserved_operations"] = strconv.Itoa(reserved)
		}
		return err
	}
	return hold.Refuse(hold.KindRefused, hold.CommitsLost, "the store to be abandoned took commits and ends at cursor %s", ends)
}

// committedSince is where a store ends that took commits after it was opened and is to be given
// up: it was found wrong, or it was lost, and then nobody can say what it took. Empty for none.
func (f *Flow) committedSince(ctx context.Context, m *manifest.Manifest) (string, error) {
	end, bound, lost := side.Target, m.Target.Cursor, false
	switch back := m.Rollback; {
	case f.refrozen(m):
	case back != nil && f.walk(manifest.Snapshot{Manifest: m}, Request{}).leg().opened(ctx):
		end, bound = side.Source, back.RolledBackFrom.Cursor
		lost = m.Intent == nil || m.Intent.Command != CommandAbort // which sets it aside itself
	case back != nil && !back.RestoredAt.IsZero() && m.Phase == manifest.PhaseExported:
		end, bound = side.Source, back.RolledBackFrom.Cursor
	default:
		return "", nil
	}
	stand := f.Goal().Stands(ctx, m, end)
	gone := !slices.Contains(stand.At, side.OwnPlace) || errors.Is(stand.Err, authority.ErrMissing)
	switch {
	case lost && (gone || stand.Err == nil && stand.End.Cursor < bound):
		return stand.End.Cursor.String(), nil
	case gone: // it was set aside before the command died
		return "", nil
	case stand.Err != nil || stand.End.Cursor <= bound:
		return "", stand.Err
	}
	return stand.End.Cursor.String(), nil
}

// accepted reports whether the command that is under way accepted a hold.
func accepted(m *manifest.Manifest, code string) bool {
	return m.Intent != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.OperationID == m.Intent.OperationID && a.Hold == code
	})
}

// asRetired goes back to the source as a promotion retired it, from a target that lost what it
// had. That undoes the promotion: nothing is exported.
func (w *walk) asRetired(ctx context.Context) error {
	if err := w.lock(ctx); err != nil {
		return err
	}
	back := &manifest.Rollback{OperationID: w.m.Intent.OperationID, FenceID: w.leg().fenceID, FrozenAt: w.f.Now(), RolledBackFrom: w.m.Source}
	w.m.Promotion.FullReread = false // the leg is the promotion's until it is turned
	if err := w.leg().freeze(ctx); err != nil {
		return err
	}
	if err := w.turn(ctx, side.Quarantine); err != nil {
		return err
	}
	back.RestoredAt = w.f.Now()
	back.StallMillis = stall(back.FrozenAt, back.RestoredAt)
	w.m.Promotion.FullReread, w.m.Rollback, w.m.Phase, w.m.Tripwires = true, back, manifest.PhaseRolledBack, nil
	w.facts["authority"], w.facts["cursor"] = string(w.m.Source.Kind), w.m.Source.Cursor.String()
	w.facts["exported_transactions"] = "0"
	return nil
}
