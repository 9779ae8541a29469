package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/sharing"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (g globals) localLoopX() sharing.LoopX {
	return sharing.LoopX{Program: g.loopx, Timeout: g.installation.Timeout}
}

func (e *env) joinCommand() *command {
	return &command{
		Name:  "join",
		Usage: "work on another host's Goal, by an invitation on standard input",
		Description: "Run it in the project's folder, which may be a clone. It registers the Goal with\n" +
			"LoopX, stores this host's token, and keeps a copy of what it replaces. There is\n" +
			"no preview; work that the service lacks is refused. On a host that has joined,\n" +
			"it needs no invitation to repair a registry or state file that git removed.",
		Action: e.newAction(e.join),

		ReadsStdin: true,
	}
}

func (e *env) join(ctx context.Context, _ *cli.Context, g globals) (*output.Answer, error) {
	join, err := e.prepareJoin(ctx, g)
	if err != nil {
		return nil, err
	}
	invitation := join.Invitation
	done, again := "Joined %s at %s as the host %s.", "run join again with the same invitation"
	if invitation.Secret == "" {
		done, again = "No invitation was given. Joined %s at %s again, with the token of the host %s.", "run join again"
	}
	goal, err := join.Run(ctx)
	if goal.Unfinished {
		return &output.Answer{
			Effect: "The join is unfinished. Remove the cause, and " + again + ".",
			Next:   e.retry().Argv(),
		}, err
	} else if err != nil {
		return nil, err
	}
	report := sharedgoal.Check(ctx, goal.Flow.Goal())
	a := &output.Answer{Status: output.Done}
	a.Fact("goal_id", invitation.GoalID, "host", goal.Host, "service", invitation.Address, "agents", append([]string{}, goal.Agents...))
	a.Fact(report.Facts()...)
	lines := []string{
		fmt.Sprintf(done, invitation.GoalID, invitation.Address, goal.Host),
		"Agents of all hosts: " + cmp.Or(strings.Join(goal.Agents, ", "), "none yet") + ".",
	}
	a.Fact("quarantine", goal.Kept)
	if goal.Kept != "" {
		lines = append(lines, "Copies of the files that were here are in "+goal.Kept)
	}
	if goal.Warnings != nil {
		a.Fact("warnings", goal.Warnings)
	}
	d := dialog.New(e.dialogEnv(g), dialog.Options{Out: e.stderr, Terminal: e.terminal, Color: g.color})
	hook, next := d.OfferHook(ctx, g.Choice, goal.Flow)
	a.Fact("hook", hook)
	for _, line := range slices.Concat(lines, goal.Warnings, report.Warnings(), []string{cmp.Or(next, "Run LoopX and its agents with: loopx-migrate exec -- COMMAND")}) {
		a.Raw = append(a.Raw, human.Wrap(human.Clean(line), human.Width)+"\n"...)
	}
	return a, nil
}

// prepareJoin reads the invitation. Without one, a host that has joined uses its token.
func (e *env) prepareJoin(ctx context.Context, g globals) (join sharing.Join, err error) {
	join = sharing.Join{
		LoopX:  g.localLoopX(),
		Choice: g.Choice,
		Open:   func(home locate.Home) *cutover.Flow { return e.configureGoal(g, g.goalAt(home)).Flow },
	}
	if join.Around, err = e.readSurroundings(); err != nil {
		return join, err
	}
	joined := sharing.FindMemberships(g.Choice, join.Around)
	join.Invitation, err = e.readInvitation(ctx, len(joined) > 0)
	switch {
	case err != nil:
	case join.Invitation.Secret == "":
		err = join.UseToken(joined)
	case g.GoalID != "" && g.GoalID != join.Invitation.GoalID:
		err = usageError("flag_value", "the invitation is for the Goal %q, and --goal-id names %q", join.Invitation.GoalID, g.GoalID)
	}
	if err == nil {
		join.OperationID, err = e.newOperationID()
	}
	return join, err
}
