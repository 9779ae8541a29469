package main

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

func (e *env) installCommand() *cli.Command {
	return &cli.Command{
		Name: "install", Usage: "create or upgrade the fleet's tables",
		Description: "Run it as the owner of the database, with the CREATEROLE privilege. Agents keep running. If the tables are those of\n" +
			"this release, it changes nothing.",
		Action: func(c *cli.Context) error {
			e.answer.command = "install"
			from, to, err := ledger.Install(c.Context, c.String("database"))
			switch from {
			case 0:
				e.answer.sentence = "The tables are created. Next, give each host a role: loopx-fleet host add HOST ROLE"
			case to:
				e.answer.sentence = "The tables are up to date."
			default:
				e.answer.sentence = fmt.Sprintf("The tables had version %d, and have version %d now.", from, to)
			}
			return err
		},
	}
}

func (e *env) hostCommand() *cli.Command {
	return &cli.Command{Name: "host", Usage: "the hosts of the fleet", ArgsUsage: "list|add|moved", Subcommands: []*cli.Command{{
		Name: "list", Usage: "each host, and whether its agent works", Action: e.withLedger(e.listHosts),
		Category: argparse.ChangesNoGoal,
	}, {
		Name: "add", Usage: "register a host and its agent's database role", ArgsUsage: "HOST ROLE",
		Description: "Run it as the role that ran install. The agent of the host connects as this role. It can work for no other host.",
		Action:      e.withLedger(e.addHost),
	}, {
		Name: "moved", Usage: "move a host's name to another machine", ArgsUsage: "HOST",
		Description: "The database knows the machine that speaks for a host, and refuses a copy of it. After this it takes\n" +
			"the next one that connects.",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "execute", Usage: "do it"}},
		Action: e.withLedger(e.moveHost),
	}}}
}

func (e *env) moveHost(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	host := c.Args().Get(0)
	switch {
	case !fleet.Name(host):
		return failure.Refuse(failure.KindUsage, "argument_value", "write loopx-fleet host moved HOST")
	case !c.Bool("execute"):
		e.answer.sentence = fmt.Sprintf("The next machine whose agent connects would speak for %s. The one that does now has the same Goals: "+
			"make sure that it is off, and that no LoopX works there. This was a preview. Nothing was changed.", host)
		e.answer.addNextCommand("host", "moved", host, "--execute")
		return nil
	}
	e.answer.sentence = fmt.Sprintf("The next machine whose agent connects speaks for %s.", host)
	return l.MoveHost(ctx, host)
}

func (e *env) addHost(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	host, role := c.Args().Get(0), c.Args().Get(1)
	if !fleet.Name(host) || role == "" {
		return failure.Refuse(failure.KindUsage, "argument_value", "write loopx-fleet host add HOST ROLE; a host has lower-case letters, digits, dots and hyphens")
	}
	e.answer.sentence = fmt.Sprintf("%s is the agent's role for %s.", role, host)
	return l.AddHost(ctx, host, role)
}
