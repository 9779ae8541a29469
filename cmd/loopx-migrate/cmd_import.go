package main

import (
	"cmp"
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) importCommand() *command {
	return &command{
		Name:  "import",
		Usage: "copy the history into the target and verify the copy",
		Description: "Before freeze it copies a source that is still live (--to is needed the first time).\n" +
			"With --from it copies one store into another, outside any migration.\n" +
			"--from postgres --to sqlite:FILE --follow keeps a local copy, which restore takes.\n" +
			"With --all and --to sqlite:DIR, it keeps one of every Goal in PostgreSQL.",
		Flags: append(append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the target `STORE`: sqlite, journal, postgres or a URL"},
			&cli.StringFlag{Name: "from", Usage: "copy this `STORE` without a migration: nothing is fenced or recorded"},
			&cli.BoolFlag{Name: "follow", Usage: "keep copying the commits of a live source, until Ctrl-C"},
			&cli.DurationFlag{Name: "for", Usage: "with --follow: stop after this `TIME`"},
			allFlag(),
		}, executeFlags()...), throughAndHoldFlags()...),
		Action: e.newMutatingAction(e.runImport),

		ActionForAll:    e.followAllGoals,
		BeginsMigration: true,
		ShowsSteps:      true,
	}
}

func (e *env) runImport(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	from := c.String("from")
	if r.Follow && from != "" {
		return e.followServer(ctx, g, r, from, c.String("to"))
	}
	if from == "" {
		a, err := e.runMigrationCommand(ctx, c, g, r)
		if err == nil && r.Follow && !r.Execute {
			e.warnIfMeantAsLocalCopy(a, c.String("to"))
		}
		if err == nil && a.Status == output.Done { // a write to the frozen source leaves only abort as the next step
			showWarnings(a, health.DescribeWorkAtRisk(e.outcome.Health))
		}
		return a, err
	}
	if c.String("to") == "" {
		return nil, usageError("target_required", "--from needs --to with the place for the copy, such as sqlite:copy.sqlite")
	}
	g, err := e.selectGoalOfStores(ctx, g, from)
	if err != nil {
		return e.resultAnswer(r, cutover.Result{}), err
	}
	return e.copyWithoutMigration(ctx, g, r, from, c.String("to"))
}

// copyWithoutMigration copies one store into another, without a migration.
func (e *env) copyWithoutMigration(ctx context.Context, g globals, r request.Request, from, to string) (*output.Answer, error) {
	source, err := e.resolveStoreURL(g, from)
	if err != nil {
		return nil, err
	}
	if kind, named := storename.Parse(to); named && kind != authority.KindPostgreSQL {
		return e.refuseCopyToOwnStore(ctx, g, kind)
	}
	target, err := e.resolveStoreURL(g, to)
	if err != nil {
		return nil, err
	}
	if target.Kind == authority.KindPostgreSQL {
		return e.refuseCopyToPostgres(ctx, g, from, to)
	}
	r.To = request.Target{Kind: target.Kind, Path: cmp.Or(target.Path, target.Workbench)}
	if err := e.checkGrant(ctx, g, r); err != nil {
		return nil, err
	}
	flow := e.flowWithoutMigration()
	result, err := flow.CopyAlone(ctx, r, source, target)
	a := e.resultAnswer(r, result)
	if a.Status == output.Preview && a.Next != nil {
		// Without --from, the execution finds the authority again, with its tenant and login.
		a.InsertFlags(cmdline.Spell(cmdline.Each("from", e.typed.Value("from"))))
	} else if err == nil {
		compare := cmdline.New(request.CommandCompare, cmdline.Separate("left", from), cmdline.Separate("right", to))
		if g.tenant != e.globals.tenant {
			compare = compare.WithGlobalsOf(e.typed).WithGlobal("tenant", g.tenant)
			a.Alone = true
		}
		a.Next = compare.Argv()
	}
	if a.Status == output.Done {
		a.Sentence = "Copied " + g.GoalID + ". Every row was read back, and the logical digests are equal."
	}
	return a, err
}

