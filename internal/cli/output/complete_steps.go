package output

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// completeSteps returns the steps of an answer as JSON output lists them. After a failure it adds what depends on the
// typed command, which the preview or execution that failed inside --yes, --confirm or --all did not know.
func (l Lines) completeSteps(a *Answer) []NextStep {
	steps := slices.Clone(a.Ways)
	if !a.hasFailureScreen() || len(steps) == 0 {
		return steps
	}
	for i, step := range steps {
		retry := step.line()
		if a.Alone || !l.isRepeatedBy(retry) {
			continue
		}
		retry = l.withTypedLimits(retry)
		if reason.Of(a.Refusal.Reason).NeedsNewPreview {
			retry = retry.Without("yes")
		}
		steps[i].Argv = retry.Argv()
	}
	return slices.Concat(steps, listRequiredCures(a, steps[0]), l.listCures(a, steps[0]))
}

// withTypedLimits gives a retry the flags that limit the typed command. A step that follows from the Goal's state has
// none of them, and --since is no part of any request.
func (l Lines) withTypedLimits(retry cmdline.Line) cmdline.Line {
	limits := []string{"since"}
	if !retry.Has("execute") && !l.changesKindOfTarget(retry) { // these would change a plan, or belong to another one
		limits = append(limits, "max-stall", "rehearsal", "require-rehearsal", "rehearsal-max-age", "minimum-operations", "require-event-kind")
	}
	missing := slices.DeleteFunc(limits, func(name string) bool { return retry.Has(name) })
	return retry.With(l.typed().Select(missing...)...)
}

// listRequiredCures returns the rehearsal, if only the lack of a valid one blocks a cutover.
func listRequiredCures(a *Answer, first NextStep) []NextStep {
	obstacle, _ := advice.OnlyObstacle(a.Refusal.Holds)
	needsRehearsal := obstacle.Code == hold.RehearsalOutdated || obstacle.Code == hold.RehearsalMissing
	if !needsRehearsal || first.hidden || first.line().Name() != request.CommandCutover || first.Ends == "" {
		return nil
	}
	rehearse := render.RehearseCommand(authority.Kind(first.Ends), "FILE")
	return []NextStep{{Argv: rehearse.Argv(), isVerbatim: true, isCure: true, isRequired: true}}
}

// listCures returns the steps that spare the operator the risk which the first step accepts.
func (l Lines) listCures(a *Answer, first NextStep) (cures []NextStep) {
	codes := l.listAcceptedHolds(a, first)
	if len(codes) == 0 || !l.isRepeatedBy(first.line()) {
		return nil
	}
	chosen := advice.ForAcceptance(codes, a.Refusal.Holds)
	if chosen.Preparation != nil {
		cures = append(cures, NextStep{Argv: chosen.Preparation, isVerbatim: true, isCure: true})
	}
	isForOneGoal := chosen.CureFlags != nil // such as the file of a rehearsal
	if chosen.Cure == "" || isForOneGoal && l.typed().Has("all") {
		return cures
	}
	cured := withoutAcceptances(first.line(), codes).With(cmdline.SplitOptions(chosen.CureFlags)...)
	retry := NextStep{Argv: cured.Argv(), Need: chosen.Cure, Ends: first.Ends, isCure: true}
	if first.Need != "" {
		retry.Need = first.Need + "; " + chosen.Cure
	}
	return append(cures, retry)
}

// listAcceptedHolds returns the codes of the holds that a step accepts, and the operator has not.
func (l Lines) listAcceptedHolds(a *Answer, step NextStep) (codes []string) {
	standing := hold.Blocking(a.Refusal.Holds)
	for _, accept := range step.line().Select("accept") {
		code := holdCodeOf(accept)
		isStanding := slices.ContainsFunc(standing, func(h hold.Hold) bool { return h.Code == code })
		// Any other acceptance was given in a dialog. The holds of --all belong to its Goals, and not to its refusal.
		isOffered := isStanding || l.typed().Has("all") || step.line().HasValue("reason", ReasonToFill)
		if isOffered && !l.wasAccepted(accept) && !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	return codes
}

// withoutAcceptances returns a command that accepts no hold with these codes.
func withoutAcceptances(line cmdline.Line, codes []string) cmdline.Line {
	line = line.WithoutFunc(func(o cmdline.Option) bool { return o.Name == "accept" && slices.Contains(codes, holdCodeOf(o)) })
	if line.Has("accept") {
		return line
	}
	return line.Without("owner", "reason")
}

func holdCodeOf(accept cmdline.Option) string {
	code, _, _ := strings.Cut(accept.Value, ":")
	return code
}

func acceptsLoss(accept cmdline.Option) bool { return hold.ByRecord(holdCodeOf(accept)) }

// wasAccepted reports whether the operator has typed an acceptance, or one for all holds of its kind.
func (l Lines) wasAccepted(accept cmdline.Option) bool {
	return l.typed().HasValue("accept", accept.Value) || l.typed().HasValue("accept", holdCodeOf(accept))
}
