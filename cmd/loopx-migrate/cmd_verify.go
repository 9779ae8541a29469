package main

import (
	"context"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) verifyCommand() *command {
	return &command{
		Name:      "verify",
		Usage:     "audit a store or a backup in full, every row and every link",
		ArgsUsage: "STORE",
		Description: "STORE is journal or sqlite for the default location, postgres for the Goal's server,\n" +
			"a PostgreSQL URL, journal:PATH, sqlite:PATH, nokv:WORKBENCH or archive:FILE.\n" +
			"Or it is the path of a backup, or - for standard input; verify then also lists its Goals.",
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:  "anchor",
				Usage: "what an earlier verify printed as its anchor, `CURSOR:DIGEST`: the rows through that cursor must still be those",
			},
		},
		Action: e.newAction(e.verify),

		ChangesNoGoal:        true,
		ReadsStdin:           true,
		TakesFolderOfBackups: true,
	}
}

func (e *env) verify(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if path, named := strings.CutPrefix(c.Args().First(), archiveScheme); named {
		return e.verifyArchive(ctx, path, g.tenant)
	}
	if isBackupPath(c.Args().First()) {
		return e.verifyBackup(ctx, c)
	}
	g, err := e.selectGoalOfStores(ctx, g, c.Args().First())
	if err != nil {
		return nil, err
	}
	ref, err := e.resolveStoreURL(g, c.Args().First())
	if err != nil {
		return nil, err
	}
	held, err := storeops.ParseAnchor(c.String("anchor"))
	if err != nil {
		return nil, err
	}
	goal := &storeops.Goal{Stores: e.stores, Watch: e.progressCallback()}
	lineage, err := goal.Reread(ctx, ref, nil, func(row authority.Row) error { held.Add(row); return nil })
	if diagnosis.IsDamaged(err) {
		if home, failed := g.Home(); failed == nil && (ref.Tenant != "" || ref.Path == home.Place.Journal() || ref.Path == home.Place.Database()) {
			markPossiblyDamaged(&storeops.Goal{Folder: manifest.Open(home.Place)})
		}
	}
	if err != nil {
		return nil, err
	}
	if lineage.End.Cursor == 0 {
		return nil, emptyStoreError(ref)
	}
	if err := held.Check(); err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done}
	leadWith(a, "Verified every row of "+ref.Goal+" in "+ref.Kind.Called()+". Keep the anchor elsewhere.")
	facts := map[string]any{"kind": ref.Kind, "verified": true}
	render.LineageFacts(facts, lineage)
	now := lineage.End.Cursor.String() + ":" + lineage.Logical.String()
	a.Fact("store", facts, "anchor", now)
	t := withoutDetails(render.Lineage("", "", lineage))
	t.Add("Anchor", now)
	a.Show(t)
	return a, nil
}

func emptyStoreError(ref driver.Ref) error {
	if ref.Kind == authority.KindPostgreSQL {
		return failure.Refuse(failure.KindRefused, "store_missing", "this database has no commit of %s in the tenant %s", ref.Goal, ref.Tenant).
			WithRemedy("check --tenant and the URL; `pg goals` lists the tenants and their Goals")
	}
	return failure.Refuse(failure.KindRefused, "store_missing", "that store does not exist, or has no commit of %s", ref.Goal).
		WithRemedy("name another store; `status` says which one has the Goal")
}

// markPossiblyDamaged makes status verify the Goal's stores from now on. It does nothing if the migration
// folder is not writable.
func markPossiblyDamaged(g *storeops.Goal) { _ = reconcile.Remember(g, true) }
