package output

import (
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// harmfulCommands can lose work, stop agents or change roles.
var harmfulCommands = []string{"restore", "adopt", "hook", "pg install"}

// dropStepsWithoutEvidence removes the harmful steps from a failure whose findings depend on the shell, whichever
// command has supplied them. If the recorded login itself is refused, that is evidence.
func (l Lines) dropStepsWithoutEvidence(a *Answer) {
	shell, dependsOnShell := errors.AsType[*login.ShellError](a.Refusal)
	if !dependsOnShell || shell.OnlyHookLogsIn {
		return
	}
	steps := a.Ways
	if len(a.Next) > 0 && (len(steps) == 0 || !slices.Equal(a.Next, steps[0].Argv)) {
		steps = []NextStep{{Argv: a.Next}}
	}
	if !slices.ContainsFunc(steps, l.isHarmful) {
		return
	}
	steps = slices.DeleteFunc(slices.Clone(steps), l.isHarmful)
	if len(steps) == 0 {
		steps = []NextStep{{Argv: Previewed(l.Words), Need: shell.Remedy}}
	}
	a.SetNext(steps...)
}

// isHarmful reports whether a step can do harm that the operator has not asked for.
func (l Lines) isHarmful(step NextStep) bool {
	line := step.line()
	for _, accept := range line.Select("accept") {
		if acceptsLoss(accept) && !l.wasAccepted(accept) {
			return true
		}
	}
	return slices.Contains(harmfulCommands, line.FullName()) && !l.isRepeatedBy(line)
}
