package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/checksum"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// app defines all commands and flags. The app expects arguments in the order in which package argparse
// returns them.
// The compatibility test calls it by this name in every release.
func (e *env) app() *cli.App { return e.newApp(e.rootCommand()) }

func (e *env) newApp(root *command) *cli.App {
	onUsageError := func(_ *cli.Context, err error, _ bool) error { return usageError("usage", "%s", err) }
	commands := convertCommands(root.Subcommands)
	for _, c := range commands {
		c.OnUsageError = onUsageError
	}
	return &cli.App{
		Name:        root.Name,
		Usage:       root.Usage,
		Description: root.Description,
		Flags:       root.Flags,
		Commands:    commands,
		Action:      root.Action,
		HideVersion: true,
		HideHelp:    true,
		Writer:      e.stdout,
		ErrWriter:   io.Discard, // errors are printed once, by printAnswerAndExitStatus
		// The library would call os.Exit here, before deferred unlocks have run.
		ExitErrHandler: func(*cli.Context, error) {},
		OnUsageError:   onUsageError,

		DisableSliceFlagSeparator: true, // record ids, paths and roles may contain commas
	}
}

// rootCommand declares the program, and what it does without a command.
func (e *env) rootCommand() *command {
	return &command{
		Name:  "loopx-migrate",
		Usage: "Move a LoopX Goal from one store to another, and back.",
		Description: "Without a command, it lists your Goals and says what to run next.\n" +
			"Commands only preview their changes until you add --confirm or --yes.",
		Flags:       globalFlags(),
		Subcommands: e.commands(),
		Action:      e.newAction(e.overview),

		ReadsWithHookLogin:  true,
		ReadsThroughGateway: true,
		WaitsBriefly:        true,
	}
}

// commands returns all commands, roughly in the order in which an operator needs them.
func (e *env) commands() []*command {
	return []*command{
		e.demoCommand(),
		e.inspectCommand(),
		e.freezeCommand(),
		e.importCommand(),
		e.compareCommand(),
		e.promoteCommand(),
		e.cutoverCommand(),
		e.readCommand(),
		e.statusCommand(),
		e.goalsCommand(),
		e.resumeCommand(),
		e.abortCommand(),
		e.rollbackCommand(),
		e.projectCommand(),
		e.exportCommand(),
		e.restoreCommand(),
		e.verifyCommand(),
		e.manifestCommand(),
		e.upgradeHeadCommand(),
		e.rebindCommand(),
		e.grantCommand(),
		e.revokeCommand(),
		e.grantsCommand(),
		e.adoptCommand(),
		e.pruneCommand(),
		e.pgCommand(),
		e.rehearseCommand(),
		e.qualifyCommand(),
		e.reportCommand(),
		e.evidenceCommand(),
		e.ladderCommand(),
		e.canaryCommand(),
		e.soakCommand(),
		e.hookCommand(),
		e.execCommand(),
		e.gatewayCommand(),
		e.inviteCommand(),
		e.joinCommand(),
		e.leaveCommand(),
		e.execGatewayCommand(),
		e.explainCommand(),
		e.versionCommand(),
		e.completionCommand(),
		e.manCommand(),
		e.probeWriterCommand(),
		e.canaryAgentCommand(),
		e.qualifyWriterCommand(),
		e.soakWorkerCommand(),
	}
}

// newAction wraps a command: it reads the global flags, applies --timeout, and stores the command's output in
// e.outcome.Answer.
func (e *env) newAction(run action) cli.ActionFunc {
	return func(c *cli.Context) error {
		g, err := readGlobals(c)
		if err != nil {
			return err
		}
		if s := e.asSubcommand; s != nil && s.Set != nil {
			g.Choice, g.set = s.Choice, s.Set
		} else if s != nil {
			g.GoalID = s.Choice.GoalID
		}
		g.open = func() (*migrate.Goal, error) { return e.openGoal(g) }
		e.cache.loopx = cmp.Or(e.cache.loopx, g.installation)
		g.installation = e.cache.loopx
		e.globals, e.details = g, c.Bool("details")
		e.progress.Mode(g.progress)
		ctx, cancel := c.Context, context.CancelFunc(func() {})
		if g.timeout > 0 {
			ctx, cancel = context.WithTimeout(ctx, g.timeout)
			defer time.AfterFunc(g.timeout+e.grace, func() { close(e.overdue) }).Stop()
		}
		defer cancel()
		executes := c.Bool("execute") || c.Bool("yes") || c.Bool("confirm")
		if e.asSubcommand == nil && !executes {
			ctx = checksum.Without(ctx)
		}
		if c.Bool("strict") { // it would otherwise fail a healthy Goal whose former server is only slow to wake
			ctx = reconcile.WithFullWaits(ctx)
		} else if e.declared.WaitsBriefly && !c.Bool("hand-over") {
			ctx = reconcile.WithBriefWaits(ctx)
		}
		if !e.declared.HidesPaths {
			ctx = e.withGoalLocation(ctx, g.Choice)
		}
		if ctx, err = e.withStdio(ctx, c); err != nil {
			return err
		}
		log, began := slog.New(slog.NewTextHandler(e.stderr, &slog.HandlerOptions{Level: g.logLevel})), e.now()
		e.stores = stores.Logged(e.stores, log)
		e.prepareLogins(c, g)
		ctx = login.WithGiven(ctx, e.listGivenURLs(c, g))
		if g.principalName, err = e.resolvePrincipal(ctx, g); err != nil {
			return err
		}
		log.Info("begins", "command", commandPath(c), "goal", g.GoalID)
		a, err := e.dispatchByFlags(ctx, c, g, run)
		a, err = e.explainFailure(ctx, a, err)
		log.Info("ends", "command", commandPath(c), "milliseconds", e.now().Sub(began).Milliseconds(), "error", err)
		if a != nil {
			a.Command, a.Color = commandPath(c), g.color
		}
		e.outcome.Answer = a
		return err
	}
}

