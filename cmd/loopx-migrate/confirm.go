package main

import (
	"cmp"
	"context"
	"io"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// newDialog checks the flags that go with --confirm, --yes and --all.
func (e *env) newDialog(c *cli.Context, g globals) (*dialog.Dialog, error) {
	accepting := len(c.StringSlice("accept")) > 0
	switch {
	case c.Bool("confirm") && c.Bool("yes"):
		return nil, usageError("flags_exclude", "--confirm asks and --yes does not; give one of them")
	case c.Bool("execute") || c.IsSet("plan-digest") || c.IsSet("through"):
		return nil, usageError("flags_exclude", "--execute runs an earlier preview and cannot be combined with --confirm, --yes or --all")
	case accepting && c.String("reason") == "":
		return nil, missingReasonError()
	case c.String("owner") == output.OwnerToFill || c.String("reason") == output.ReasonToFill:
		return nil, unfilledPlaceholdersError()
	case !accepting && !c.Bool("confirm") && (c.IsSet("owner") || c.IsSet("reason")):
		return nil, usageError("flag_without_effect", "--owner and --reason go with --accept or --confirm only")
	case c.Bool("confirm") && e.terminal == nil && system.Terminal(os.Stdin):
		const cause = "--confirm asks its questions on standard error, which is redirected"
		return nil, failure.Refuse(failure.KindUsage, "terminal_required", cause).
			WithRemedy("leave out the redirection of standard error, such as `2>&1`; `| tee FILE` alone logs the result")
	case c.Bool("confirm") && e.terminal == nil:
		return nil, usageError("terminal_required", "--confirm needs a terminal to ask its questions; in a script, use --yes")
	}
	o := dialog.Options{
		Out:      e.stdout,
		Color:    g.color,
		Wait:     c.Duration("wait"),
		Executes: c.Bool("confirm") || c.Bool("yes"),
		Owner:    readOwner(c),
		Reason:   cmp.Or(c.String("reason"), "confirmed at the terminal"),
	}
	beginsMigration := e.declared.BeginsMigration && !c.IsSet("from")
	if url, _ := storename.URL(c.String("to"), g.postgres); beginsMigration && pgurl.Is(url) {
		o.Server = pgurl.Conceal(url)
	}
	if c.Bool("confirm") {
		o.Out, o.Terminal = e.stderr, e.terminal
	} else if g.output == outputJSON {
		o.Out = io.Discard
	}
	return dialog.New(e.dialogEnv(g), o), nil
}

// runWithConfirmation runs a changing command with --confirm or --yes.
func (e *env) runWithConfirmation(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	d, err := e.newDialog(c, g)
	if err != nil {
		return nil, err
	}
	ctx, endLoopX := e.shareLoopX(ctx)
	defer endLoopX()
	a, opened, err := d.Confirm(ctx, g.Choice)
	e.globals.Choice = opened
	if err != nil {
		e.addStateIfBlocked(ctx, a)
	}
	return a, err
}

// addStateIfBlocked says that agents are still stopped after a dialog has ended early, and how to end their downtime.
func (e *env) addStateIfBlocked(ctx context.Context, a *output.Answer) {
	const limit = 4 * time.Second // also after Ctrl-C
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	flow, err := e.openFlow(e.globals)
	if err != nil {
		return // the command has no Goal
	}
	status, err := flow.Status(ctx)
	if err != nil || status.Nothing || !status.Verdict.Blocked {
		return
	}
	a.Fact("health", status.Health)
	own := a.Ways
	e.commandFormatter().SetNext(a, status.Next, false)
	if len(own) > 0 && own[0].Argv[0] == a.Next[0] { // the dialog knows what that command lacks
		own[0].Ends = a.Ways[0].Ends
		a.SetNext(append(own[:1:1], a.Ways[1:]...)...)
	}
}

// readOwner returns who accepts the holds. A preview has the same default as --yes, so that it shows the same plan.
func readOwner(c *cli.Context) string { return cmp.Or(c.String("owner"), manifest.Principal()) }

func missingReasonError() error {
	return usageError(output.Unowned, "--accept needs --reason, which is stored in the manifest")
}

func unfilledPlaceholdersError() error {
	return usageError(output.Unowned, "the command was not filled in: write who is responsible in place of %s, and why in place of %s",
		output.OwnerToFill, output.ReasonToFill)
}
