package dialog

import (
	"cmp"
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
)

// preparation is what one Goal's move to PostgreSQL lacks and the dialog can supply. One question covers all of it.
type preparation struct {
	server    string
	schema    *step
	rehearses bool
	hookSetup
}

// step is a previewed command that prepares a move.
type step struct {
	command *Command
	preview *Outcome
}

// stepError ends a dialog with the answer of a command that was to prepare the typed one.
type stepError struct{ outcome *Outcome }

// Error returns that command's cause.
func (e stepError) Error() string { return e.outcome.Refusal.Sentence }

// previewStep returns nil if the command has nothing to do.
func previewStep(ctx context.Context, command *Command) (*step, error) {
	switch preview := command.Run(ctx); {
	case preview.Refusal != nil:
		return nil, stepError{preview}
	case preview.CanExecute():
		return &step{command, preview}, nil
	}
	return nil, nil
}

func (s *step) execute(ctx context.Context) error {
	if done := s.command.ExecutePreview(ctx, s.preview); done.Refusal != nil {
		return stepError{done}
	}
	return nil
}

// curedHolds returns the codes of the holds that the preparation is meant to end.
func (p preparation) curedHolds() (codes []string) {
	if p.rehearses {
		codes = append(codes, hold.RehearsalMissing)
	}
	if p.hookSetup.hasSteps() {
		codes = append(codes, serversetup.NeedsHook)
	}
	return codes
}

// prepareMove supplies what a move to PostgreSQL lacks, and returns the preview to continue with. The preview of any
// other command is returned as it is.
func (d *Dialog) prepareMove(ctx context.Context, s *Command, preview *Outcome) (*Outcome, error) {
	server := cmp.Or(d.Server, preview.TargetServer)
	if d.prompt == nil || server == "" {
		return preview, nil
	}
	preview, err := d.previewWithTenant(ctx, s, preview, server)
	if err != nil || !canProceedWithout(preview, hold.RehearsalMissing) { // a required one can still be supplied
		return preview, err
	}
	p, err := d.planPreparation(ctx, s, preview, server)
	if err != nil {
		return nil, err
	}
	hasSteps := p.schema != nil || p.curedHolds() != nil
	if !hasSteps || !canProceedWithout(preview, p.curedHolds()...) {
		return preview, nil
	}
	if err := d.confirmPreparation(ctx, s, p); err != nil {
		return nil, err
	}
	defer d.endReports()
	return d.executePreparation(ctx, s, preview, p)
}

// canProceedWithout reports whether the dialog could get past all that a preview has found, once some holds are gone.
func canProceedWithout(preview *Outcome, codes ...string) bool {
	if preview.CanExecute() || serversetup.IsNeeded(preview.Refusal) {
		return true
	}
	others := preview.holdsExcept(codes...)
	if len(others) == 0 {
		return len(preview.holds()) > 0
	}
	return canResolveInteractively(others)
}

// planPreparation previews each step that is missing, possible, and not answered by a flag.
func (d *Dialog) planPreparation(
	ctx context.Context,
	s *Command,
	preview *Outcome,
	server string,
) (p preparation, err error) {
	p.server = server
	lacksRehearsal := preview.hasHold(hold.RehearsalMissing)
	lacksHook := preview.hasHold(serversetup.NeedsHook)
	if serversetup.IsNeeded(preview.Refusal) { // without the schema there is no plan, and so no hold
		lacksRehearsal = !s.Line.Has("rehearsal") && !s.accepts(hold.RehearsalMissing)
		lacksHook = !s.accepts(serversetup.NeedsHook)
		if p.schema, err = previewStep(ctx, d.newInstallCommand(ctx, s, server)); err != nil {
			return p, err
		}
	}
	if lacksRehearsal && s.Line.Name() == request.CommandCutover {
		p.rehearses = d.checkRehearsalIsPossible()
	}
	d.offeredHook = true // the plan or a flag answers that question
	if lacksHook {
		if p.hookSetup, err = d.planHookSetup(ctx, s, pgurl.Effective(server)); err != nil {
			d.whyHoldRemains[serversetup.NeedsHook] = describeHookObstacle(err)
		}
	}
	return p, ctx.Err()
}

// executePreparation runs the steps in an order in which a move that is blocked or declined leaves the least behind.
func (d *Dialog) executePreparation(
	ctx context.Context,
	s *Command,
	preview *Outcome,
	p preparation,
) (*Outcome, error) {
	if p.schema != nil {
		if err := d.installSchema(ctx, p.schema); err != nil {
			return nil, err
		}
		preview = s.Run(ctx)
	}
	if p.curedHolds() == nil {
		return preview, nil
	}
	d.pending = p
	defer func() { d.pending = preparation{} }()
	preview, err := d.resolveHolds(ctx, s, d.previewWithAssumedAnswers(ctx, s, preview))
	if err != nil || len(preview.holds()) == 0 || !canProceedWithout(preview, p.curedHolds()...) {
		return preview, err
	}
	if p.rehearses {
		if err := d.rehearseMove(ctx, s, preview); err != nil {
			return nil, err
		}
	}
	if err := d.setUpHook(ctx, p.hookSetup); err != nil {
		return nil, err
	}
	if p.hookSetup.hasSteps() && d.skipsLoopXCheck() {
		d.whyHoldRemains[serversetup.NeedsHook] = "With --no-loopx-check the hook is not tried, so this hold remains."
	}
	return d.previewAfterReplies(ctx, s), nil
}

// endPreparation returns the answer of a dialog that err has ended before the move. A failed step gives its own, but
// an interrupted one is continued by the typed command.
func (d *Dialog) endPreparation(ctx context.Context, s *Command, err error) (*output.Answer, error) {
	if failed, is := errors.AsType[stepError](err); is {
		if ctx.Err() == nil {
			d.adviseMoveAfterRepair(failed.outcome)
			return d.addChangesMade(failed.outcome), nil
		}
		d.recordChangeMade(failed.outcome.Effect)
		err = ctx.Err()
	}
	ended := &output.Answer{Goal: s.Choice.GoalID, Effect: d.describeChangesMade()}
	if ctx.Err() != nil {
		d.adviseContinuing(ctx, ended, s)
	}
	return ended, err
}

// adviseMoveAfterRepair leads from the command that repairs the database or the hook back to the typed one.
func (d *Dialog) adviseMoveAfterRepair(failed *Outcome) {
	if name := failed.NextLine.Name(); name != "pg" && name != "hook" {
		return
	}
	move := output.NextStep{
		Argv:          d.typedWithTenant().WithoutGlobals().Argv(),
		Need:          advice.AfterPreviousStep,
		AfterPrevious: true,
	}
	failed.SetNext(append(failed.Ways, move)...)
}

// holdsToAskAbout returns the holds of a preview that no pending step is meant to end.
func (d *Dialog) holdsToAskAbout(preview *Outcome) []hold.Hold {
	return preview.holdsExcept(d.pending.curedHolds()...)
}

func (d *Dialog) skipsLoopXCheck() bool { return d.LoopX != nil && d.LoopX.SkipCheck }