// dispatchByFlags runs a command for all Goals (--all), as a dialog (--confirm or --yes), or directly by calling
// plain.
func (e *env) dispatchByFlags(ctx context.Context, c *cli.Context, g globals, plain action) (*output.Answer, error) {
	var ownDialog action
	if e.declared.ChooseDialog != nil {
		ownDialog = e.declared.ChooseDialog(c)
	}
	switch {
	case e.isBatch(c):
		return e.runForAllGoals(ctx, c, g)
	case ownDialog != nil:
		return ownDialog(ctx, c, g)
	case c.Bool("confirm") || c.Bool("yes"):
		return e.runWithConfirmation(ctx, c, g)
	}
	a, err := plain(ctx, c, g)
	if several, is := errors.AsType[*locate.Several](err); is {
		return e.refuseAmbiguousGoal(ctx, g, several)
	}
	if a != nil {
		a.Goal = e.globals.GoalID
	}
	return a, err
}

// newReadOnlyAction is newAction for a command that only reads the selected Goal.
func (e *env) newReadOnlyAction(run func(context.Context, *cutover.Flow) (*output.Answer, error)) cli.ActionFunc {
	return e.newAction(func(ctx context.Context, _ *cli.Context, g globals) (*output.Answer, error) {
		flow, err := e.openFlow(g)
		if err != nil {
			return nil, err
		}
		return run(ctx, flow)
	})
}

// commandPath returns the full name of a command, such as "manifest verify".
func commandPath(c *cli.Context) string {
	name := c.Command.Name
	for _, parent := range c.Lineage()[1:] {
		if parent.Command != nil && parent.Command.Name != "" && parent.Command.Name != "loopx-migrate" && parent.Command.Name != name {
			name = parent.Command.Name + " " + name
		}
	}
	return name
}

// globalFlags returns the flags that every command takes, at any position. Each can also be set by an
// environment variable; see configuredFlags.
func globalFlags() []cli.Flag {
	text := func(name, value, meaning string) cli.Flag {
		return &cli.StringFlag{Name: name, Value: value, Usage: meaning}
	}
	return []cli.Flag{
		text("runtime-root", "", "where LoopX keeps its Goals, its runtime root `DIR`"),
		text("goal-id", "", "the `ID` of the Goal; not needed where there is only one"),
		text("postgres", "", "the database server's `URL`; the password comes from PGPASSFILE, a service file or PGPASSWORD"),
		text("tenant", "", "the tenant's `ID` in a database server"),
		text("nokv-config", "", "how NoKV is reached, a `FILE`"),
		text("registry", "", "LoopX's registry `FILE`, which names Goals and runtime root; by default the one that LoopX takes"),
		text("state-file", "", "the Goal's ACTIVE_GOAL_STATE.md, a `FILE`, where no registry names it"),
		text("actor", "", "a `NAME` that the manifest records beside the system user"),
		text("principal", principalUser, "who runs the command: the user, or the role that --postgres knows `os|role`"),
		text("loopx", "", "the `PATH` of the LoopX that checks the Goal and tests the fence; none ignores the installed one"),
		&cli.BoolFlag{Name: "no-loopx-check", Usage: "do not run LoopX on the Goal, in status or after a move"},
		&cli.DurationFlag{
			Name:  "loopx-timeout",
			Value: loopx.DefaultTimeout,
			Usage: "wait this `TIME` for each LoopX command of the check; a large Goal raises the default",
		},
		text("output", "table", "for people, or one object for programs `table|json`"),
		text("color", "auto", "colours; auto is on a terminal `auto|always|never`"),
		text("progress", "auto", "progress display; plain prints a line every few seconds `auto|bar|plain|none`"),
		text("log-level", "warn", "what is logged to stderr `debug|info|warn|error`"),
		&cli.DurationFlag{Name: "timeout", Usage: "stop after this `TIME`"},
		&cli.DurationFlag{Name: "lock-timeout", Value: 30 * time.Second, Usage: "wait this `TIME` for a lock"},
	}
}

// usageError returns the error for an invalid command line.
func usageError(reason, format string, args ...any) error {
	return failure.Refuse(failure.KindUsage, reason, format, args...)
}
