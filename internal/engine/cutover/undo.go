package cutover

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// undoSteps reverses the steps. It moves the old store back and verifies it, moves the new store to
// newStorePlace, restores the selector, and then lifts the old store's fence. The old store takes no write
// before it is verified. If the new store cannot be moved, undoSteps returns an error and leaves the clean-up
// to resume. It still makes the old store writable, unless the new one could take writes. A run that began the
// downtime and whose new store is in PostgreSQL unfreezes the old store first, and moves the new one afterwards.
func (r *run) undoSteps(ctx context.Context, newStorePlace storeops.Location) (err error) {
	d := r.direction()
	defer func() {
		// Unlock first, so that writers do not wait while the new store is read.
		if err == nil && !fact.HasLeftCopyBehind(r.facts) {
			err = errors.Join(r.releaseLoopXLocks(), storeops.RecordSetAside(ctx, r.g, r.m, d.to, newStorePlace))
		}
	}()
	if !d.isFreezeRecorded() { // no freeze is recorded, so the authority has not changed
		err := d.setNewStoreAside(ctx, newStorePlace)
		if d.rollback { // an older release may have fenced the target without recording that yet
			err = errors.Join(err, d.from.Unfence(ctx, d.fenceID))
		}
		return err
	}
	selector := r.readSelector(ctx)
	// The rollback had published the source, which has since been lost.
	sourcePublished := d.rollback && d.selectorNamesNewStore(ctx)
	// Never overwrite a selector that another program wrote. A missing or unreadable selector names no
	// third store, so it may be replaced once the old store is verified.
	isOwn := isFrozenByMigration(selector, r.m) || d.selectorNamesOldStore(selector) || sourcePublished
	if !isOwn && !observe.IsSelectorLost(selector) {
		return selectorChangedError(selector)
	}
	bounded := r.timer.contextForUndo(ctx)
	if err := d.restoreOldStore(bounded); err != nil {
		return err
	}
	// The copy in the server is still fenced, because this run never unfenced it. Writers can
	// therefore be let back in before that server is cleaned up.
	unfreezeFirst := r.beganDowntime() && d.to.Traits().InServer
	if unfreezeFirst {
		err := errors.Join(d.unfreezeOldStore(ctx), r.releaseLoopXLocks())
		if err != nil || newStorePlace == storeops.Staged {
			return err
		}
	}
	cleanup := d.setNewStoreAside(ctx, newStorePlace)
	if cleanup == nil && newStorePlace == storeops.Discarded && !d.rollback {
		r.m.Copied = nil // a discarded copy cannot be continued
	}
	if unfreezeFirst || cleanup != nil && d.newStoreMayTakeWrites(sourcePublished) {
		return cleanup
	}
	return errors.Join(d.unfreezeOldStore(bounded), cleanup)
}

// newStoreMayTakeWrites reports whether the new store could take writes. If so, the old store must stay
// fenced until the new one is set aside. There are two such cases. Other hosts may be using a server that was
// published. And LoopX uses any journal that it finds while there is no selector and the writer fence is
// still engaged.
func (d direction) newStoreMayTakeWrites(sourcePublished bool) bool {
	m := d.run.m
	switch to := d.to.Traits(); {
	case to.InServer && d.rollback:
		return sourcePublished || !m.Rollback.RestoredAt.IsZero()
	case to.InServer:
		return m.Promotion != nil
	case to.HasNoFence && d.from.Traits().IsMarkdown:
		there, err := storeops.Exists(d.run.f.Place.Journal())
		return there || err != nil
	}
	return false
}

// restoreOldStore moves the old store back to its default location, and verifies that it has the
// history that the manifest records.
func (d direction) restoreOldStore(ctx context.Context) error {
	r := d.run
	recorded := d.run.m.Source
	if d.rollback {
		recorded = r.m.Rollback.RolledBackFrom
	}
	// Wait, or a COMMIT still in flight could fence the store after the undo. An earlier run's may have been waiting for
	// a synchronous standby ever since; any other error is then left to the steps below.
	if r.commitInDoubt || !r.beganDowntime() {
		err := storeops.AwaitTransactions(ctx, d.from)
		if err != nil && (r.commitInDoubt || diagnosis.Of(err).Condition == diagnosis.Busy) {
			return err
		}
	}
	err := storeops.MoveBack(ctx, r.g, r.m, d.from, recorded)
	if err != nil || recorded.Cursor == 0 || r.m.Phase == manifest.PhasePlanned {
		return err
	}
	// Markdown files never moved; verifying would only read their saved copy, which may be what failed.
	if d.from.Traits().IsMarkdown {
		return nil
	}
	// This run has just verified the history, so check only its last commit. Reading all of it
	// again would make the downtime grow with the history.
	t := d.from.Traits()
	wasJustVerified := t.CanReadLive && r.timer.expired() || t.InServer && r.beganDowntime()
	if wasJustVerified {
		inPlace, err := d.from.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
		if err == nil {
			err = r.g.CheckLastCommit(ctx, inPlace, recorded)
		}
		if err == nil || observe.IsTransient(err) {
			return err
		}
	}
	return storeops.PrepareReactivation(ctx, r.g, r.m, d.from, d.fenceID, recorded)
}

