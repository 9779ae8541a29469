package answer

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/wording"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/view"
)

// describeRemedyAndSteps returns the end of a failure screen: one remedy, and each next command below its label.
func (p Printer) describeRemedyAndSteps(a *Answer) string {
	steps := p.Lines.listStepsForPeople(a)
	var text strings.Builder
	say := func(sentences string) { text.WriteString(screen.Prose(p.Stderr, screen.Clean(sentences)) + "\n") }
	commandsAreRemedy := len(steps) > 0 && steps[0].isRequired
	if remedy := p.Lines.remedyBesideSteps(a, steps); remedy != "" && !commandsAreRemedy {
		say(view.Sentence(remedy))
	}
	previous := ""
	for i, step := range steps {
		if i > 0 && strings.HasPrefix(steps[i-1].Need, step.Need) || i > 1 && step.Need == steps[0].Need {
			step.Need = "" // the remedy is said once
		}
		isAlternative := i > 0 && !steps[i-1].isPreparation()
		if label := p.Lines.labelStep(a, step, isAlternative); label != previous {
			say(label)
			previous = label
		}
		text.WriteString("  " + screen.Shell(p.Lines.nextCommand(a, step.Argv)) + "\n")
	}
	return text.String()
}

// isPreparation reports whether the step is a command that the next one builds on.
func (w NextStep) isPreparation() bool { return w.isCure && w.Need == "" }

// listStepsForPeople returns the steps of a failure as its screen shows them. People paste the first command, so a
// hold's cure comes before the command that accepts it.
func (l Lines) listStepsForPeople(a *Answer) []NextStep {
	steps := l.completeSteps(a)
	if len(steps) == 0 && len(a.Next) > 0 {
		steps = []NextStep{{Argv: a.Next}}
	}
	var cures, others []NextStep
	for i, step := range steps {
		if !step.isVerbatim {
			step.Argv = l.adaptCommandForPeople(step.Argv)
		}
		if i+1 < len(steps) && steps[i+1].AfterPrevious { // after a mere preview, the next step would fail
			step.Argv = withConfirmation(step.Argv, "export", "restore")
		}
		needsReading := reason.Of(a.Refusal.Reason).NeedsNewPreview || len(l.listAcceptedHolds(a, step)) > 0
		if needsReading {
			step.Argv = step.line().Without("yes").Argv()
		}
		if step.isCure {
			cures = append(cures, step)
		} else if !step.hidden {
			others = append(others, step)
		}
	}
	if len(others) == 0 || len(l.listAcceptedHolds(a, others[0])) == 0 { // --confirm asks about each hold instead
		cures = slices.DeleteFunc(cures, func(cure NextStep) bool { return !cure.isRequired })
	}
	if len(cures) > 0 && cures[0].isRequired { // it fulfils the last prerequisite
		remaining := strings.TrimSuffix(others[0].Need, advice.ForHolds(a.Refusal.Holds))
		others[0].Need = strings.TrimSuffix(remaining, "; ")
		others[0].AfterPrevious = remaining == ""
	}
	return append(cures, l.moveLossBehindAlternatives(a, others)...)
}

// moveLossBehindAlternatives puts a restore that gives up commits after the commands that keep them.
func (l Lines) moveLossBehindAlternatives(a *Answer, steps []NextStep) []NextStep {
	if a.Command != "restore" || len(steps) < 2 || !slices.ContainsFunc(l.listAcceptedHolds(a, steps[0]), hold.ByRecord) {
		return steps
	}
	return slices.Concat(steps[1:], steps[:1])
}

// findRemedy returns the remedy that a failure's screen gives, or "".
func (l Lines) findRemedy(a *Answer) string {
	if !a.hasFailureScreen() {
		return ""
	}
	steps := l.listStepsForPeople(a)
	remedy := l.remedyBesideSteps(a, steps)
	if remedy == "" && len(steps) > 0 {
		return steps[0].Need
	}
	return remedy
}

// remedyBesideSteps returns the failure's remedy, unless the first step has it as its prerequisite or is itself the remedy.
func (l Lines) remedyBesideSteps(a *Answer, steps []NextStep) string {
	if len(steps) > 0 && steps[0].isRequired {
		obstacle, _ := advice.OnlyObstacle(a.Refusal.Holds)
		return advice.ForHold(obstacle)
	}
	if len(steps) > 0 && steps[0].Need != "" {
		// The prerequisite may come from the Goal's state, and say nothing about this cause.
		if slices.ContainsFunc(steps, func(w NextStep) bool { return strings.Contains(w.Need, a.Refusal.Remedy) }) {
			return ""
		}
		return a.Refusal.Remedy
	}
	accepts := slices.ContainsFunc(steps, func(w NextStep) bool { return len(l.listAcceptedHolds(a, w)) > 0 })
	group, isCause := a.soleHold()
	switch {
	case isCause && accepts && steps[0].isCure:
		return ""
	case isCause && accepts:
		return advice.BesideAcceptance(group.Holds[0])
	case isCause:
		return advice.ForHold(group.Holds[0])
	case len(steps) == 0 || slices.Contains([]string{"status", "inspect", "grants"}, commandOf(steps[0].line())):
		return advice.For(a.Refusal).Remedy()
	}
	return a.Refusal.Remedy
}

