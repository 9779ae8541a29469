package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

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
	if g.output != outputJSON { // standard output holds the secret alone, for a pipe
		_, _ = fmt.Fprintf(e.stderr, "On %s, run loopx-migrate join in the project's folder and paste this secret.\nIt works once, until %s.\n",
			invite.Name, expires.Local().Format(screen.TimeLayout))
	}
	a := &answer.Answer{Status: answer.Done, Raw: []byte(word + "\n")}
	a.Fact("invitation", word, "host", invite.Name, "expires_at", expires)
	return a, nil
}

func (g globals) ownLoopX() sharing.LoopX {
	return sharing.LoopX{Program: g.loopx, Timeout: g.installation.Timeout}
}

func (e *env) joinCommand() *cli.Command {
	return &cli.Command{
		Name: "join", Usage: "work on another host's Goal, with an invitation from standard input",
		Description: "Run it in the project's folder. It creates the Goal with LoopX, registers the\n" +
			"agents and stores this host's token. There is no preview; a Goal that has\n" +
			"Todos of its own is refused. Afterwards, run agents with exec.",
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
	join := sharing.Join{Invitation: invitation, LoopX: g.ownLoopX(), Registry: cmp.Or(g.Registry, e.getenv("LOOPX_REGISTRY")), Root: g.RuntimeRoot,
		Open: func(choice goals.Choice) (*cutover.Flow, error) {
			g.Choice = choice
			return e.flow(g)
		}}
	if join.Project, err = os.Getwd(); err != nil {
		return nil, err
	}
	if join.OperationID, err = e.mintOperation(); err != nil {
		return nil, err
	}
	flow, goal, err := join.Run(ctx)
	if err != nil {
		return nil, err
	}
	report := sharedgoal.Check(ctx, flow.Goal())
	a := &answer.Answer{Status: answer.Done}
	a.Fact("goal_id", invitation.GoalID, "host", goal.Host, "service", invitation.Address, "agents", append([]string{}, goal.Agents...))
	a.Fact(report.Facts()...)
	lines := append([]string{
		fmt.Sprintf("Joined %s at %s as the host %s.", invitation.GoalID, invitation.Address, goal.Host),
		"Agents of all hosts: " + cmp.Or(strings.Join(goal.Agents, ", "), "none yet") + ".",
	}, report.Warnings()...)
	for _, line := range append(lines, "Run LoopX and its agents with: loopx-migrate exec -- COMMAND") {
		a.Raw = append(a.Raw, screen.Clean(line)+"\n"...)
	}
	return a, nil
}

// readInvitation takes the first line that is not empty. An argument would show in ps and the shell's history.
func (e *env) readInvitation(ctx context.Context) (gateway.Invitation, error) {
	if e.terminal != nil {
		_, _ = fmt.Fprint(e.stderr, "Invitation: ")
	}
	read := make(chan string, 1)
	go func() {
		in := bufio.NewScanner(io.LimitReader(cmp.Or(e.terminal, io.Reader(os.Stdin)), 16<<10))
		for in.Scan() && strings.TrimSpace(in.Text()) == "" {
		}
		read <- in.Text()
	}()
	select {
	case line := <-read:
		return gateway.ParseInvitation(line)
	case <-ctx.Done():
		return gateway.Invitation{}, ctx.Err()
	}
}
