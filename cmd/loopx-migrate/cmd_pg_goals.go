package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) pgGoalsCommand() *command {
	return &command{
		Name:          "goals",
		Usage:         "every tenant's Goals in that database",
		Action:        e.newAction(e.pgGoals),
		ChangesNoGoal: true,
		Description: "--postgres names the owner of the tables, or a superuser. The state is open, fenced, candidate or\n" +
			"set aside (in quarantine). The size is what the values of a Goal's rows take as they are stored, compressed, with\n" +
			"checksums and quarantine; indexes and free space are not in it. Nothing is changed.",
	}
}

func (e *env) pgUninstallCommand() *command {
	return &command{
		Name:   "uninstall",
		Usage:  "take this tool's fence off the database; LoopX's rows stay",
		Action: e.newMutatingAction(e.pgUninstall),
		Description: "Refused while the database has a fence, an unpromoted copy or a quarantined history. A Goal\n" +
			"that has left keeps its fence for good. Checksums and ownership are removed too.",
		Flags: append(executeFlags(), sqlFlag()),
	}
}

func (e *env) pgGoals(ctx context.Context, _ *cli.Context, g globals) (*output.Answer, error) {
	server, err := pgServer(g)
	if err != nil {
		return nil, err
	}
	rows, err := pgstore.Goals(ctx, server)
	if err != nil {
		if refusal := failure.AsRefusal(err); refusal.Reason == string(pgstore.ReasonNotInstalled) {
			err = refusal.WithRemedy("run pg install as the database's owner, with --store-format v1 if it is new")
		}
		return nil, err
	}
	found, table := render.ServerGoals(rows)
	a := &output.Answer{Status: output.Done}
	leadWith(a, "The database has "+human.Count(len(found), "Goal")+".")
	a.Fact("goals", found)
	a.Show(table)
	return a, nil
}

func (e *env) pgUninstall(ctx context.Context, _ *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	server, err := pgServer(g)
	if err != nil {
		return nil, err
	}
	if err := e.checkGrant(ctx, g, r); err != nil {
		return nil, err
	}
	if err := pgstore.CheckUninstall(ctx, server); err != nil {
		if refusal := failure.AsRefusal(err); refusal.Reason == string(pgstore.ReasonInUse) {
			err = refusal.WithRemedy("leave the schema installed, or drop a trial database in which no Goal is live (docs/postgresql.md)")
		}
		return nil, err
	}
	return e.previewOrExecuteSQL(r, pgstore.UninstallPlan(), cmdline.New("pg uninstall"), func() error { return pgstore.Uninstall(ctx, server) },
		"Changes", "removes the migration fence, checksums and ownership; LoopX's tables and Goals stay")
}
