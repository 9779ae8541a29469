package main

import (
	"errors"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
)

// failureAnswer adds an error and a next command to the answer a, which may be nil. It keeps the output that
// the command has already produced.
func (e *env) failureAnswer(a *output.Answer, args []string, err error) *output.Answer {
	if a == nil {
		a = &output.Answer{Command: findCommandName(e, args)}
	}
	if mistaken, is := errors.AsType[*argparse.Error](err); is {
		e.suggestFolderOfBackups(mistaken, args)
		if mistaken.Reason == "argument_missing" && a.Command == migrate.Restore {
			mistaken.Sentence += ": a backup, a local copy, or a folder of those"
		}
		err = usageError(mistaken.Reason, "%s", mistaken.Sentence)
		a.Next, a.Alone = mistaken.Meant, true
	}
	a.Refuse(err)
	if len(a.Next) == 0 && a.Refusal.Reason == "goal_not_registered" {
		e.adviseMachineRegistry(a)
	}
	if reason := a.Refusal.Reason; len(a.Next) == 0 && (reason == "goal_not_found" || reason == "goal_not_registered") {
		a.Next, a.Alone = e.suggestSimilarGoal(e.globals.GoalID)
	}
	if len(a.Next) == 0 {
		e.explainRegistry(a.Refusal)
	}
	e.commandFormatter().AdviseAfterFailure(a)
	return a
}

// findCommandName returns the first argument that names a command, for a command line that could not be run.
func findCommandName(e *env, args []string) string {
	for _, arg := range args {
		if command := e.app().Command(arg); command != nil {
			return command.Name
		}
	}
	return ""
}
