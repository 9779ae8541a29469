package main

import (
	"cmp"
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) pgTrailCommand() *command {
	return &command{
		Name:          "trail",
		Usage:         "who did what to a tenant's Goals in that database, from any host",
		Action:        e.newAction(e.pgTrail),
		ChangesNoGoal: true,
		Description: "--postgres names an operator's role, --tenant the tenant, and --goal-id one of its Goals. Oldest first. A\n" +
			"command is there if it changed a Goal in the database. Nothing is changed.",
	}
}

func (e *env) pgTrail(ctx context.Context, _ *cli.Context, g globals) (*output.Answer, error) {
	server, err := pgServer(g)
	if err != nil {
		return nil, err
	}
	if g.tenant == "" {
		return nil, usageError("tenant_required", "pg trail needs --tenant; pg goals lists the tenants")
	}
	entries, err := pgstore.Log(ctx, server, g.tenant, g.GoalID)
	if err != nil {
		return nil, err
	}
	found, table := render.AuditTrail(entries)
	a := &output.Answer{Status: output.Done}
	leadWith(a, "The trail of "+cmp.Or(g.GoalID, "the tenant "+g.tenant)+" has "+human.Count(len(found), "command")+".")
	a.Fact("trail", found)
	a.Show(table)
	return a, nil
}
