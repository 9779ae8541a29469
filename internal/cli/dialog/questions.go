package dialog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// longestLease is LoopX's maximum duration of a lease. A dialog waits this long if --wait is not given.
const longestLease = 24 * time.Hour

var handoffModes = []string{"soft_claim", "hard_lease"}

// canResolveInteractively reports whether a dialog can resolve all of the holds. Holds about lost commits or
// ownership need a typed --accept, so that a habitual "y" cannot give up data.
func canResolveInteractively(holds []hold.Hold) bool {
	running := slices.ContainsFunc(holds, func(h hold.Hold) bool { return h.Code == hold.LeaseActive })
	return len(holds) > 0 && !slices.ContainsFunc(holds, func(h hold.Hold) bool {
		if reason.Of(h.Code).EndsWithLease {
			return !running
		}
		return !reason.Of(h.Code).Question && (!h.Acceptable || hold.ByRecord(h.Code))
	})
}

// acceptableHoldGroups returns the kinds of hold that can be accepted, in the order in which the dialog asks
// about them.
func acceptableHoldGroups(holds []hold.Hold) []hold.Group {
	groups := slices.DeleteFunc(hold.ByKind(holds), func(g hold.Group) bool { return !g.Holds[0].Acceptable })
	if i := slices.IndexFunc(groups, func(g hold.Group) bool { return g.Code == serversetup.NeedsHook }); i >= 0 {
		hook := groups[i] // ask last, so that a declined move installs no hook
		groups = append(slices.Delete(groups, i, i+1), hook)
	}
	return groups
}

// previewWithAssumedAnswers repeats a preview as if the suggested handoff mode had been chosen and writers
// were stopped, so that the operator sees the whole plan before any question. The command records which
// questions remain, and nothing is executed before confirmMove has asked them.
func (d *Dialog) previewWithAssumedAnswers(ctx context.Context, s *Command, preview *Outcome) *Outcome {
	if d.prompt == nil || !canResolveInteractively(d.holdsToAskAbout(preview)) {
		return preview
	}
	assumed := false
	for _, group := range hold.ByKind(preview.holds()) {
		switch group.Code {
		case hold.ModeUnsaid:
			s.suggestedMode = handoffModes[0]
			if next := preview.Result.Next; len(next) > 0 && next[0].Do.HandoffMode == handoffModes[1] {
				s.suggestedMode = handoffModes[1]
			}
			assumed = s.addFlags(cmdline.Attached("handoff-mode", s.suggestedMode)) || assumed
		case hold.WritersRunning, hold.OldRelease:
			s.unattested = append(s.unattested, group.Code)
			assumed = s.addFlags(d.acceptanceFlags(group)...) || assumed
		}
	}
	if !assumed {
		return preview
	}
	return s.Run(ctx)
}

// omitHandoffRows keeps previews from saying what the question about the handoff mode says.
func (d *Dialog) omitHandoffRows() {
	for _, mode := range handoffModes {
		text := render.Handoff(cutover.Plan{Mode: &manifest.Mode{To: mode}})
		d.shownInPlan = append(d.shownInPlan, cutover.Note{Label: render.HandoffLabel, Text: text})
	}
}

// chooseHandoffMode asks one question for all commands that have a suggested handoff mode.
func (d *Dialog) chooseHandoffMode(ctx context.Context, commands ...*Command) error {
	suggested := commands[0].suggestedMode
	if slices.ContainsFunc(commands, func(s *Command) bool { return s.suggestedMode != suggested }) {
		suggested = "as listed"
	}
	for i, mode := range handoffModes {
		d.write(fmt.Sprintf("  %d  %s  %s\n", i+1, mode, render.Mode(mode)))
	}
	mode, err := d.prompt.choose(ctx, "Handoff mode?", suggested, handoffModes...)
	if mode == "" {
		return cmp.Or(err, notConfirmedError())
	}
	for _, s := range commands {
		s.suggestedMode = ""
		if mode != suggested {
			s.Line = s.Line.Without("handoff-mode").With(cmdline.Attached("handoff-mode", mode))
		}
	}
	return nil
}

func (d *Dialog) askToAcceptHolds(ctx context.Context, group hold.Group) (bool, error) {
	defer d.printLine("")
	distinct := hold.Group{Code: group.Code, Holds: hold.OncePerRecord(group.Holds)} // Goals may share a record
	d.printLine(screen.Coded(render.Sentence(render.Hold(group)), group.Code+": "+distinct.Examples()))
	if reason.Of(group.Code).OfValue && len(group.Holds) > 1 {
		for _, line := range render.HoldSubjects(group) {
			d.printLine(line)
		}
	}
	return d.prompt.confirm(ctx, "Accept this hold?")
}