// setNewStoreAside takes the new store out of use during an undo. In two cases it leaves the store where it
// is, and records an incident in the manifest. The first is a store that now belongs to another migration.
// The second is an unreachable candidate that was never published, which the next attempt sets aside.
func (d direction) setNewStoreAside(ctx context.Context, to storeops.Location) error {
	err := d.to.Retire(ctx, to)
	refusal := failure.AsRefusal(err)
	foreign := refusal.Kind == failure.KindConflict && (d.rollback || d.run.m.Promotion == nil)
	if foreign && !d.rollback {
		// After an error, the incident is recorded.
		if rows, _ := d.run.f.findRetiredRows(ctx, nil, d.run.m.Target); rows != nil {
			return nil // the location was not cleared yet, so there is no copy
		}
	}
	// Without a selector, LoopX uses any journal that it finds.
	loopXWouldUse := d.to.Traits().HasNoFence && !d.run.m.Target.Elsewhere && !d.run.m.Selector.Present
	unusable := refusal.Kind == failure.KindUnreachable ||
		refusal.Reason == "loopx_migrate_not_installed" ||
		d.to.Traits().InServer && observe.IsOtherDatabase(err)
	mayStay := unusable && !loopXWouldUse && d.run.m.Promotion == nil
	if err == nil || !foreign && !mayStay {
		return err
	}
	code, left := "candidate_left_behind", d.run.m.Target
	if d.rollback {
		code, left = "source_left_behind", d.run.m.Source
	}
	d.run.addIncident(code, left.Cursor, string(left.Kind)+": "+refusal.Reason)
	d.run.facts["left_behind"] = string(left.Kind)
	return nil
}

// isFreezeRecorded reports whether the manifest records a freeze for this direction.
func (d direction) isFreezeRecorded() bool {
	if d.rollback {
		return d.run.m.Rollback != nil
	}
	return d.run.m.Fence != nil
}

// unfreezeOldStore makes the old store writable again: it restores the selector that leads to it,
// and then lifts its fence.
func (d direction) unfreezeOldStore(ctx context.Context) error {
	publish := d.restoreSourceSelector
	if export := d.run.m.Export; export != nil {
		publish = func() error { return fence.Restore(d.run.f.Place, export.Selector) }
	} else if d.rollback {
		publish = func() error { return fence.Select(d.run.f.Place, selectorFor(d.run.m, d.run.m.Target)) }
	}
	if err := publish(); err != nil {
		return err
	}
	err := d.from.Unfence(ctx, d.fenceID)
	if d.run.oldStoreWritable = err == nil; d.run.oldStoreWritable {
		d.run.sendWaitingReadersTo(d.from)
		d.run.reportStep()
	}
	return err
}

// restoreSourceSelector restores the selector from before the migration. If there was none, LoopX normally
// falls back to the journal. LoopX does not do so while a file is at the SQLite database's location, so in
// that case the function publishes a selector that names the source.
func (d direction) restoreSourceSelector() error {
	m := d.run.m
	if m.Selector.Present || d.from.Traits().IsMarkdown || m.Source.Identity == "" {
		return fence.Restore(d.run.f.Place, m.Selector)
	}
	if taken, err := storeops.Exists(d.run.f.Place.Database()); err == nil && !taken {
		return fence.Restore(d.run.f.Place, m.Selector)
	}
	d.run.facts["selector"] = "names the source, because a file is at the SQLite store's location"
	return fence.Select(d.run.f.Place, selectorFor(m, m.Source))
}

