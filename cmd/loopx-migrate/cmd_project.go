package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

func (e *env) projectCommand() *command {
	return &command{
		Name:  "project",
		Usage: "write a promoted Goal's Todos into its state file",
		Description: "Prose keeps every byte. What is shown is never read for a decision. The preview says\n" +
			"whether the Todo sections are missing, stale or edited, and which Todos would vanish.\n" +
			"The file that is replaced is kept beside what the migration kept.\n" +
			"On a shared Goal it shows the validation commands that other hosts offer, and\n" +
			"installs those that you accept.",
		Flags:  append(executeFlags(), holdFlags()...),
		Action: e.newMutatingAction(e.runProjectCommand),

		ReadsWithHookLogin:  true,
		ReadsThroughGateway: true,
	}
}

func (e *env) runProjectCommand(ctx context.Context, _ *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	a, err := e.runRequest(ctx, g, r)
	if a == nil {
		return nil, err
	}
	e.abridge(a)
	file := "The state file of " + e.globals.GoalID
	switch a.Status {
	case output.Done:
		a.Sentence = file + " is up to date, and was read back."
		if facts := e.outcome.Result.Facts; fact.HasInstalledValidations(facts) {
			if fact.Display(facts) != fact.DisplayCurrent {
				a.Sentence = file + " is not updated yet; " + cmdline.GoalCommand(ctx, e.globals.GoalID, "project") + " says why."
			}
			a.Sentence = "The accepted commands are installed. " + a.Sentence
		} else if fact.Display(facts) == fact.DisplayStale {
			a.Sentence = file + " is repaired, and shows commit " + facts["cursor"] + "; it cannot show later commits."
		}
	case "nothing_to_do", "replayed":
		a.Sentence = file + " is already up to date. Nothing was changed."
		if facts := e.outcome.Result.Facts; fact.HasInstalledValidations(facts) {
			a.Sentence = "The accepted commands are installed already. Nothing was changed."
		}
	}
	return a, err
}
