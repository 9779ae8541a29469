package main

import (
	"context"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/prune"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) pruneCommand() *command {
	return &command{
		Name:  "prune",
		Usage: "free the disk space of old stores, and finish a migration",
		Description: "A store is removed only if the authority has all its commits. Removing the\n" +
			"original store gives up the rollback, and needs an accepted hold. Markdown\n" +
			"files, rows in PostgreSQL and a Goal that was handed over are never touched.",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringSliceFlag{Name: "free", Usage: "remove only this `NAME` of the list (repeatable)"},
			allFlag(),
		}, executeFlags(), holdFlags()),
		Action: e.newMutatingAction(e.prune),

		ActionForAll: e.forSelectedGoals(e.pruneAll),
		ChooseDialog: e.choosePruneDialog,
		WaitsBriefly: true,

		ReadsWithHookLogin: true,
	}
}

func (e *env) prune(ctx context.Context, _ *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	flow, err := e.openFlow(g)
	if err != nil {
		return nil, err
	}
	if len(r.Free) > 0 {
		return e.pruneNamedLeftovers(ctx, g, r)
	}
	if r.Execute {
		return nil, usageError("argument_missing", "prune --execute needs --free; prune alone lists the names")
	}
	all, err := prune.Leftovers(ctx, flow)
	if err != nil {
		return nil, err
	}
	found := render.LeftoverGroup(all)
	a := &output.Answer{Status: output.Done, Headline: flow.Place.GoalID() + ": " + found.DescribeFreeableSpace()}
	a.Sentence = a.Headline + " Nothing was changed."
	if s := e.asSubcommand; s != nil && s.Set == nil && len(found.Free)+len(found.Rollback) > 0 && e.parent.typed.Has("yes") {
		a.Headline = "Nothing was freed: --yes needs --free NAME or --all. " + a.Headline
		a.Sentence = a.Headline
	}
	e.outcome.Leftovers = all
	a.Fact("leftovers", append([]prune.Leftover{}, all...))
	a.Show(render.LeftoverTables(all)...)
	if e.outputMode != outputJSON && len(found.Free)+len(found.Rollback) > 0 {
		a.Next = cmdline.New(prune.CommandPrune, cmdline.On("confirm")).Argv()
	} else if len(found.Free) > 0 { // a script that follows "next" is never led to give up a rollback
		a.Next = found.Free.PruneCommand().Argv()
	}
	isRowOfList := g.set != nil
	if len(found.Free)+len(found.Rollback) == 0 && !isRowOfList {
		examineWorkAtRisk(ctx, a, []*cutover.Flow{flow})
	}
	return a, nil
}

func (e *env) pruneNamedLeftovers(ctx context.Context, g globals, r request.Request) (*output.Answer, error) {
	a, err := e.runRequest(ctx, g, r)
	if err != nil || a.Status != output.Done {
		return a, err
	}
	facts := e.outcome.Result.Facts
	freed, _ := strconv.ParseInt(facts["freed_bytes"], 10, 64)
	a.Headline = "Freed " + human.Size(freed) + "."
	if fact.HasEndedRollback(facts) {
		a.Headline += " The migration is final, and " + e.goal.Flow.Place.GoalID() + " cannot be rolled back."
	}
	if !e.details {
		a.Tables = nil
	}
	return a, nil
}

// choosePruneDialog returns the dialog that chooses the leftovers itself, unless --free names them. Scripts rely on
// prune --yes alone, which only lists.
func (e *env) choosePruneDialog(c *cli.Context) action {
	if !c.IsSet("free") && (c.Bool("confirm") || (c.IsSet("accept") && !c.Bool("execute"))) {
		return e.pruneOne
	}
	return nil
}

func (e *env) pruneOne(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	d, err := e.newPruneDialog(c, g)
	if err != nil {
		return nil, err
	}
	a, err := d.PruneOne(ctx, g.Choice)
	if err == nil && a.Next == nil && screen.AppendWarnings(nil, a.Tables...) != nil { // those of the listing
		leadToStatus(a)
	}
	return a, err
}

func (e *env) pruneAll(ctx context.Context, c *cli.Context, g globals, all []discovery.Found) (*output.Answer, error) {
	d, err := e.newPruneDialog(c, g)
	if err != nil {
		return nil, err
	}
	a, err := d.PruneAll(ctx, all)
	if err == nil && a.Next == nil {
		examineWorkAtRisk(ctx, a, e.openFlows(g, all), "--all")
	}
	return a, err
}

// newPruneDialog checks the flags of prune without --free.
func (e *env) newPruneDialog(c *cli.Context, g globals) (*dialog.Dialog, error) {
	if c.IsSet("free") {
		return nil, usageError("flags_exclude", "--free applies to one Goal and cannot be combined with --all")
	}
	if c.IsSet("operation-id") {
		return nil, usageError("flag_without_effect", "--operation-id goes with --free only")
	}
	for _, code := range c.StringSlice("accept") {
		if code != dialog.RollbackGivenUp {
			return nil, usageError("acceptance_without_hold", "--accept names %s, and prune without --free takes only %s", code, dialog.RollbackGivenUp)
		}
	}
	return e.newDialog(c, g)
}
