package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// env holds the streams and the output of one run of the program.
type env struct {
	program        string // the program's name, as it was invoked
	stdout, stderr io.Writer
	typedGlobals   []string // the global flags as typed; printed commands repeat them
	answer         *answer
}

// app builds the commands and flags.
// The compatibility test calls it by this name in every release.
func (e *env) app() *cli.App {
	return &cli.App{
		Name:  "loopx-fleet",
		Usage: "Move many LoopX Goals on many hosts, in waves.",
		Description: "An agent on each host moves its Goals. A PostgreSQL database has the plans.\n" +
			"loopx-fleet demo shows it. For one machine, use loopx-migrate cutover --all.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "database", EnvVars: []string{"LOOPX_FLEET_DATABASE"}, Usage: "the fleet's PostgreSQL database, a `URL`, also as LOOPX_FLEET_DATABASE; the password comes from PGPASSFILE, a service file or PGPASSWORD"},
			&cli.StringFlag{Name: "output", Value: "table", Usage: "for people, or one object for programs `table|json`"},
		},
		Commands:    e.commands(),
		HideVersion: true, HideHelp: true,
		Writer: e.stdout, ErrWriter: io.Discard, // errors are printed once, by printAnswer
		Action: func(*cli.Context) error {
			return failure.Refuse(failure.KindUsage, "command_required", "no command was given; see loopx-fleet --help")
		},
		ExitErrHandler:            func(*cli.Context, error) {}, // the library would call os.Exit here
		DisableSliceFlagSeparator: true,
	}
}

// commands returns all commands, roughly in the order in which an operator needs them.
func (e *env) commands() []*cli.Command {
	return hideBuiltinHelp([]*cli.Command{
		e.demoCommand(), e.installCommand(), e.hostCommand(),
		e.agentCommand(),
		e.planCommand(), e.acceptCommand(), e.approveCommand(), e.startCommand(),
		e.pauseCommand(), e.continueCommand(), e.stopCommand(), e.skipCommand(), e.retryCommand(), e.rollbackCommand(),
		e.statusCommand(), e.goalsCommand(), e.serveCommand(), e.reportCommand(), e.verifyCommand(), e.versionCommand(),
	})
}

// hideBuiltinHelp stops the library from treating a plan or host named h or help as its help command.
func hideBuiltinHelp(commands []*cli.Command) []*cli.Command {
	for _, c := range commands {
		c.HideHelp = true
		hideBuiltinHelp(c.Subcommands)
	}
	return commands
}

// tasks groups the commands by purpose, for the help.
var tasks = []argparse.Task{
	{Title: "Set up", Example: "install", Commands: []string{"install", "host"}},
	{Title: "On each host", Example: "agent --registry NAME=FILE --state-dir DIR", Commands: []string{"agent"}},
	{Title: "Move Goals", Example: "plan PLAN --to sqlite", Commands: []string{"plan", "accept", "approve", "start"}},
	{Title: "Steer a move", Example: "pause PLAN", Commands: []string{"pause", "continue", "stop", "skip", "retry", "rollback"}},
	{Title: "Monitor", Example: "status", Commands: []string{"status", "goals", "serve"}},
	{Title: "Keep evidence", Example: "report PLAN --to DIR", Commands: []string{"report", "verify"}},
	{Title: "This program", Commands: []string{"demo", "version"}, Brief: true},
}

// run parses the arguments, runs the command and prints the answer. It returns the exit status.
func (e *env) run(ctx context.Context, args []string) int {
	app := e.app()
	program := argparse.Describe(app, nil)
	line, err := argparse.Read(program, args, nil)
	if err == nil {
		line = argparse.ExpandPaths(program, line, e.warn)
	}
	e.typedGlobals = cmdline.Spell(line.Globals)
	e.answer = &answer{}
	switch {
	case err != nil:
	case line.Help && line.Words == nil:
		e.answer.text = argparse.Overview(program, tasks) + "\n" + argparse.Flags(program, "With every command:")
	case line.Help:
		e.answer.text = argparse.Help(program, line.Words)
	case slices.ContainsFunc(e.typedGlobals, argparse.HoldsPassword):
		e.typedGlobals = nil // so that no printed command repeats the password
		err = passwordInFlagError("--database")
	default:
		err = app.RunContext(ctx, slices.Concat([]string{app.Name}, line.Argv()))
	}
	if mistaken, is := errors.AsType[*argparse.Error](err); is {
		err = failure.Refuse(failure.KindUsage, mistaken.Reason, "%s", mistaken.Sentence)
		e.typedGlobals = nil // the corrected command already includes them
		e.answer.addNextCommand(mistaken.Meant...)
		e.answer.isTypo = true
	}
	return e.printAnswer(err, argparse.WantsJSON(args, nil))
}

func (e *env) warn(text string) { _, _ = fmt.Fprintln(e.stderr, human.Clean(text)) }

// withLedger wraps a command that needs the fleet's database, which it opens and closes.
func (e *env) withLedger(run func(context.Context, *cli.Context, *ledger.Ledger) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		e.answer.command = strings.TrimPrefix(c.Command.HelpName, c.App.Name+" ") // "host list"
		l, err := ledger.Open(c.Context, c.String("database"))
		if err != nil {
			return err
		}
		defer l.Close()
		err = run(c.Context, c, l)
		if err != nil && failure.AsRefusal(err).Reason == "plan_unknown" { // status lists the existing plans
			e.answer.next = [][]string{{"status"}}
		}
		return err
	}
}
