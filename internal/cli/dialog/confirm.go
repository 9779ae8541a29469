package dialog

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Options are the flags and streams of a dialog.
type Options struct {
	Out           io.Writer
	Terminal      io.Reader // has the replies; nil if no questions are asked, as with --yes
	Color         string
	Executes      bool          // --confirm or --yes
	Owner, Reason string        // of accepted holds
	Wait          time.Duration // --wait
	Server        string        // the URL of the PostgreSQL server that a move goes to
}

// Dialog previews commands, asks for what they need, and executes them.
type Dialog struct {
	*Env
	Options
	prompt      *prompt         // nil without a terminal
	effect      string          // what the dialog's extra commands, such as pg install, have changed
	shownRows   map[string]bool // table rows already printed, which a repeated preview omits
	warnings    []string        // those among the rows, for JSON output
	tenant      string          // the tenant that the operator entered
	offeredHook bool
	declined    hold.Group // the holds at whose question the dialog has ended

	hasChangedGoal  bool // one of the extra commands has
	hasShownPreview bool // with a question about its holds

	pending        preparation       // the steps that were agreed to, while they are executed
	shownInPlan    []cutover.Note    // the rows of their plan, which the move's preview omits
	whyHoldRemains map[string]string // by code, for a hold that no step could end
	isReporting    bool              // the last line was about a step, so that other output begins a paragraph
}

// New returns a dialog for the typed command.
func New(e *Env, o Options) *Dialog {
	d := &Dialog{Env: e, Options: o, shownRows: map[string]bool{}, whyHoldRemains: map[string]string{}}
	if o.Terminal != nil {
		d.prompt = newPrompt(o.Terminal, o.Out)
	}
	return d
}

// Confirm previews and executes the typed command for one Goal, and returns where it found that Goal. An error means
// that the dialog has ended before the command; the command's own failure is in the answer.
func (d *Dialog) Confirm(ctx context.Context, goal locate.Choice) (*output.Answer, locate.Choice, error) {
	s := d.NewCommand(goal, nil, "confirm", "yes", "owner", "reason")
	if s.Line.Has("accept") {
		s.addFlags(d.ownerAndReasonFlags()...)
	}
	d.postponeLeaseWait(s)
	preview, err := d.prepareMove(ctx, s, s.Run(ctx))
	if err != nil {
		ended, err := d.endPreparation(ctx, s, err)
		return ended, s.Choice, err
	}
	move, canMoveInstead := AdviseMoveInsteadOfRollback(preview.Plan())
	execute := d.confirmAndExecute
	if d.mayUndoUnfinishedMove(s, preview) {
		execute = d.undoUnfinishedMove
	} else if preview.isFailedComparison() {
		execute = d.recordFailedComparison
	}
	result, err := execute(ctx, s, preview)
	if err != nil {
		ended := &output.Answer{Goal: s.Choice.GoalID, Effect: d.describeChangesMade()}
		d.adviseContinuing(ctx, ended, s)
		if canMoveInstead && failure.AsRefusal(err).Reason == "not_confirmed" {
			ended.SetNext(output.NextStep{Argv: move.Argv(), Need: "decide whether the Goal should continue in SQLite"})
		}
		if s.Line.Name() == request.CommandPromote && hold.OfPromotion(d.declined.Code) { // it would only ask again
			ended.SetNext(d.advisePromotionWithEvidence())
		}
		return ended, s.Choice, err
	}
	if result.Refusal == nil && result.Status != output.Preview {
		result.Tables = d.withoutShownRows(result.Tables)
	}
	if d.prompt != nil && result.Refusal == nil {
		d.offerHookAfterCommand(ctx, s, result)
	}
	return d.addChangesMade(result), s.Choice, nil
}

// addChangesMade completes the dialog's last answer with what was printed and changed before it.
func (d *Dialog) addChangesMade(result *Outcome) *output.Answer {
	result.Warnings = d.warnings
	if result.Refusal != nil && d.effect != "" {
		result.Effect = d.effect + " " + cmp.Or(result.Effect, d.describeWhatIsUnchanged())
	}
	return result.Answer
}

func (d *Dialog) recordChangeMade(sentence string) {
	d.effect = strings.TrimSpace(d.effect + " " + sentence)
}

// describeChangesMade describes what the dialog has changed, for when it ends before its main command is
// executed.
func (d *Dialog) describeChangesMade() string {
	if d.effect == "" {
		return ""
	}
	return d.effect + " " + d.describeWhatIsUnchanged()
}

func (d *Dialog) describeWhatIsUnchanged() string {
	if d.hasChangedGoal {
		return "Nothing else was changed."
	}
	return "No Goal was changed."
}

