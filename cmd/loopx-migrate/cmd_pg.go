package main

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) pgCommand() *command {
	return &command{
		Name:        "pg",
		Usage:       "prepare, check and inspect a PostgreSQL database",
		ArgsUsage:   "install|doctor|goals|trail|rotate-identity|uninstall",
		Description: "Name the server with LOOPX_MIGRATE_POSTGRES or --postgres. A password may be part of\nthe URL in the environment or the configuration file, but not on the command line.",
		Subcommands: []*command{
			{
				Name:   "install",
				Usage:  "make a database ready for Goals: schema, fence, roles, privileges",
				Action: e.newMutatingAction(e.pgInstall),
				Flags: append([]cli.Flag{
					storeFormatFlag(),
					&cli.StringSliceFlag{Name: "runtime-role", Usage: "a `ROLE` LoopX connects as (repeatable)"},
					&cli.StringSliceFlag{Name: "operator-role", Usage: "a `ROLE` this tool connects as (repeatable)"},
					&cli.GenericFlag{
						Name:  "bind",
						Value: &bindings{},
						Usage: "`ROLE=TENANT`: restrict a role to the tenants it is bound to (repeatable)",
					},
					&cli.GenericFlag{
						Name:  "unbind",
						Value: &bindings{},
						Usage: "`ROLE=TENANT`: remove a binding; a role without any binding may name every tenant (repeatable)",
					},
					&cli.StringFlag{Name: "identity", Usage: "with --execute: the store `IDENTITY` of the preview"},
					&cli.BoolFlag{
						Name:  "same-database",
						Usage: "this database replaces the original, as after pg_upgrade; never while the original is in use",
					},
					sqlFlag(),
				}, executeFlags()...),
			},
			{
				Name:          "doctor",
				Usage:         "what is missing or wrong on that server",
				Action:        e.newAction(e.pgDoctor),
				ChangesNoGoal: true,
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "runtime-role", Usage: "the `ROLE` LoopX connects as"},
					&cli.StringFlag{Name: "operator-role", Usage: "the `ROLE` this tool connects as"},
					&cli.BoolFlag{Name: "details", Usage: "show the checks that passed too"},
				},
			},
			e.pgGoalsCommand(),
			e.pgTrailCommand(),
			{
				Name:   "rotate-identity",
				Usage:  "give a restored database an identity of its own",
				Action: e.newMutatingAction(e.pgRotate),
				Flags: append([]cli.Flag{
					&cli.StringFlag{
						Name:  "identity",
						Usage: "with --execute: the new store `IDENTITY` of the preview",
					},
					sqlFlag(),
				}, executeFlags()...),
			},
			e.pgUninstallCommand(),
		},
	}
}

func sqlFlag() cli.Flag { return &cli.BoolFlag{Name: "details", Usage: "show the SQL"} }

// bindings collects the values of the repeatable flags --bind and --unbind.
type bindings []pgstore.Binding

// Set adds a binding. A binding without a tenant is refused later, when the plan is made.
func (b *bindings) Set(text string) error {
	role, tenant, _ := strings.Cut(text, "=")
	*b = append(*b, pgstore.Binding{Role: role, Tenant: tenant})
	return nil
}

// String returns "", so that the help shows no default.
func (b *bindings) String() string { return "" }

func tenantBindingsFromFlag(c *cli.Context, name string) []pgstore.Binding {
	given, _ := c.Generic(name).(*bindings)
	if given == nil {
		return nil
	}
	return *given
}

// pgServer returns the server that --postgres names, or a usage error.
func pgServer(g globals) (pgstore.Server, error) {
	if g.postgres == "" {
		return pgstore.Server{}, usageError("server_required",
			"no PostgreSQL server is configured: set LOOPX_MIGRATE_POSTGRES to its URL, which may have a password, or give --postgres postgres://HOST/DATABASE without one")
	}
	return pgstore.Server{DSN: g.postgres, LockWait: g.lockTimeout}, nil
}

func (e *env) pgInstall(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	server, err := pgServer(g)
	if err != nil {
		return nil, err
	}
	if err := e.checkGrant(ctx, g, r); err != nil {
		return nil, err
	}
	options := pgstore.InstallOptions{
		Identity:     authority.Identity(c.String("identity")),
		Runtime:      c.StringSlice("runtime-role"),
		Operators:    c.StringSlice("operator-role"),
		Bind:         tenantBindingsFromFlag(c, "bind"),
		Unbind:       tenantBindingsFromFlag(c, "unbind"),
		SameDatabase: c.Bool("same-database"),
	}
	if options.Format, err = parseStoreFormat(c); err != nil {
		return nil, err
	}
	if options.Identity == "" {
		if options.Identity, err = pgstore.InstalledIdentity(ctx, server); err != nil {
			return nil, err
		}
	}
	options.Format, err = pgstore.InstallFormat(ctx, server, options.Format)
	if _, reason := authority.ReasonOf(err); reason == authority.ReasonFormatUnsupported {
		return adviseKeepingFormat(options, err)
	}
	if err != nil && r.Execute { // a preview with --identity needs no server
		return nil, err
	}
	about := describeInstallation(options)
	options.Identity = cmp.Or(options.Identity, pgstore.NewIdentity())
	plan, err := pgstore.InstallPlan(options)
	if err != nil {
		return nil, err
	}
	return e.previewOrExecuteSQL(r, plan, cmdline.Split(output.InstallArguments(options)), func() error {
		_, err := pgstore.Install(ctx, server, options)
		return explainRefusedInstallation(ctx, server, err)
	}, about...)
}

