package main

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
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
func (e *env) formatOffers() (text string) {
	var globals []string
	for _, o := range cmdline.SplitOptions(e.typedGlobals) { // each of them takes a value
		globals = append(globals, cmdline.Spell([]cmdline.Option{cmdline.Separate(o.Name, o.Value)})...)
	}
	previous := ""
	for _, words := range e.answer.next {
		command := screen.Shell(slices.Concat([]string{e.program}, globals, words))
		text += "\n" + e.answer.introduce(words, previous) + "\n  " + command
		previous = words[0]
	}
	if text == "" {
		return ""
	}
	return text + "\n"
}

// introduce returns the heading of an offered command. previous is the name of the one above it, or "".
func (a *answer) introduce(words []string, previous string) string {
	name := words[0]
	purpose := purposes[name]
	for _, word := range words {
		if other := purposes[name+" "+word]; other != "" {
			purpose = other
		}
	}
	followsChoice := previous != "" && previous != "goals" && (previous != "skip" || name != "skip")
	switch {
	case a.isTypo:
		return "Try:"
	case slices.Contains(words, "--execute") && name != "skip": // skip has no preview
		return "next:"
	case followsChoice && slices.Contains([]string{"plan", "retry", "skip"}, name):
		return "Or, to " + purpose + ":"
	}
	return "To " + purpose + ":"
}
