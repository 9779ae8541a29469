package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/selftest/qualify"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// newMutatingAction is newAction for a command that can change something. It first parses the flags into a
// request.
func (e *env) newMutatingAction(run func(context.Context, *cli.Context, globals, request.Request) (*output.Answer, error)) cli.ActionFunc {
	return e.newAction(func(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
		r, err := e.parseRequest(c)
		if err != nil {
			return nil, err
		}
		return run(ctx, c, g, r)
	})
}

// parseRequest reads and validates the flags of a command that can change something.
func (e *env) parseRequest(c *cli.Context) (request.Request, error) {
	r, err := request.Read(c.Command.Name, c)
	for i := range r.Accept {
		r.Accept[i].Owner = readOwner(c)
	}
	if err = cmp.Or(e.checkFlagCombinations(c), err); err == nil && r.OperationID == "" && !r.Execute {
		r.OperationID, err = e.newOperationID()
	}
	return r, cmp.Or(err, (&cutover.Flow{}).Validate(r))
}

// checkFlagCombinations refuses a flag that is incomplete or has no effect without another flag.
func (e *env) checkFlagCombinations(c *cli.Context) error {
	for _, name := range []string{"plan-digest", "through"} {
		if c.String(name) != "" && !c.Bool("execute") {
			return usageError("flag_without_effect", "--%s goes with --execute only", name)
		}
	}
	if e.isBatch(c) {
		return nil // the batch has checked the rest
	}
	accepting := len(c.StringSlice("accept")) > 0
	if accepting && c.String("reason") == "" {
		return missingReasonError()
	}
	if c.String("owner") == output.OwnerToFill || c.String("reason") == output.ReasonToFill {
		return unfilledPlaceholdersError()
	}
	if (c.String("owner") != "" || c.String("reason") != "") && !accepting {
		return usageError("flag_without_effect", "--owner and --reason go with --accept only")
	}
	return nil
}

// runMigrationCommand previews or executes a migration command. The preview of a move to SQLite warns if
// LoopX could not open the Goal afterwards with the installed Node.js.
func (e *env) runMigrationCommand(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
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

// runRequest runs a request through the Go API and builds the answer from its result.
func (e *env) runRequest(ctx context.Context, g globals, r request.Request) (*output.Answer, error) {
	goal, err := e.openGoal(g)
	if err != nil {
		return nil, err
	}
	result, err := goal.Run(ctx, r)
	if r.Command == request.CommandFreeze && r.To.Server == "" && result.Plan != nil && result.Plan.Target.Tenant != "" {
		r.To.Server, _ = e.commandFormatter().Served() // an earlier import has named it
	}
	entersServer := !r.Execute && r.To.Server != "" && e.getenv(coprocess.FleetVariable) == "" // a fleet shows no notes
	if entersServer && result.Plan != nil {
		result.Notes = append(result.Notes, e.servers().Examine(ctx, r.To.Server).Notes(g.postgres)...)
	}
	a := e.resultAnswer(r, result)
	e.showConsequences(a, goal.Flow, result)
	e.showDatabase(a, goal.Flow, r, result)
	e.showOtherProject(a, goal.Flow, result.Plan)
	e.showPreviewedEvidence(ctx, a, goal.Flow, r, result)
	if r.Command == request.CommandFreeze && result.Plan != nil {
		e.showLaterPrerequisites(a, r, *result.Plan)
	}
	if entersServer && result.Plan == nil && err != nil && serversetup.IsNeeded(failure.AsRefusal(err)) {
		err = e.showMissingPrerequisites(ctx, g, r, a, err)
	}
	return a, err
}

// resultAnswer records the engine's result in the outcome, and builds its answer.
func (e *env) resultAnswer(r request.Request, result cutover.Result) *output.Answer {
	e.outcome.Result = result
	e.outcome.Notes = slices.Concat(e.outcome.Plan().Notes, result.Notes)
	if result.Health != nil {
		e.outcome.Health = *result.Health
	}
	return e.commandFormatter().Result(r, result, e.details)
}

// showNotes adds notes to the outcome and to both forms of an answer.
func (e *env) showNotes(a *output.Answer, title string, notes []cutover.Note) {
	if len(notes) == 0 {
		return
	}
	t := screen.Pairs(title)
	for _, note := range notes {
		t.Add(note.Label, note.Text)
	}
	e.outcome.Notes = append(e.outcome.Notes, notes...)
	a.Fact("notes", e.outcome.Notes)
	a.Show(t)
}

// withExecutionFlags returns the command that executes a previewed plan.
func withExecutionFlags(preview cmdline.Line, r request.Request, digest string) []string {
	return preview.With(cmdline.Separate("operation-id", r.OperationID), cmdline.Separate("plan-digest", digest), cmdline.On("execute")).Argv()
}
