package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/sharing"
)

func (e *env) inviteCommand() *cli.Command {
	return &cli.Command{
		Name: "invite", Usage: "let another host work on this Goal through gateway --listen", ArgsUsage: "NAME",
		Description: "Registers the host's agents and prints a secret for join on that host. There is\n" +
			"no preview. The secret works once. grants lists the host as NAME, and\n" +
			"revoke NAME ends its access.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "address", Usage: "the `HOST:PORT` at which that host reaches this one"},
			&cli.StringSliceFlag{Name: "agent", Usage: "register this `AGENT` for the Goal; can be repeated"},
			&cli.DurationFlag{Name: "expires", Value: time.Hour, Usage: "the secret is void after this `TIME`"},
		},
		Action: e.action(e.invite),
	}
}

func (e *env) invite(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	invite := sharing.Invite{Name: c.Args().First(), Address: c.String("address"), Agents: c.StringSlice("agent"), Lifetime: c.Duration("expires")}
	if err := invite.Check(); err != nil {
		return nil, err
	}
	flow, err := e.flow(g)
	if err != nil {
		return nil, err
	}
	word, expires, err := invite.Run(ctx, flow, g.ownLoopX())
	if err != nil {
		return nil, err
	}
	service := gateway.ServiceState(flow.Place.Root())
	if g.output != outputJSON { // standard output holds the secret alone, for a pipe
		if service == gateway.ServiceStopped {
			_, _ = fmt.Fprintln(e.stderr, "Warning: the service is not running. Start it: loopx-migrate gateway --listen :"+invite.Address[strings.LastIndexByte(invite.Address, ':')+1:])
		}
		_, _ = fmt.Fprintf(e.stderr, "On %s, run loopx-migrate join in the project's folder and paste this secret.\nIt works once, until %s.\n",
			invite.Name, expires.Local().Format(screen.TimeLayout))
	}
	a := &answer.Answer{Status: answer.Done, Raw: []byte(word + "\n")}
	a.Fact("invitation", word, "host", invite.Name, "expires_at", expires, "service", service)
	return a, nil
}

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
