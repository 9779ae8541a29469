package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/sharing"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) inviteCommand() *command {
	return &command{
		Name:      "invite",
		Usage:     "let another host work on this Goal through gateway --listen",
		ArgsUsage: "NAME",
		Description: "Registers the host's agents and prints a secret for join on that host. There is\n" +
			"no preview. The secret works once. grants lists the host as NAME, and\n" +
			"revoke NAME ends its access.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "address", Usage: "the `HOST:PORT` at which that host reaches this one"},
			&cli.StringSliceFlag{Name: "agent", Usage: "register this `AGENT` for the Goal; can be repeated"},
			&cli.DurationFlag{Name: "expires", Value: time.Hour, Usage: "the secret is void after this `TIME`"},
		},
		Action: e.newAction(e.invite),

		ChangesAccess: true,
	}
}

func (e *env) invite(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	invite := sharing.Invite{
		Name:     c.Args().First(),
		Address:  c.String("address"),
		Agents:   c.StringSlice("agent"),
		Lifetime: c.Duration("expires"),
	}
	if err := invite.Check(); err != nil {
		return nil, err
	}
	flow, err := e.openFlow(g)
	if err != nil {
		return nil, err
	}
	word, expires, err := invite.Run(ctx, flow, g.localLoopX())
	if err != nil {
		return nil, err
	}
	tasks := sharing.ListOwnerTasks(ctx, flow, invite.Agents)
	service := gateway.ServiceState(flow.Place.Root())
	disclosure := invite.Name + " will be able to read the Goal's whole history, its settings, all prose of the state file and all validation commands, " +
		"and keeps them after leave or revoke. Its own validation commands are sent to the other hosts."
	if g.output != outputJSON { // standard output holds the secret alone, for a pipe
		_, _ = fmt.Fprintln(e.stderr, screen.Prose(e.stderr, disclosure))
		for _, task := range tasks {
			_, _ = fmt.Fprintln(e.stderr, screen.Prose(e.stderr, task.Why))
			for _, command := range task.Commands {
				_, _ = fmt.Fprintln(e.stderr, "  "+command)
			}
		}
		if service == gateway.ServiceStopped {
			_, _ = fmt.Fprintln(e.stderr, "Warning: the service is not running. Start it: loopx-migrate gateway --listen :"+invite.Address[strings.LastIndexByte(invite.Address, ':')+1:])
		}
		_, _ = fmt.Fprintf(e.stderr, "On %s, run loopx-migrate join in the project's folder and paste this secret.\nIt works once, until %s.\n",
			invite.Name, expires.Local().Format(human.TimeLayout))
	}
	a := &output.Answer{Status: output.Done, Raw: []byte(word + "\n")}
	a.Fact("invitation", word, "host", invite.Name, "expires_at", expires, "service", service, "disclosure", disclosure)
	if len(tasks) > 0 {
		a.Fact("owner_tasks", tasks)
	}
	return a, nil
}
