package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/sharing"
)

func (g globals) ownLoopX() sharing.LoopX {
	return sharing.LoopX{Program: g.loopx, Timeout: g.installation.Timeout}
}

func (e *env) joinCommand() *cli.Command {
	return &cli.Command{
		Name: "join", Usage: "work on another host's Goal, with an invitation from standard input",
		Description: "Run it in the project's folder, which may be a clone. It registers the Goal with\n" +
			"LoopX, stores this host's token, and keeps a copy of what it replaces. There is\n" +
			"no preview; work that the service lacks is refused. Then run agents with exec.",
		Action: e.action(e.join),
	}
}

func (e *env) join(ctx context.Context, _ *cli.Context, g globals) (*answer.Answer, error) {
	invitation, err := e.readInvitation(ctx)
	if err != nil {
		return nil, err
	}
	if g.GoalID != "" && g.GoalID != invitation.GoalID {
		return nil, usage("flag_value", "the invitation is for the Goal %q, and --goal-id names %q", invitation.GoalID, g.GoalID)
	}
	join := sharing.Join{Invitation: invitation, LoopX: g.ownLoopX(), Choice: g.Choice,
		Open: func(home goals.Home) *cutover.Flow { return e.equip(g, migrate.At(home, g.options())).Flow }}
	if join.Around, err = e.surroundings(); err != nil {
		return nil, err
	}
	if join.OperationID, err = e.mintOperation(); err != nil {
		return nil, err
	}
	goal, err := join.Run(ctx)
	if err != nil {
		return nil, err
	}
	report := sharedgoal.Check(ctx, goal.Flow.Goal())
	a := &answer.Answer{Status: answer.Done}
	a.Fact("goal_id", invitation.GoalID, "host", goal.Host, "service", invitation.Address, "agents", append([]string{}, goal.Agents...))
	a.Fact(report.Facts()...)
	lines := []string{
		fmt.Sprintf("Joined %s at %s as the host %s.", invitation.GoalID, invitation.Address, goal.Host),
		"Agents of all hosts: " + cmp.Or(strings.Join(goal.Agents, ", "), "none yet") + ".",
	}
	if a.Fact("quarantine", goal.Kept); goal.Kept != "" {
		lines = append(lines, "Copies of the files that were here are in "+goal.Kept)
	}
	hook, next := e.offerHook(ctx, g, goal.Flow, e.terminalPrompt())
	a.Fact("hook", hook)
	for _, line := range slices.Concat(lines, report.Warnings(), []string{cmp.Or(next, "Run LoopX and its agents with: loopx-migrate exec -- COMMAND")}) {
		a.Raw = append(a.Raw, screen.Wrap(screen.Clean(line), screen.Width)+"\n"...)
	}
	return a, nil
}
