package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
)

// overview runs if no command is given. It is status --all for the enclosing project, or else for the whole
// machine.
func (e *env) overview(ctx context.Context, _ *cli.Context, g globals) (*answer.Answer, error) {
	if g.output == outputJSON { // in a script, a missing command is a mistake
		return nil, usageError("command_required", "no command was given; see loopx-migrate --help")
	}
	g.GoalID, g.StateFile = "", ""
	set, err := goals.Open(e.defaultToEnclosingProject(g.Choice), e.readSurroundings)
	if err != nil && hold.AsRefusal(err).Reason != goals.RootOpen {
		return nil, err
	}
	if err != nil || len(set.IDs) == 0 {
		return &answer.Answer{Status: answer.Done, Next: []string{"demo"}, Alone: true,
			Sentence: "No LoopX Goal was found. Run this in a project, or give --registry."}, nil
	}
	e.words = []string{"status"}
	a, err := e.examineAllGoals(ctx, e.newGoalRows(set))
	if a != nil && len(a.Tables) > 0 {
		a.Tables[0].Title = fmt.Sprint("Goals of ", e.shortenPath(cmp.Or(set.Choice.Registry, set.Root)))
	}
	return a, err
}
