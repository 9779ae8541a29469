package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) rollback(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	if c.IsSet("since") {
		if err := e.checkMigratedSince(g, c.String("since")); err != nil {
			return &answer.Answer{}, err
		}
	}
	a, err := e.runMigrationCommand(ctx, c, g, r)
	if a == nil || len(a.Tables) == 0 {
		return a, err
	}
	isUndecidedLoss := func(h hold.Hold) bool { return h.Code == reason.ServerLost && !h.Accepted }
	if slices.ContainsFunc(planOf(a).Holds, isUndecidedLoss) { // its steps would read like a loss in progress
		a.Tables[0].Title += " (not started; only if you give up the server)"
	}
	if leavesServerForReadOnlyFiles(a) {
		move := screen.Shell(slices.Concat(e.program, e.typedGlobals, moveToSQLiteWords()))
		a.Tables[0].Add("Instead", "to leave PostgreSQL and keep agents working, run "+move)
	}
	return a, err
}

// leavesServerForReadOnlyFiles reports whether a preview is of a rollback from PostgreSQL to Markdown files, which the
// agents' LoopX cannot write.
func leavesServerForReadOnlyFiles(preview *answer.Answer) bool {
	plan := planOf(preview)
	isReadOnly := func(h hold.Hold) bool { return h.Code == loopx.LegacyReadOnly && !h.Accepted }
	return plan.Target.Tenant != "" && slices.ContainsFunc(plan.Holds, isReadOnly)
}

func moveToSQLiteWords() []string {
	return []string{cutover.CommandCutover, "--to", "sqlite", "--confirm"}
}

// checkMigratedSince refuses to undo a migration from before --since. A script that rolls back after a refused
// cutover would otherwise undo the migration before it.
func (e *env) checkMigratedSince(g globals, value string) error {
	since, err := parseSince(value, e.now())
	if err != nil {
		return err
	}
	flow, err := e.openFlow(g)
	if err != nil {
		return err
	}
	snapshot, err := flow.Folder.Load()
	if err != nil || snapshot.Phase() != manifest.PhasePromoted {
		return err
	}
	m := snapshot.Manifest
	if m.Promotion == nil || m.Intent != nil || !m.Promotion.PublishedAt.Before(since) {
		return nil
	}
	return hold.Refuse(hold.KindRefused, "wrong_phase", "its last migration, to %s, was on %s, which is before --since",
		m.Target.Kind.Called(), m.Promotion.PublishedAt.Local().Format(screen.TimeLayout)).
		WithRemedy("a cutover that was refused needs no rollback. To undo that earlier migration, omit --since")
}

// offerAbortForRollback turns to abort if rollback has met an unfinished migration that can be cancelled without loss.
// It does so only in a dialog: a script that repeated rollback --yes would go on to undo the migration before.
func (d *dialog) offerAbortForRollback(ctx context.Context, s *subcommand, preview *answer.Answer) (*subcommand, *answer.Answer) {
	if d.prompt == nil || preview.Command != cutover.CommandRollback || preview.Refusal == nil || len(preview.Ways) != 1 {
		return s, preview
	}
	isUnfinished := preview.Refusal.Reason == "wrong_phase" || preview.Refusal.Reason == "step_unfinished"
	if step := preview.Ways[0]; !isUnfinished || step.Need != "" || !slices.Equal(step.Argv, []string{cutover.CommandAbort}) {
		return s, preview
	}
	d.printLine("The migration of " + preview.Goal + " is unfinished, so abort undoes it. Nothing is lost.")
	d.printLine("")
	abort := s.withWords(cutover.CommandAbort)
	return abort, abort.run(ctx)
}
