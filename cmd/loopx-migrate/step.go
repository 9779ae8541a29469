package main

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/qualify"
)

// executeFlags belong to every command that can change something.
func executeFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "confirm", Usage: "show the preview, ask for what is missing, then execute it"},
		&cli.BoolFlag{Name: "yes", Usage: "execute the preview without asking; accepts no hold"},
		&cli.BoolFlag{Name: "execute", Usage: "do what the preview with that digest said"},
		&cli.StringFlag{Name: "operation-id", Usage: "the `ID` of this command; a preview mints one"},
		&cli.StringFlag{Name: "plan-digest", Usage: "with --execute: the `DIGEST` that the preview printed"},
	}
}

// acceptFlags belong to commands that holds may stand against.
func acceptFlags() []cli.Flag {
	return append([]cli.Flag{&cli.StringFlag{Name: "through", Usage: "with --execute over a live source: the `CURSOR` that the preview pinned"}}, ownedFlags()...)
}

// detailsFlag lists holds and findings one by one.
func detailsFlag() cli.Flag {
	return &cli.BoolFlag{Name: "details", Usage: "show every hold, step and identity"}
}

// ownedFlags accept holds.
func ownedFlags() []cli.Flag {
	return []cli.Flag{
		detailsFlag(),
		&cli.StringSliceFlag{Name: "accept", Usage: "accept the holds of a kind, `CODE`, or one by CODE:RECORD; repeatable"},
		&cli.StringFlag{Name: "owner", Usage: "who accepts it, a `NAME`"},
		&cli.StringFlag{Name: "reason", Usage: "`WHY` it is accepted"},
	}
}

// changing is action for a command that can change something: it reads the request first.
func (e *env) changing(run func(context.Context, *cli.Context, globals, cutover.Request) (*answer.Answer, error)) cli.ActionFunc {
	return e.action(func(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
		r, err := e.request(c)
		if err != nil {
			return nil, err
		}
		return run(ctx, c, g, r)
	})
}

// request reads the flags that steps share; those that a command does not have are not set.
func (e *env) request(c *cli.Context) (cutover.Request, error) {
	r := cutover.Request{Command: c.Command.Name, OperationID: c.String("operation-id"), Execute: c.Bool("execute"),
		PlanDigest: c.String("plan-digest"), MaxStall: c.Duration("max-stall"), Wait: c.Duration("wait"),
		WritersStopped: c.Bool("writers-stopped"), HandoffMode: c.String("handoff-mode"), WithoutRecord: c.Bool("without-record"),
		UpgradeJournal: c.Bool("upgrade-journal"), Follow: c.Bool("follow"), For: c.Duration("for")}
	if err := pairedFlags(c, r); err != nil {
		return r, err
	}
	if through := c.String("through"); through != "" {
		cursor, err := authority.ParseCursor(through)
		if err != nil {
			return r, usage("flag_value", "--through is %q and must be a cursor, a number from 1", through)
		}
		r.Through = cursor
	}
	for _, text := range c.StringSlice("accept") {
		accepted, err := hold.ParseAccepted(text)
		if err != nil {
			return r, err
		}
		accepted.Owner, accepted.Reason = c.String("owner"), c.String("reason")
		r.Accept = append(r.Accept, accepted)
	}
	for _, name := range []string{"max-stall", "wait", "for"} {
		if c.IsSet(name) && c.Duration(name) <= 0 {
			return r, usage("flag_value", "--%s must be greater than zero", name)
		}
	}
	if !c.IsSet("max-stall") && !r.Execute {
		r.MaxStall = 0 // the preview says what is needed
	}
	var err error
	if r.Demand, err = demandOf(c); err != nil {
		return r, err
	}
	if r.OperationID == "" && !r.Execute {
		r.OperationID, err = e.mintOperation()
	}
	return r, err
}

// pairedFlags refuses a flag that would have no effect beside the others.
func pairedFlags(c *cli.Context, r cutover.Request) error {
	for _, name := range []string{"plan-digest", "through"} {
		if c.String(name) != "" && !r.Execute {
			return usage("flag_without_effect", "--%s goes with --execute only", name)
		}
	}
	if c.Bool("all") && slices.Contains(takesAll, r.Command) {
		return nil // the batch has checked the rest, and supplies the owner
	}
	accepting := len(c.StringSlice("accept")) > 0
	if owned := c.String("owner") != "" && c.String("reason") != ""; accepting && !owned {
		return usage(answer.Unowned, "--accept needs --owner and --reason: both are stored in the manifest")
	}
	if c.String("owner") == answer.OwnerToFill || c.String("reason") == answer.ReasonToFill {
		return usage(answer.Unowned, "the command was not filled in: write who is responsible in place of %s, "+
			"and why in place of %s", answer.OwnerToFill, answer.ReasonToFill)
	}
	if (c.String("owner") != "" || c.String("reason") != "") && !accepting {
		return usage("flag_without_effect", "--owner and --reason go with --accept only")
	}
	if id := r.OperationID; id != "" && (!canonical.ValidID(id) || len(id) > 200 || strings.ContainsAny(id, "\n\r\x00")) {
		return usage("operation_id_invalid", "--operation-id must be one trimmed line of at most 200 bytes")
	}
	return nil
}

// step previews or executes one command of the flow. The preview of a way to SQLite names a Node.js on
// which LoopX could not open the Goal afterwards.
func (e *env) step(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	goal, err := e.open(g)
	if err != nil {
		return nil, err
	}
	if r.To, err = goal.ParseTarget(c.String("to")); err != nil {
		return nil, err
	}
	if r.Demand.Qualified, err = qualify.Named(c.String("qualification"), goal.Flow.Place.Root(), environment()); err != nil {
		return nil, err
	}
	a, err := e.perform(ctx, g, r)
	if err == nil && r.To.Kind == authority.KindSQLite && !r.Execute {
		showUnableNode(ctx, a, goal.Flow.LoopX)
	}
	return a, err
}

// perform runs a request through the API and words its result.
func (e *env) perform(ctx context.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	goal, err := e.open(g)
	if err != nil {
		return nil, err
	}
	result, err := goal.Run(ctx, r)
	return e.resultAnswer(r, result), err
}

func (e *env) resultAnswer(r cutover.Request, result cutover.Result) *answer.Answer {
	return e.lines().Result(r, result, e.details)
}
