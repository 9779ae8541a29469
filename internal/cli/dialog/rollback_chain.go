package dialog

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// mayUndoUnfinishedMove reports whether a refused rollback goes on with abort or resume. A script needs --since for
// that: if it repeated rollback --yes after an abort, it would undo the migration before.
func (d *Dialog) mayUndoUnfinishedMove(rollback *Command, refused *Outcome) bool {
	if refused.Unfinished == nil {
		return false
	}
	isLimited := rollback.Line.Has("since") && !refused.Unfinished.MayBeFollowing
	return d.prompt != nil || isLimited
}

// undoUnfinishedMove aborts the move that a rollback has met, or finishes it and rolls it back. If neither is possible
// without a decision about lost commits, it returns the rollback's refusal, which lists the choices.
//
// Nothing follows an abort, because that makes the previous migration current.
func (d *Dialog) undoUnfinishedMove(ctx context.Context, rollback *Command, refused *Outcome) (*Outcome, error) {
	move := refused.Unfinished
	subject := "The migration of " + refused.Goal
	if !move.IsBeingAborted {
		abort := rollback.Derive(cmdline.New(request.CommandAbort))
		preview := abort.Run(ctx)
		if canExecuteOn(move, preview) {
			d.printParagraph(subject + " is unfinished, so abort undoes it. Nothing is lost.")
			return d.confirmAndExecute(ctx, abort, preview)
		}
		if move.IsExport || !isTooLateToAbort(preview) {
			return refused, nil
		}
	}
	resume := rollback.Derive(cmdline.New(request.CommandResume))
	preview := resume.Run(ctx)
	if !canExecuteOn(move, preview) {
		return refused, nil
	}
	if move.IsBeingAborted {
		d.printParagraph(subject + " was being aborted, so resume finishes that.")
		return d.confirmAndExecute(ctx, resume, preview)
	}
	d.printParagraph(subject + " has already selected the new store, so resume finishes it before the rollback.")
	resumed, err := d.confirmAndExecute(ctx, resume, preview)
	// If only LoopX's check of the new store has failed, the rollback is all the more needed.
	if err != nil || !resumed.wasExecuted() || resumed.Result.Phase != manifest.PhasePromoted {
		return resumed, err
	}
	return d.rollBackResumedMove(ctx, rollback, resumed)
}

// isTooLateToAbort reports whether abort has refused because the selector, or also the manifest, has the new store.
func isTooLateToAbort(preview *Outcome) bool {
	refusal := preview.Refusal
	return refusal != nil && (refusal.Reason == "already_published" || refusal.Reason == "wrong_phase")
}

// canExecuteOn reports whether a preview can be executed, and has seen the very manifest by which the move was judged.
// The execution plans again under the operator lock, and so refuses if any other command has begun since.
func canExecuteOn(move *records.UnfinishedMove, preview *Outcome) bool {
	return preview.CanExecute() && preview.Plan().Manifest == move.Manifest
}

// rollBackResumedMove rolls back the migration that resume has finished, and no other.
func (d *Dialog) rollBackResumedMove(ctx context.Context, rollback *Command, resumed *Outcome) (*Outcome, error) {
	d.hasChangedGoal = true
	d.recordChangeMade("The interrupted migration was finished.")
	d.printParagraph("Finished the migration of " + resumed.Goal + ".")
	rollback.Line = rollback.Line.Without("since") // an age may have run out meanwhile
	preview := rollback.Run(ctx)
	if plan := preview.Result.Plan; plan != nil && plan.MigrationID != resumed.Result.MigrationID {
		const cause = "another migration has followed the interrupted one"
		return nil, failure.Refuse(failure.KindConflict, "plan_changed", cause).
			WithRemedy("decide whether that later migration should be undone")
	}
	return d.confirmAndExecute(ctx, rollback, preview)
}
