package dialog

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// AdviseMoveInsteadOfRollback returns a move to SQLite, and reports whether it is advisable: the plan is a rollback from
// PostgreSQL to Markdown files, which the agents' LoopX cannot write.
func AdviseMoveInsteadOfRollback(plan cutover.Plan) (cmdline.Line, bool) {
	isReadOnly := func(h hold.Hold) bool { return h.Code == loopx.LegacyReadOnly && !h.Accepted }
	move := cmdline.New(cutover.CommandCutover, cmdline.Separate("to", "sqlite"), cmdline.On("confirm"))
	return move, plan.Target.Tenant != "" && slices.ContainsFunc(plan.Holds, isReadOnly)
}

// offerAbortForRollback turns to abort if rollback has met an unfinished migration that can be cancelled without loss.
// It does so only in a dialog: a script that repeated rollback --yes would go on to undo the migration before.
func (d *Dialog) offerAbortForRollback(ctx context.Context, s *Command, preview *Outcome) (*Command, *Outcome) {
	if d.prompt == nil || preview.Command != cutover.CommandRollback || preview.Refusal == nil || len(preview.Ways) != 1 {
		return s, preview
	}
	isUnfinished := preview.Refusal.Reason == "wrong_phase" || preview.Refusal.Reason == "step_unfinished"
	isPlainAbort := preview.NextLine.Name() == cutover.CommandAbort && len(preview.NextLine.Options) == 0
	if !isUnfinished || preview.Ways[0].Need != "" || !isPlainAbort {
		return s, preview
	}
	d.printLine("The migration of " + preview.Goal + " is unfinished, so abort undoes it. Nothing is lost.")
	d.printLine("")
	abort := s.Derive(cmdline.New(cutover.CommandAbort))
	return abort, abort.Run(ctx)
}