// acceptanceFlags returns the flags that accept a group of holds. They name each affected record, so that a
// hold which appeared while the question was open is not accepted unseen.
func (d *Dialog) acceptanceFlags(group hold.Group) (flags []cmdline.Option) {
	if group.Code == hold.WritersRunning {
		return []cmdline.Option{cmdline.On("writers-stopped")}
	}
	for _, h := range group.Holds {
		acceptance := manifest.Accepted{Hold: h.Code, Record: h.Record}
		flags = append(flags, cmdline.Attached("accept", hold.FormatAccepted(acceptance)))
	}
	return append(flags, d.ownerAndReasonFlags()...)
}

func (d *Dialog) ownerAndReasonFlags() []cmdline.Option {
	return []cmdline.Option{cmdline.Attached("owner", d.Owner), cmdline.Attached("reason", d.Reason)}
}

// confirmMove asks for the final confirmation. The same question confirms that old writers are stopped, if
// the preview assumed that, and offers to wait for leases.
func (d *Dialog) confirmMove(ctx context.Context, action string, leases []hold.Hold, commands ...*Command) error {
	var first, old []string
	attest := false
	for _, s := range commands {
		if slices.Contains(s.unattested, hold.OldRelease) {
			old = append(old, s.Choice.GoalID)
		}
		attest, s.unattested = attest || s.unattested != nil, nil
	}
	if old != nil {
		d.printLine("LoopX 1.1.0 or earlier last wrote to " + strings.Join(old, ", ") + ".")
	}
	if attest {
		d.printLine("Old LoopX releases, editors and scripts are not locked out during the move.")
		first = append(first, "confirm that they are stopped")
	}
	if leases != nil {
		for _, h := range leases {
			d.printLine("On " + h.Record + ", " + h.Detail + ".")
		}
		if move := commands[0].Line; move.Name() == request.CommandCutover && !storename.IsMarkdown(move.Value("to")) {
			d.printLine("LoopX 2 can release such a lease (loopx task-lease release), but not complete its Todo.")
		}
		wait := "wait for " + human.Count(len(leases), "lease")
		if d.Wait > 0 {
			wait = "wait up to " + human.Span(d.Wait)
		}
		first = append(first, wait)
	}
	question := action + " now?"
	if first != nil {
		question = strings.Join(first, ", ") + ", and " + strings.ToLower(action[:1]) + action[1:] + "?"
		question = strings.ToUpper(question[:1]) + question[1:]
	}
	return d.askForConfirmation(ctx, question)
}

// postponeLeaseWait keeps a command from waiting for leases before the questions have been answered.
func (d *Dialog) postponeLeaseWait(s *Command) {
	if d.prompt != nil && d.Wait > 0 {
		s.Line, s.wait = s.Line.Without("wait"), d.Wait
	}
}

// leasesToWaitFor returns a preview's active leases if nothing else blocks it and its command can wait, and
// nil otherwise.
func (d *Dialog) leasesToWaitFor(preview *Outcome) []hold.Hold {
	holds := preview.holds()
	if d.prompt == nil || preview.Command != request.CommandCutover && preview.Command != request.CommandRollback ||
		!canResolveInteractively(holds) || slices.ContainsFunc(holds, func(h hold.Hold) bool { return !reason.Of(h.Code).EndsWithLease }) {
		return nil
	}
	return slices.DeleteFunc(holds, func(h hold.Hold) bool { return h.Code != hold.LeaseActive })
}

// previewAfterLeasesEnd waits until the leases have ended or the waiting time is over, and then previews the
// command again.
func (d *Dialog) previewAfterLeasesEnd(ctx context.Context, s *Command) *Outcome {
	wait := cmdline.Attached("wait", cmp.Or(d.Wait, longestLease).String())
	return s.Derive(s.step().With(wait)).Run(ctx)
}

// confirmProject asks for confirmation before a restore uses a folder that does not look like the Goal's
// project.
func (d *Dialog) confirmProject(ctx context.Context, preview *Outcome) error {
	if !transfer.NewProject(preview.Plan()) {
		return nil
	}
	return d.askForConfirmation(ctx, "This folder shows no sign of the project. Make it the Goal's project?")
}