// refuseCopyToOwnStore refuses a standalone copy into one of LoopX's own stores. That is often an attempt to move the
// Goal there, so the answer also has the command that does.
func (e *env) refuseCopyToOwnStore(ctx context.Context, g globals, to authority.Kind) (*output.Answer, error) {
	remedy := map[authority.Kind]string{
		authority.KindFile:   "for a copy, give --to a path, such as file:copy.json",
		authority.KindSQLite: "for a copy, give --to a path, such as sqlite:copy.sqlite",
		authority.KindLegacy: "to save the Goal in a file, give --to backup:FILE",
	}[to]
	a := &output.Answer{}
	if move := e.findMoveTo(ctx, g, to); move != nil {
		need := "decide whether agents should continue in " + to.Called()
		a.SetNext(output.NextStep{Argv: move, Need: need, Ends: string(to)})
	}
	cause := "a copy without a migration does not go to LoopX's default location"
	if !storename.KeepsHistory(to) {
		cause = "this command copies a history, and Markdown files cannot hold one"
	}
	return a, failure.Refuse(failure.KindRefused, "target_not_standalone", "%s", cause).WithRemedy(remedy)
}

// findMoveTo returns the rollback or cutover that moves the selected Goal to a kind of store. It returns nil if there
// is none, or if --from names another store than the authority.
func (e *env) findMoveTo(ctx context.Context, g globals, to authority.Kind) []string {
	flow, err := e.openFlow(g)
	if err != nil {
		return nil // a copy needs no Goal
	}
	status, err := flow.Status(ctx)
	if err != nil || status.Verdict.Blocked || status.Verdict.Kind == to {
		return nil
	}
	if from, _ := storename.Parse(e.typed.Value("from")); e.typed.Has("from") && from != status.Verdict.Kind {
		return nil
	}
	switch m := status.Manifest; {
	case m != nil && m.Phase == manifest.PhasePromoted && !m.Final() && m.Source.Kind == to:
		return cmdline.New(request.CommandRollback, cmdline.On("confirm")).Argv()
	case to == authority.KindLegacy && !mayOfferExport(ctx, flow, &status.Health):
		return nil
	}
	return cmdline.New(request.CommandCutover, cmdline.Separate("to", string(to))).Argv()
}

// refuseCopyToPostgres refuses a standalone copy into PostgreSQL. If a Goal is selected, the advice fits its
// current state.
func (e *env) refuseCopyToPostgres(ctx context.Context, g globals, from, to string) (*output.Answer, error) {
	flow, err := e.openFlow(g)
	if err != nil {
		return output.NotIntoServer(from, to, fence.Verdict{}, "")
	}
	status, err := flow.Status(ctx)
	if err != nil {
		return nil, err
	}
	journal := flow.Place.Journal()
	if taken, err := storeops.Exists(flow.Place.StoreIdentity()); taken || err != nil {
		journal = "" // a folder that has a store identity cannot take a journal with another
	}
	return output.NotIntoServer(from, to, status.Verdict, journal)
}

// resolveStoreURL returns the selected Goal's store at a URL. A runtime root is needed only if the URL means
// LoopX's default location, or if no Goal id was given.
func (e *env) resolveStoreURL(g globals, url string) (driver.Ref, error) {
	if kind, isName := storename.Parse(url); isName && kind == authority.KindPostgreSQL {
		g = g.withRecordedDatabase()
	}
	url, ok := storename.URL(url, g.postgres)
	if !ok {
		return driver.Ref{}, usageError("store_url_invalid",
			"no PostgreSQL server is configured: set LOOPX_MIGRATE_POSTGRES to its URL, which may have a password, or name it as postgres://HOST/DATABASE without one")
	}
	at, err := stores.Parse(url)
	if err != nil {
		return driver.Ref{}, err
	}
	var place *authority.Place
	if at.Own() || g.GoalID == "" {
		h, err := g.Home()
		if err != nil {
			return driver.Ref{}, err
		}
		g.GoalID = h.Place.GoalID()
		if at.Own() {
			place = &h.Place
		}
	}
	ref, err := at.Ref(g.GoalID, place)
	if ref.Server != "" || ref.Workbench != "" { // only servers have tenants; --tenant may be meant for the other store
		ref.Tenant = g.tenant
	}
	if ref.Kind == authority.KindNoKV {
		ref.Server = g.nokvConfig
	}
	return ref, err
}

// withRecordedDatabase fills in the selected Goal's URL and tenant, where no flag or setting gives them.
func (g globals) withRecordedDatabase() globals {
	if g.postgres != "" && g.tenant != "" {
		return g
	}
	goal, err := g.open()
	if err != nil {
		return g // a database can be read without a runtime root
	}
	if url, tenant := goal.Found.Served(g.postgres, g.tenant); tenant != storename.ServiceTenant {
		g.postgres, g.tenant = url, tenant
	}
	return g
}
