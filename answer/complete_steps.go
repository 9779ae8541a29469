package answer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
)

// completeSteps returns the steps of an answer as JSON output lists them. After a failure it adds what depends on the
// typed command, which the preview or execution that failed inside --yes, --confirm or --all did not know.
func (l Lines) completeSteps(a *Answer) []Way {
	steps := slices.Clone(a.Ways)
	if !a.hasFailureScreen() || len(steps) == 0 {
		return steps
	}
	for i, step := range steps {
		if a.Alone || commandOf(step.Argv) != commandOf(l.Words) {
			continue
		}
		steps[i].Argv = l.withTypedSince(step.Argv)
		if reason.Of(a.Refusal.Reason).NeedsNewPreview {
			steps[i].Argv = withoutFlag(steps[i].Argv, "--yes")
		}
	}
	return append(steps, l.listCures(a, steps[0])...)
}

// withTypedSince keeps --since, the one flag that limits a command and is no part of its request.
func (l Lines) withTypedSince(argv []string) []string {
	i := slices.IndexFunc(l.Words, func(word string) bool { return strings.HasPrefix(word, "--since=") })
	if i < 0 || hasWord(argv, "--since") {
		return argv
	}
	return append(slices.Clone(argv), l.Words[i])
}

// listCures returns the steps that spare the operator the risk which the first step accepts.
func (l Lines) listCures(a *Answer, first Way) (cures []Way) {
	codes := l.listAcceptedHolds(a, first.Argv)
	if len(codes) == 0 || commandOf(first.Argv) != commandOf(l.Words) {
		return nil
	}
	chosen := advice.ForAcceptance(codes, a.Refusal.Holds)
	if chosen.Preparation != nil {
		cures = append(cures, Way{Argv: chosen.Preparation, isVerbatim: true, isCure: true})
	}
	isForOneGoal := chosen.CureFlags != nil // such as the file of a rehearsal
	if chosen.Cure == "" || isForOneGoal && l.wasTyped("--all") {
		return cures
	}
	retry := Way{Argv: slices.Concat(withoutAcceptances(first.Argv, codes), chosen.CureFlags), Ends: first.Ends, isCure: true}
	retry.Need = chosen.Cure
	if first.Need != "" {
		retry.Need = first.Need + "; " + chosen.Cure
	}
	return append(cures, retry)
}

// listAcceptedHolds returns the codes of the holds that a step accepts, and the operator has not.
func (l Lines) listAcceptedHolds(a *Answer, argv []string) (codes []string) {
	standing := hold.Standing(a.Refusal.Holds)
	for _, value := range flagValues(argv, "--accept") {
		code, _, _ := strings.Cut(value, ":")
		isStanding := slices.ContainsFunc(standing, func(h hold.Hold) bool { return h.Code == code })
		isTyped := l.wasTyped("--accept="+code) || l.wasTyped("--accept="+value)
		// Any other acceptance was given in a dialog. The holds of --all belong to its Goals, and not to its refusal.
		isOffered := isStanding || l.wasTyped("--all") || slices.Contains(flagValues(argv, "--reason"), ReasonToFill)
		if isOffered && !isTyped && !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	return codes
}

// withoutAcceptances returns a command that accepts no hold with these codes.
func withoutAcceptances(argv, codes []string) []string {
	argv = deleteFlags(argv, func(flag, value string) bool {
		code, _, _ := strings.Cut(value, ":")
		return flag == "--accept" && slices.Contains(codes, code)
	})
	if hasWord(argv, "--accept") {
		return argv
	}
	return deleteFlags(argv, func(flag, _ string) bool { return flag == "--owner" || flag == "--reason" })
}

// deleteFlags returns a command without some of the flags that accept holds. Their values may be attached or not.
func deleteFlags(argv []string, matches func(flag, value string) bool) (kept []string) {
	for len(argv) > 0 {
		flag, value, isAttached := strings.Cut(argv[0], "=")
		length := 1
		if !isAttached && len(argv) > 1 && slices.Contains([]string{"--accept", "--owner", "--reason"}, flag) {
			value = argv[1]
			length = 2
		}
		if !matches(flag, value) {
			kept = append(kept, argv[:length]...)
		}
		argv = argv[length:]
	}
	return kept
}

// flagValues returns the values of a flag that takes one.
func flagValues(argv []string, flag string) (values []string) {
	for i, word := range argv {
		if value, is := strings.CutPrefix(word, flag+"="); is {
			values = append(values, value)
		} else if word == flag && i+1 < len(argv) {
			values = append(values, argv[i+1])
		}
	}
	return values
}

// withoutFlag returns a command without a flag that takes no value.
func withoutFlag(argv []string, flag string) []string {
	return slices.DeleteFunc(slices.Clone(argv), func(word string) bool { return word == flag })
}