// confirmAndExecute takes a command from its first preview to its result: it resolves holds, asks for
// confirmation, waits for leases if necessary, and executes the plan.
func (d *Dialog) confirmAndExecute(ctx context.Context, s *Command, preview *Outcome) (*Outcome, error) {
	for agreed := false; ; agreed = true {
		var err error
		if preview, err = d.resolveHolds(ctx, s, d.previewWithAssumedAnswers(ctx, s, preview)); err != nil {
			return nil, err
		}
		leases := d.leasesToWaitFor(preview)
		if !preview.CanExecute() && (leases == nil || agreed) {
			return preview, nil
		}
		if leases != nil {
			preview.Tables = preview.Summary() // omit the holds: the question lists the leases
		}
		d.printNewRows(preview.Tables...)
		if len(preview.Hosts) > 0 {
			d.printLine("These hosts must run adopt --all afterwards: " + strings.Join(preview.Hosts, ", "))
		}
		if err := d.confirmProject(ctx, preview); err != nil {
			return nil, err
		}
		if !agreed || s.unattested != nil {
			if err := d.confirmMove(ctx, chooseImperative(preview.Command, s.Line), leases, s); err != nil {
				return nil, err
			}
		}
		if leases == nil {
			return s.ExecutePreview(ctx, preview), nil
		}
		preview = d.previewAfterLeasesEnd(ctx, s)
	}
}

// chooseImperative returns the words that ask for a command to be executed.
func chooseImperative(command string, line cmdline.Line) string {
	switch {
	case command == request.CommandCompare: // its preview has the verdict already
		return "Record this comparison"
	case command != "hook":
		return render.Imperative(command)
	case line.Has("remove"):
		return "Remove the hook"
	}
	return "Install the hook"
}

// resolveHolds asks about the handoff mode and each kind of hold, and returns a new preview that includes the
// replies.
func (d *Dialog) resolveHolds(ctx context.Context, s *Command, preview *Outcome) (*Outcome, error) {
	for d.prompt != nil && canProceedWithout(preview, d.pending.curedHolds()...) {
		groups, before := acceptableHoldGroups(d.holdsToAskAbout(preview)), s.Line.Options
		if s.suggestedMode == "" && len(groups) == 0 {
			break
		}
		if s.suggestedMode != "" {
			d.omitHandoffRows()
		}
		d.printNewRows(preview.Summary()...)
		d.hasShownPreview = true
		if s.suggestedMode != "" {
			if err := d.chooseHandoffMode(ctx, s); err != nil {
				return nil, err
			}
			if !slices.Equal(before, s.Line.Options) {
				groups = nil // the other mode may have other holds
			}
		}
		for _, group := range groups {
			if err := d.resolveHoldGroup(ctx, s, group); err != nil {
				return nil, err
			}
		}
		if slices.Equal(before, s.Line.Options) {
			break
		}
		preview = d.previewAfterReplies(ctx, s)
	}
	return preview, nil
}

// previewAfterReplies previews a command again. It omits the accepted holds if the operator has seen a preview before,
// and so has either read or just accepted them.
func (d *Dialog) previewAfterReplies(ctx context.Context, s *Command) *Outcome {
	preview := d.previewWithAssumedAnswers(ctx, s, s.Run(ctx))
	if len(preview.Tables) > 0 && d.hasShownPreview {
		listsAcceptedHolds := func(row screen.Row) bool { return row.Cells[0] == human.AcceptedLabel }
		preview.Tables[0].Rows = slices.DeleteFunc(preview.Tables[0].Rows, listsAcceptedHolds)
	}
	return preview
}

// resolveHoldGroup asks whether to accept one kind of hold, and returns an error unless the reply is yes.
func (d *Dialog) resolveHoldGroup(ctx context.Context, s *Command, group hold.Group) error {
	if group.Code == hold.RehearsalMissing && s.Line.Name() != request.CommandCutover {
		d.printLine("A frozen Goal cannot be rehearsed. If you rehearsed before the freeze, answer no and add --rehearsal FILE.")
	}
	if cause := d.whyHoldRemains[group.Code]; cause != "" {
		d.printLine(cause)
	}
	if yes, err := d.askToAcceptHolds(ctx, group); !yes {
		d.declined = group
		return cmp.Or(err, notConfirmedError())
	}
	s.addFlags(d.acceptanceFlags(group)...)
	return nil
}

// askForConfirmation asks a yes-or-no question, and returns an error unless the reply is yes. With --yes it
// asks nothing.
func (d *Dialog) askForConfirmation(ctx context.Context, question string) error {
	if d.prompt == nil {
		return nil
	}
	defer d.printLine("")
	if yes, err := d.prompt.confirm(ctx, human.Wrap(question, human.Width-len(" [y/N] y"))); !yes {
		return cmp.Or(err, notConfirmedError())
	}
	return nil
}

func notConfirmedError() error {
	return failure.Refuse(failure.KindRefused, "not_confirmed", "you did not confirm")
}