// undoAndExplain undoes a failed cutover or rollback, and returns an error that describes both the
// failure and the result of the undo.
func (r *run) undoAndExplain(ctx context.Context, failed error) error {
	r.commitInDoubt = errors.Is(failed, authority.ErrAmbiguous)
	why := r.timer.explainFailure(failed)
	expired := r.timer.expired()
	err := r.undoAndClearIntent(ctx, why)
	switch wait := asServerTimeout(err); {
	case wait != nil && !r.oldStoreWritable && r.direction().isFreezeRecorded():
		state := "the " + r.request.Command + " was aborted, but PostgreSQL could not be opened for writes again"
		return writersBlockedError(state, wait)
	case wait != nil && r.oldStoreWritable:
		unfinished := failure.Refuse(failure.KindUnproved, "step_unfinished",
			"agents can write again, but the copy in PostgreSQL could not be cleaned up: %v", wait)
		return adviseOnStandby(unfinished, wait)
	case expired && err != nil:
		return err // not everything was undone
	}
	return errors.Join(why, err)
}

// undoAndClearIntent undoes a failed command and clears its mark as unfinished in the manifest. The
// old store is live again. A migration keeps its copy for the next attempt; a copy of Markdown
// files and a rollback's copy are discarded.
func (r *run) undoAndClearIntent(ctx context.Context, why error) error {
	ctx = context.WithoutCancel(ctx)
	if r.lastCommitUnsaved {
		_ = r.saveManifest() // lets resume recognize an interrupted undo; a full disk must not prevent the undo
	}
	to := storeops.Staged
	if d := r.direction(); d.rollback || d.from.Traits().IsMarkdown {
		to = storeops.Discarded
	}
	if err := r.undoSteps(ctx, to); err != nil {
		return err
	}
	r.recordUndo(failure.AsRefusal(why).Reason)
	return errors.Join(r.releaseLoopXLocks(), r.clearIntent())
}

// recordUndo removes the undone steps' results from the manifest, and records why they were undone.
func (r *run) recordUndo(why string) {
	r.m.RecordUndo(r.direction().rollback, manifest.Undone{
		Command:     r.request.Command,
		OperationID: r.request.OperationID,
		Why:         why,
		At:          r.f.Now(),
	})
}

// undoWasInterrupted reports whether an earlier undo stopped halfway: the manifest calls the Goal
// frozen, but the selector already leads to the old store.
func (r *run) undoWasInterrupted(ctx context.Context) bool {
	_, isFrozen := stageOfFrozenPhase[r.m.Phase]
	selector := r.readSelector(ctx)
	d := r.direction()
	return isFrozen && !d.wasPublished(ctx) && d.selectorNamesOldStore(selector)
}

// selectorNamesOldStore reports whether the selector leads LoopX to the old store.
func (d direction) selectorNamesOldStore(selector fence.SelectorView) bool {
	if d.rollback {
		return selectorNamesTarget(selector, d.run.m)
	}
	source := d.run.m.Source // restoreSourceSelector may have named the source explicitly
	namesSource := selector.State == fence.SelectorSelection && selector.Selection.StoreIdentity == source.Identity
	return observe.IsOriginalSelector(selector, d.run.m) || namesSource
}

// finishUndo finishes an interrupted undo. It returns a refusal even on success, because the
// command itself was not carried out.
func (r *run) finishUndo(ctx context.Context) error {
	d := r.direction()
	candidate := "the copy is kept for the next try"
	if d.rollback || d.from.Traits().IsMarkdown {
		candidate = "the copy is set aside"
	}
	if d.to.Traits().IsMarkdown { // agents may be writing the state file that the undo puts back
		if err := r.takeLoopXLocks(ctx); err != nil {
			return err
		}
	}
	undone := failure.Refuse(failure.KindRefused, r.request.Command+"_undone",
		"the %s was interrupted while it was being undone; agents can write again, and %s",
		r.request.Command, candidate)
	if err := r.undoAndClearIntent(ctx, undone); err != nil {
		return err
	}
	return undone
}