// labelAcceptance returns the text above a command that accepts holds, which names the condition for doing so.
func labelAcceptance(step NextStep, condition string) string {
	label := "If " + condition + ", you can accept this and " + wording.Purpose(commandOf(step.line()), authority.Kind(step.Ends))
	if step.Need != "" {
		label = view.Sentence(step.Need) + " " + label
	}
	if step.line().HasValue("reason", ReasonToFill) {
		return label + ". Fill in and run:"
	}
	return label + ":"
}

// labelStep returns the text above a command: what must be done first, and what the command is for.
func (l Lines) labelStep(a *Answer, step NextStep, isAlternative bool) string {
	if (a.Refusal.Kind == hold.KindUsage || a.Alone) && step.Need == "" {
		return "Try:"
	}
	if condition := advice.ForAcceptance(l.listAcceptedHolds(a, step), nil).Condition; condition != "" {
		return labelAcceptance(step, condition)
	}
	need := step.Need
	purpose := l.describePurpose(a, step)
	switch {
	case step.AfterPrevious:
		return "Afterwards, to " + purpose + ":"
	case isAlternative && need != "":
		return "Or " + need + ". Then, to " + purpose + ":"
	case isAlternative && commandOf(step.line()) == "status":
		return "If that is not possible, see the other choices:"
	case isAlternative:
		return "Or, to " + purpose + ":"
	case need != "":
		return view.Sentence(need) + " Then, to " + purpose + ":"
	}
	return "To " + purpose + ":"
}

// describePurpose says what a step does. Of the typed command, it says what the added flags do.
func (l Lines) describePurpose(a *Answer, step NextStep) string {
	next := step.line()
	command := commandOf(next)
	purpose := wording.Purpose(command, authority.Kind(step.Ends))
	adds := func(flag string) bool { return next.Has(flag) && !l.typed().Has(flag) }
	acceptsMore := len(l.listAcceptedHolds(a, step)) > 0
	if !acceptsMore { // otherwise the hold has said it
		purpose += wording.Loss(step.Loses)
	}
	isPreviewAdvised := reason.Of(a.Refusal.Reason).NeedsNewPreview
	switch {
	case next.Has("without-record"):
		return "unfreeze the Goal without its manifest"
	case adds("take"):
		return "take the backup's version"
	case adds("follow"):
		return "copy new commits while agents work, until you press Ctrl-C"
	case acceptsMore && next.HasValue("reason", ReasonToFill):
		return "accept this as it is and " + purpose + ", fill in and run"
	case acceptsMore:
		return "accept this as it is and " + purpose
	case command != a.Command, step.AfterPrevious:
		return purpose
	case isPreviewAdvised && !next.Has("confirm", "execute"):
		return "preview it again"
	case adds("confirm"):
		return "give your answers at the terminal and " + purpose
	case adds("wait"):
		return "wait for the leases to end, and then " + purpose
	case adds("handoff-mode") && step.Need == "":
		return purpose + " with the suggested mode"
	case adds("goal-id") && step.Need != "":
		return "try again with that Goal"
	case adds("goal-id") && a.Refusal.Reason == "goals_blocked":
		return purpose + " that Goal once it is no longer blocked"
	case adds("goal-id"):
		return "continue with this Goal"
	case adds("tenant") && step.Need == "" && !next.Has("confirm"): // a dialog's tenant is new
		return "use the Goal's tenant"
	case step.Need != "" && !l.changesKindOfTarget(next), next.Has("confirm") && isPreviewAdvised:
		return "try again"
	}
	return cmp.Or(reason.Of(a.Refusal.Reason).Advice.Purpose, purpose)
}

// commandOf returns the full name of a command, such as "cutover" or "pg install".
func commandOf(line cmdline.Line) string {
	if len(line.Words) > 1 && slices.Contains([]string{"pg", "manifest", "evidence", "soak"}, line.Name()) {
		return strings.Join(line.Words[:2], " ")
	}
	return line.Name()
}
