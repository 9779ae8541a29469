package answer

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/advice"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/wording"
	"github.com/loopx-project/loopx-migrate/view"
)

// describeRemedyAndSteps returns the end of a failure screen: one remedy, and each next command below its label.
func (p Printer) describeRemedyAndSteps(a *Answer) string {
	steps := a.Ways
	if len(steps) == 0 && len(a.Next) > 0 {
		steps = []Way{{Argv: a.Next}}
	}
	steps = slices.DeleteFunc(slices.Clone(steps), func(w Way) bool { return w.hidden })
	var text strings.Builder
	say := func(sentences string) { text.WriteString(screen.Prose(p.Stderr, screen.Clean(sentences)) + "\n") }
	if remedy := a.remedyBesideSteps(steps); remedy != "" {
		say(view.Sentence(remedy))
	}
	previous := ""
	for i, step := range steps {
		if !step.isVerbatim {
			step.Argv = p.Lines.adaptCommandForPeople(step.Argv)
		}
		if i > 0 && step.Need == steps[0].Need { // the remedy is said once
			step.Need = ""
		}
		if label := p.Lines.labelStep(a, step, i > 0); label != previous {
			say(label)
			previous = label
		}
		text.WriteString("  " + screen.Shell(p.Lines.nextCommand(a, step.Argv)) + "\n")
	}
	return text.String()
}

// remedyBesideSteps returns the failure's remedy, unless the first step has it as its prerequisite or is itself the remedy.
func (a *Answer) remedyBesideSteps(steps []Way) string {
	if len(steps) > 0 && steps[0].Need != "" {
		return ""
	}
	if group, isCause := a.soleHold(); isCause {
		return advice.ForHold(group.Holds[0])
	}
	if len(steps) == 0 || slices.Contains([]string{"status", "inspect", "grants"}, commandOf(steps[0].Argv)) {
		return advice.For(a.Refusal).Remedy()
	}
	return a.Refusal.Remedy
}

// labelStep returns the text above a command: what must be done first, and what the command is for.
func (l Lines) labelStep(a *Answer, step Way, isAlternative bool) string {
	if (a.Refusal.Kind == hold.KindUsage || a.Alone) && step.Need == "" {
		return "Try:"
	}
	need := step.Need
	purpose := l.describePurpose(a, step)
	switch {
	case step.AfterPrevious:
		return "Afterwards, to " + purpose + ":"
	case isAlternative && need != "":
		return "Or " + need + ". Then, to " + purpose + ":"
	case isAlternative && commandOf(step.Argv) == "status":
		return "If that is not possible, see the other choices:"
	case isAlternative:
		return "Or, to " + purpose + ":"
	case need != "":
		return view.Sentence(need) + " Then, to " + purpose + ":"
	}
	return "To " + purpose + ":"
}

// describePurpose says what a step does. Of the typed command, it says what the added flags do.
func (l Lines) describePurpose(a *Answer, step Way) string {
	command := commandOf(step.Argv)
	purpose := wording.Purpose(command, authority.Kind(step.Ends))
	adds := func(flag string) bool { return hasWord(step.Argv, flag) && !l.wasTyped(flag) }
	acceptsMore := countAcceptances(step.Argv) > countAcceptances(l.Words)
	switch {
	case hasWord(step.Argv, "--without-record"):
		return "unfreeze the Goal without its manifest"
	case adds("--follow"):
		return "copy new commits while agents work, until you press Ctrl-C"
	case acceptsMore && strings.Contains(strings.Join(step.Argv, " "), ReasonToFill):
		return "accept this as it is and " + purpose + ", fill in and run"
	case acceptsMore:
		return "accept this as it is and " + purpose
	case command == cutover.CommandAbort && a.Command == cutover.CommandRollback && step.Need == "":
		return purpose + ", which loses nothing"
	case command != a.Command, step.AfterPrevious:
		return purpose
	case adds("--confirm"):
		return "give your answers at the terminal and " + purpose
	case adds("--wait"):
		return "wait for the leases to end, and then " + purpose
	case adds("--handoff-mode") && step.Need == "":
		return purpose + " with the suggested mode"
	case adds("--goal-id") && a.Refusal.Reason == "goals_blocked":
		return purpose + " that Goal once it is no longer blocked"
	case adds("--goal-id"):
		return "continue with this Goal"
	case adds("--tenant") && step.Need == "":
		return "use the Goal's tenant"
	case step.Need != "" && !l.changesKindOfTarget(step.Argv):
		return "try again"
	}
	return cmp.Or(reason.Of(a.Refusal.Reason).Advice.Purpose, purpose)
}

func countAcceptances(argv []string) (n int) {
	for _, word := range argv {
		if flag, _, _ := strings.Cut(word, "="); flag == "--accept" {
			n++
		}
	}
	return n
}

// commandOf returns the name of the command in a step's arguments, such as "cutover" or "pg install".
func commandOf(argv []string) string {
	words := slices.DeleteFunc(slices.Clone(argv), func(word string) bool { return strings.HasPrefix(word, "-") })
	switch {
	case len(words) == 0:
		return ""
	case len(words) > 1 && slices.Contains([]string{"pg", "manifest", "evidence", "soak"}, words[0]):
		return words[0] + " " + words[1]
	}
	return words[0]
}
