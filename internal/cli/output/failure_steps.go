package output

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// describeRemedyAndSteps returns the end of a failure screen: one remedy, and each next command below its label.
func (p Printer) describeRemedyAndSteps(a *Answer) string {
	steps := p.Lines.listStepsForPeople(a)
	text := ""
	commandsAreRemedy := len(steps) > 0 && steps[0].isRequired
	if remedy := p.Lines.remedyBesideSteps(a, steps); remedy != "" && !commandsAreRemedy {
		text = screen.Prose(p.Stderr, human.Clean(render.Sentence(remedy))) + "\n"
	}
	var offers []screen.Offer
	for i, step := range steps {
		if i > 0 && strings.HasPrefix(steps[i-1].Need, step.Need) || i > 1 && step.Need == steps[0].Need {
			step.Need = "" // the remedy is said once
		}
		isAlternative := i > 0 && !steps[i-1].isPreparation() && !step.AfterPrevious
		offer := p.Lines.offerAfterFailure(a, step, isAlternative)
		offer.Follows = !isAlternative
		offers = append(offers, offer)
	}
	return text + screen.FormatOffers(p.Stderr, offers)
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
	for _, step := range steps {
		if !step.isVerbatim {
			step.Argv = l.adaptCommandForPeople(step.Argv)
		} else if step.Need != "" && l.canAsk(step.line()) && !step.line().Has("yes") {
			step.Argv = withConfirm(step.line()).Argv()
		}
		if reason.Of(a.Refusal.Reason).NeedsNewPreview && step.line().Has("yes") {
			step.Argv = withConfirm(step.line()).Argv()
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
	case len(steps) == 0 || slices.Contains([]string{"status", "inspect", "grants"}, steps[0].line().Name()):
		return advice.For(a.Refusal).Remedy()
	}
	return a.Refusal.Remedy
}

// offerAfterFailure labels a step with what must be done first, and with what its command is for.
func (l Lines) offerAfterFailure(a *Answer, step NextStep, isAlternative bool) screen.Offer {
	next := step.line()
	isCorrection := a.Refusal.Kind == failure.KindUsage || (a.Alone && l.isRepeatedBy(next))
	condition := advice.ForAcceptance(l.listAcceptedHolds(a, step), nil).Condition
	switch {
	case step.isShownAsPreview:
		preview := withoutAcceptances(next.Without("yes"), nil)
		return l.newOffer(a, NextStep{Argv: preview.Argv()}, "preview it")
	case isCorrection && step.Need == "":
		return l.newOffer(a, step, "")
	case condition != "":
		need := "make sure that " + condition
		if next.HasValue("reason", ReasonToFill) {
			need = "if " + condition + ", fill in your name and reason"
		}
		step.Need = strings.TrimPrefix(step.Need+"; "+need, "; ")
		step.AfterPrevious = false // the condition is said in any case
		return l.newOffer(a, step, "accept this and "+step.describePurpose())
	case isAlternative && step.Need == "" && next.Name() == "status":
		return l.newOffer(a, step, "see the other choices")
	}
	return l.newOffer(a, step, l.describePurpose(a, step))
}

// describePurpose says what a step does. Of the typed command, it says what the added flags do.
func (l Lines) describePurpose(a *Answer, step NextStep) string {
	next := step.line()
	purpose := step.describePurpose()
	adds := func(flag string) bool { return next.Has(flag) && !l.typed().Has(flag) }
	acceptsMore := len(l.listAcceptedHolds(a, step)) > 0
	if !acceptsMore { // otherwise the hold has said it
		purpose += step.describeCost(a)
	}
	switch {
	case next.Has("without-record"):
		return "unfreeze the Goal without its manifest"
	case adds("take"):
		return "take the backup's version"
	case acceptsMore && next.HasValue("reason", ReasonToFill):
		return "accept this as it is and " + purpose + ", fill in and run"
	case acceptsMore:
		return "accept this as it is and " + purpose
	case next.FullName() != a.Command, step.AfterPrevious, adds("follow"):
		return purpose
	case adds("wait"):
		return "wait for the leases to end, and then " + purpose
	case adds("handoff-mode") && step.Need == "":
		return purpose + " with the suggested mode"
	case adds("goal-id") && step.Need != "":
		return "try again with that Goal"
	case adds("goal-id") && a.Refusal.Reason == "goals_blocked":
		return purpose + " that Goal once it is no longer blocked"
	case adds("goal-id"):
		return "try again with this Goal"
	case adds("tenant") && step.Need == "" && !l.typed().Has("confirm"): // a dialog's tenant is new
		return "use the Goal's tenant"
	case step.Need != "" && !l.changesKindOfTarget(next), reason.Of(a.Refusal.Reason).NeedsNewPreview:
		return "try again"
	}
	return cmp.Or(reason.Of(a.Refusal.Reason).Advice.Purpose, purpose)
}
