package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/request"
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

// throughAndHoldFlags belong to commands that holds may stand against.
func throughAndHoldFlags() []cli.Flag {
	return append([]cli.Flag{&cli.StringFlag{Name: "through", Usage: "with --execute over a live source: the `CURSOR` that the preview pinned"}}, holdFlags()...)
}

// detailsFlag lists holds and findings one by one.
func detailsFlag() cli.Flag {
	return &cli.BoolFlag{Name: "details", Usage: "show every hold, step and identity"}
}

// holdFlags accept holds.
func holdFlags() []cli.Flag {
	return []cli.Flag{
		detailsFlag(),
		&cli.StringSliceFlag{Name: "accept", Usage: "accept the holds of a kind, `CODE`, or one by CODE:RECORD; repeatable"},
		&cli.StringFlag{Name: "owner", Usage: "who accepts it, a `NAME`"},
		&cli.StringFlag{Name: "reason", Usage: "`WHY` it is accepted"},
	}
}

// newChangingAction is action for a command that can change something: it reads the request first.
func (e *env) newChangingAction(run func(context.Context, *cli.Context, globals, cutover.Request) (*answer.Answer, error)) cli.ActionFunc {
	return e.newAction(func(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
		r, err := e.parseRequest(c)
		if err != nil {
			return nil, err
		}
		return run(ctx, c, g, r)
	})
}

// parseRequest reads and validates the flags of a command that can change something.
func (e *env) parseRequest(c *cli.Context) (cutover.Request, error) {
	r, err := request.Read(c.Command.Name, c)
	if err = cmp.Or(checkFlagCombinations(c), err); err == nil && r.OperationID == "" && !r.Execute {
		r.OperationID, err = e.newOperationID()
	}
	return r, cmp.Or(err, (&cutover.Flow{}).Validate(r))
}

// checkFlagCombinations refuses a flag that would have no effect beside the others.
func checkFlagCombinations(c *cli.Context) error {
	for _, name := range []string{"plan-digest", "through"} {
		if c.String(name) != "" && !c.Bool("execute") {
			return usage("flag_without_effect", "--%s goes with --execute only", name)
		}
	}
	if c.Bool("all") && slices.Contains(commandsWithAll, c.Command.Name) {
		return nil // the batch has checked the rest, and supplies the owner
	}
	accepting := len(c.StringSlice("accept")) > 0
	if owned := c.String("owner") != "" && c.String("reason") != ""; accepting && !owned {
		return usage(answer.Unowned, "--accept needs --owner and --reason: both are stored in the manifest")
	}
	if c.String("owner") == answer.OwnerToFill || c.String("reason") == answer.ReasonToFill {
		return unfilledPlaceholdersError()
	}
	if (c.String("owner") != "" || c.String("reason") != "") && !accepting {
		return usage("flag_without_effect", "--owner and --reason go with --accept only")
	}
	return nil
}

// runMigrationCommand previews or executes one command of the flow. The preview of a way to SQLite names a Node.js on
// which LoopX could not open the Goal afterwards.
func (e *env) runMigrationCommand(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	goal, err := e.openGoal(g)
	if err != nil {
		return nil, err
	}
	if r.To, err = goal.ParseTarget(c.String("to")); err != nil {
		return nil, err
	}
	if r.Demand.Qualified, err = qualify.Named(c.String("qualification"), goal.Flow.Place.Root(), buildEnvironment()); err != nil {
		return nil, err
	}
	a, err := e.runRequest(ctx, g, r)
	if err == nil && r.To.Kind == authority.KindSQLite && !r.Execute {
		showIncompatibleNode(ctx, a, goal.Flow.LoopX)
	}
	return a, err
}

// runRequest runs a request through the API and words its result.
func (e *env) runRequest(ctx context.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	goal, err := e.openGoal(g)
	if err != nil {
		return nil, err
	}
	result, err := goal.Run(ctx, r)
	entersServer := !r.Execute && r.To.Server != "" && e.getenv(coprocess.FleetVariable) == "" // a fleet shows no notes
	if entersServer && result.Plan != nil {
		result.Notes = append(result.Notes, e.examineServer(ctx, r.To.Server).notes()...)
	}
	a := e.resultAnswer(r, result)
	e.showConsequences(a, goal.Flow, result)
	// A plain preview without a tenant is a usage error, which contacts no server.
	if entersServer && result.Plan == nil && err != nil && needsSetup(hold.AsRefusal(err)) && (r.To.Tenant != "" || e.asSubcommand != nil) {
		err = e.showMissingPrerequisites(ctx, g, r, a, err)
	}
	return a, err
}

func (e *env) resultAnswer(r cutover.Request, result cutover.Result) *answer.Answer {
	return e.commandFormatter().Result(r, result, e.details)
}