// performAbort abandons an open migration or rollback. The old store becomes the authority again,
// with all its commits.
func (r *run) performAbort(ctx context.Context) error {
	selector := r.readSelector(ctx)
	if isFrozenByMigration(selector, r.m) {
		r.addMissingFreezeToManifest(selector) // the manifest may predate the freeze
	}
	d := r.direction()
	if d.selectorNamesThirdStore(selector) {
		// A third store is the authority: close the manifest and touch no store.
		r.m.Phase = manifest.PhaseAborted
		r.m.Previous = ""
		r.facts["authority"] = string(selector.Selection.Provider)
		return nil
	}
	if err := d.checkAbortLosesNoCommits(ctx); err != nil {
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
	if verdict := now.Authority(); d.isFreezeRecorded() && (verdict.Blocked || verdict.Kind != old) {
		refusal := failure.Refuse(failure.KindUnproved, "authority_not_restored",
			"the abort did not make the old store the authority: the state is %q", verdict.Row)
		return observe.PreferReadError(now, refusal)
	}
	r.facts["authority"] = string(old)
	if d.rollback {
		r.warnOfReplacedEdits()
		r.recordUndo(manifest.GivenUp)
		if r.m.Export == nil {
			return nil // the migration stays promoted
		}
	}
	r.m.Phase = manifest.PhaseAborted
	r.m.Promotion = nil
	r.m.Tripwires = nil
	return nil
}

// checkAbortLosesNoCommits refuses to abandon a new store that has taken commits, unless the operator
// accepted their loss. The acceptance must name exactly that store's last cursor. If the old store is in
// PostgreSQL, the function then blocks the lost commits' operation ids there, so that an agent's retry of
// one is refused.
func (d direction) checkAbortLosesNoCommits(ctx context.Context) error {
	lastCursor, err := d.run.f.lastCursorLostByAbort(ctx, d.run.m)
	if err != nil || lastCursor == "" {
		return err
	}
	acceptsLoss := func(a manifest.Accepted) bool { return a.Hold == hold.CommitsLost && a.Record == lastCursor }
	if slices.ContainsFunc(d.run.m.Accepted, acceptsLoss) {
		if err := d.fenceAbandonedServer(ctx); err != nil {
			return err
		}
		blocked, err := storeops.BlockAbandonedOperations(ctx, d.run.g, d.run.m)
		if blocked > 0 {
			d.run.facts["reserved_operations"] = strconv.Itoa(blocked)
		}
		return err
	}
	return failure.Refuse(failure.KindRefused, hold.CommitsLost,
		"the store to be abandoned took commits and ends at cursor %s", lastCursor)
}

// fenceAbandonedServer fences a target in PostgreSQL whose publication was never recorded. The undo would otherwise
// take it for another migration's, and leave it open.
func (d direction) fenceAbandonedServer(ctx context.Context) error {
	if !d.to.Traits().InServer || d.run.m.Promotion != nil {
		return nil
	}
	storeops.RefreshFromServer(ctx, d.run.g, d.run.m)
	return d.to.Fence(ctx, d.fenceID, nil)
}

// unknownCursor is the record of the hold commits_lost for a store that cannot be asked.
const unknownCursor = "0"

// lastCursorLostByAbort returns the last cursor of a published new store if an abort would lose commits with
// it, and "" otherwise. Commits are lost if the store took some and then failed verification. They also count
// as lost if the store is missing, truncated or unreachable, because its commits are then unknown.
func (f *Flow) lastCursorLostByAbort(ctx context.Context, m *manifest.Manifest) (string, error) {
	isPublished, err := f.findUnrecordedPublication(ctx, m)
	if _, isUnknown := errors.AsType[unknownPublicationError](err); isUnknown {
		return unknownCursor, nil
	}
	if err != nil {
		return "", err
	}
	role := storeops.Target
	recorded := m.Target.Cursor
	lost := false
	switch rollback := m.Rollback; {
	case f.isRefrozenAfterPromotion(m), rollback == nil && isPublished:
	case rollback != nil && f.newRun(manifest.Snapshot{Manifest: m}, request.Request{}).direction().selectorNamesNewStore(ctx):
		role, recorded = storeops.Source, rollback.RolledBackFrom.Cursor
		// An interrupted abort may have set the store aside itself.
		lost = m.Intent == nil || m.Intent.Command != request.CommandAbort
	case rollback != nil && !rollback.RestoredAt.IsZero() && m.Phase == manifest.PhaseExported, isPublished:
		role, recorded = storeops.Source, rollback.RolledBackFrom.Cursor
	default:
		return "", nil
	}
	store := f.Goal().LocateStore(ctx, m, role)
	gone := !slices.Contains(store.At, storeops.DefaultLocation) || errors.Is(store.Err, authority.ErrMissing)
	isTruncated := store.Err == nil && store.End.Cursor < recorded
	switch {
	case !store.Asked && store.Err != nil: // a failure to locate the store does not show that it is gone
		return "", store.Err
	case lost && (gone || isTruncated):
		return store.End.Cursor.String(), nil
	case gone: // the interrupted command had already set the store aside
		return "", nil
	case store.Err != nil || store.End.Cursor <= recorded:
		return "", store.Err
	}
	return store.End.Cursor.String(), nil
}

// intentGivesUpTarget reports whether the unfinished command in the manifest accepted the loss of the target.
func intentGivesUpTarget(m *manifest.Manifest) bool {
	return m.Intent != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.OperationID == m.Intent.OperationID && a.Hold == hold.TargetRewound
	})
}
