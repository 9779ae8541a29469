package main

import (
	"io"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// purposes complete "To ...". A flag that changes a command's purpose follows its name.
var purposes = map[string]string{
	"accept": "accept the holds", "approve": "approve the plan", "continue": "continue the plan",
	"goals": "list those Goals", "retry": "try again", "start": "preview the start", "status": "see the progress",
	"verify": "check the report", "plan": "see the plan", "plan --again": "have the agents preview again",
	"plan --handoff-mode": "change the plan", "plan --max-stall": "raise the limit",
	"plan --rehearse": "change the plan", "plan --writers-stopped": "declare the writers stopped",
	"rollback": "preview the rollback", "rollback --as": "plan the rollback",
	"skip": "skip what cannot move", "skip --execute": "skip the Goal nevertheless",
}

// formatOffers returns the next commands for people, each below its purpose.
func (e *env) formatOffers(to io.Writer) string {
	program := []string{e.program}
	for _, o := range cmdline.SplitOptions(e.typedGlobals) { // each of them takes a value
		program = append(program, cmdline.Spell([]cmdline.Option{cmdline.Separate(o.Name, o.Value)})...)
	}
	var offers []screen.Offer
	previous := ""
	for _, words := range e.answer.next {
		offer := screen.Offer{Command: cmdline.Shell(slices.Concat(program, words))}
		switch name := words[0]; {
		case e.answer.isTypo:
		case slices.Contains(words, "--execute") && name != "skip": // a preview's only command; skip has no preview
			return "\nnext:\n  " + offer.Command + "\n"
		default:
			offer.Purpose = findPurpose(words)
			offer.Follows = !isAlternative(name, previous)
			previous = name
		}
		offers = append(offers, offer)
	}
	if offers == nil {
		return ""
	}
	return "\n" + screen.FormatOffers(to, offers)
}

func findPurpose(words []string) string {
	for _, word := range slices.Backward(words) {
		if purpose := purposes[words[0]+" "+word]; purpose != "" {
			return purpose
		}
	}
	return purposes[words[0]]
}

// isAlternative reports whether a command is another answer to the problem of the command above it.
func isAlternative(name, previous string) bool {
	followsChoice := previous != "goals" && (previous != "skip" || name != "skip")
	return followsChoice && slices.Contains([]string{"plan", "retry", "skip"}, name)
}