// describeInstallation summarizes what pg install will do, as alternating labels and texts.
func describeInstallation(o pgstore.InstallOptions) []string {
	list := func(all []pgstore.Binding) string {
		var texts []string
		for _, b := range all {
			texts = append(texts, b.String())
		}
		return strings.Join(texts, ", ")
	}
	about := []string{
		"Changes", "creates or updates LoopX's tables and the migration fence in the schema loopx_control_plane; Goals are kept",
		"Format", describeStoreFormat(o),
		"Runtime roles", strings.Join(o.Runtime, ", "),
		"Operator roles", strings.Join(o.Operators, ", "),
		"Bind", list(o.Bind),
		"Unbind", list(o.Unbind),
	}
	if len(o.Runtime)+len(o.Operators) > 0 {
		about = append(about, "Privileges", "these roles are created if missing, and their privileges on the schema are replaced")
	}
	if o.SameDatabase {
		about = append(about, "Identity", "kept: this is the same database on another server, and no copy")
	}
	return about
}

// previewOrExecuteSQL previews an SQL plan or, with --execute and the preview's digest, calls run. command is
// the one that the preview prints, and about summarizes the plan as alternating labels and texts.
func (e *env) previewOrExecuteSQL(
	r request.Request,
	plan pgstore.Plan,
	command cmdline.Line,
	run func() error,
	about ...string,
) (*output.Answer, error) {
	digest := "sha256:" + authority.DigestOf([]byte(plan.Digest().String()+"\n"+urlWithoutRole(e.globals.postgres))).String()
	a := &output.Answer{Status: "preview", Sentence: "This was a preview. Nothing was changed."}
	a.Fact("operation_id", r.OperationID, "plan_digest", digest)
	if !r.Execute {
		a.Fact("sql", plan.Text())
		title := strings.TrimSuffix(render.Sentence(plan.Title), ".") + ": " + urlWithoutRole(e.globals.postgres)
		role := pgurl.Resolve(e.globals.postgres).Role + ", acting as the owner of the tables"
		summary := screen.Pairs(title, slices.Concat([]string{"Role", role}, about)...)
		if e.details {
			a.Show(summary, render.SQL(plan))
		} else {
			summary.Add("SQL", human.Count(strings.Count(plan.Text(), "\n"), "line")+"; --details shows them")
			a.Show(summary)
		}
		a.Next = withExecutionFlags(command, r, digest)
		return a, nil
	}
	if r.PlanDigest != digest {
		return nil, failure.Refuse(failure.KindConflict, "plan_changed",
			"the SQL or the database is now %s, not the one that was previewed", digest)
	}
	if err := run(); err != nil {
		return nil, err
	}
	a.Status, a.Sentence = output.Done, "pg "+strings.ReplaceAll(plan.Title, " ", "-")+" is done."
	a.Headline = a.Sentence
	return a, nil
}

// urlWithoutRole removes the role from a server's URL. The plan digest covers the result, so another role may
// execute a preview, but not on another database.
func urlWithoutRole(server string) string {
	at, err := pgurl.Parse(server)
	if err != nil {
		return server
	}
	return at.WithoutRole()
}

func (e *env) pgRotate(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	server, err := pgServer(g)
	if err != nil {
		return nil, err
	}
	if err := e.checkGrant(ctx, g, r); err != nil {
		return nil, err
	}
	current, err := pgstore.InstalledIdentity(ctx, server)
	if err != nil {
		return nil, err
	}
	next := authority.Identity(c.String("identity"))
	if r.Execute && next != "" && next == current {
		a := &output.Answer{Status: "replayed", Sentence: "The database has that identity already. Nothing was changed."}
		a.Fact("operation_id", r.OperationID, "store_identity", string(current), "replayed", true)
		return a, nil
	}
	next = cmp.Or(next, pgstore.NewIdentity())
	plan, err := pgstore.RotatePlan(current, next)
	if err != nil {
		return nil, err
	}
	hosts, err := pgstore.Hosts(ctx, server)
	if err != nil {
		return nil, err
	}
	if err := pgstore.CheckRotateIdentity(ctx, server); err != nil {
		return adviseAfterRefusedRotation(ctx, server, err)
	}
	a, err := e.previewOrExecuteSQL(r, plan, cmdline.New("pg rotate-identity", cmdline.Separate("identity", string(next))),
		func() error { return pgstore.RotateIdentity(ctx, server, current, next) },
		"Changes", "the database gets a new store identity, so revisions from before a restore are refused; no Goal is changed")
	if a != nil && len(hosts) > 0 {
		e.outcome.Hosts = groupByHost(hosts)
		a.Fact("hosts", hosts)
		a.Headline = ""
		a.Sentence += " These hosts are refused until adopt --all was run there: " +
			strings.Join(e.outcome.Hosts, ", ") + "."
	}
	return a, err
}

// groupByHost names each host once. The server knows a host under another name for each Goal, of the form HOST:ID.
func groupByHost(roots []string) (hosts []string) {
	goalCounts := map[string]int{}
	for _, root := range roots {
		host, _, _ := strings.Cut(root, ":")
		goalCounts[host]++
	}
	for _, host := range slices.Sorted(maps.Keys(goalCounts)) {
		hosts = append(hosts, host+" ("+human.Count(goalCounts[host], "Goal")+")")
	}
	return hosts
}
