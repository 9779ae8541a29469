package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// overview runs if no command is given. It is status --all for the enclosing project, or else for the whole
// machine.
func (e *env) overview(ctx context.Context, _ *cli.Context, g globals) (*output.Answer, error) {
	if g.output == outputJSON { // in a script, a missing command is a mistake
		return nil, usageError("command_required", "no command was given; see loopx-migrate --help")
	}
	g.GoalID, g.StateFile = "", ""
	selected, others, err := e.selectGoals(e.defaultToEnclosingProject(g.Choice))
	if err != nil && failure.AsRefusal(err).Reason != locate.RootOpen {
		return nil, err
	}
	e.typed = cmdline.New("status").WithGlobalsOf(e.typed)
	if len(selected) == 0 {
		a := &output.Answer{
			Status:   output.Done,
			Next:     []string{"demo"},
			Alone:    true,
			Sentence: "No LoopX Goal was found. Run this in a project, or give --registry.",
		}
		if len(e.findUnlistedFilesNearby(g.Choice)) > 0 {
			a.Sentence, a.Next = "No LoopX Goal was found in a registry.", nil
		}
		e.nameOtherGoals(a, others)
		return a, nil
	}
	set := selected[0].Set
	a, err := e.dialogEnv(g).ExamineAll(ctx, selected)
	if a != nil && len(a.Tables) > 0 {
		a.Tables[0].Title = fmt.Sprint("Goals of ", e.shortenPath(cmp.Or(set.Choice.Registry, set.Root)))
	}
	e.nameOtherGoals(a, others)
	return a, err
}
