package dialog

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// isFailedComparison reports whether the preview of compare has found a difference or a damaged copy. A store that
// could not be read gives no plan, and too few operations are no difference.
func (o *Outcome) isFailedComparison() bool {
	if o.Refusal == nil || o.Plan().Command != request.CommandCompare {
		return false
	}
	return o.Refusal.Kind == failure.KindDiffers || o.Refusal.Kind == failure.KindConflict
}

// recordFailedComparison executes the plan of a comparison that has failed, so that a later success does not hide it.
// The command ends as its preview did, whether or not the failure is recorded.
func (d *Dialog) recordFailedComparison(ctx context.Context, s *Command, preview *Outcome) (*Outcome, error) {
	if d.prompt != nil {
		d.printNewRows(preview.Tables...)
		preview.Tables = nil
	}
	question := "The comparison has failed (" + preview.Refusal.Reason + "). Record that?"
	if err := d.askForConfirmation(ctx, question); err != nil {
		return preview, ctx.Err()
	}
	executed := s.Derive(s.step().Without("operation-id").With(
		cmdline.Separate("operation-id", preview.Result.OperationID),
		cmdline.Separate("plan-digest", preview.Result.PlanDigest),
		cmdline.On("execute"),
	)).Run(ctx)
	switch failed := executed.Refusal; {
	case failed == nil, failed.Kind == failure.KindInterrupted:
		return executed, nil
	case failed.Kind == preview.Refusal.Kind && failed.Reason == preview.Refusal.Reason:
		preview.Effect = "The failure was recorded in the manifest. No Goal or store was changed."
	default:
		preview.Effect = "The failure could not be recorded: " + failed.Sentence + "."
	}
	preview.Fact("effect", preview.Effect)
	return preview, nil
}
