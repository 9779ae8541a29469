package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/wording"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/stores/storename"
	"github.com/loopx-project/loopx-migrate/internal/verify/failures"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/rehearsal"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
	"github.com/loopx-project/loopx-migrate/view"
)

func (e *env) rehearseCommand() *command {
	return &command{
		Name:  "rehearse",
		Usage: "try a migration and its rollback on disposable copies",
		Description: "The source is only read. Copies that would be production under another name are\n" +
			"refused. The result is what cutover and promote take as --rehearsal.\n" +
			"To test a changed LoopX, name its program with --loopx PATH.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "arms", Value: "file,sqlite", Usage: "`KINDS` to rehearse beside the source's own: file, sqlite, postgresql, nokv:WORKBENCH; only a Goal in Markdown also has a legacy arm"},
			&cli.StringFlag{Name: "server", Usage: "a disposable `URL` for the postgresql arm; without it a private server is started"},
			&cli.StringSliceFlag{Name: "production", Usage: "a `PATH|URL` that no copy may be (can be repeated)"},
			&cli.StringFlag{Name: "workload", Usage: "`FILE` of operations, or recorded: the end of the source's own history"},
			&cli.IntFlag{Name: "operations", Value: rehearsal.DefaultOperations, Usage: "length `N` of the recorded workload, or of the built-in one, rounded up to whole cycles"},
			&cli.DurationFlag{Name: "max-stall", Value: time.Minute, Usage: "the longest downtime `TIME` that the promotion may cause"},
			&cli.StringFlag{Name: "work-dir", Usage: "make the copies in this `DIR` instead of the system's folder for temporary files"},
			&cli.StringFlag{Name: "out", Category: cmdline.Destination,
				Usage: "write the result to `FILE`, which must not be there yet"},
			&cli.BoolFlag{Name: "keep", Usage: "keep the copies and say where they are"},
			&cli.BoolFlag{Name: "details", Usage: "show every check and time"},
			&cli.BoolFlag{Name: "release-leases", Usage: "deprecated: active leases no longer block a rehearsal"},
		},
		Action: e.newAction(e.rehearseUnlessFrozen),

		ChangesNoGoal:      true,
		ReadsWithHookLogin: true,
	}
}

func (e *env) rehearse(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	config, stop, err := e.rehearsalConfig(ctx, c, g)
	if err != nil {
		return e.offerOtherRehearsal(err), errors.Join(err, stop())
	}
	gcHeadroom.Store(96 << 20) // each operation leaves several whole states as garbage
	config.Watch = e.progressCallback()
	report, kept, err := rehearsal.Run(ctx, config)
	if err := errors.Join(err, stop()); errors.Is(err, context.Canceled) {
		return nil, &hold.Refusal{Kind: hold.KindInterrupted, Reason: "interrupted", Err: err,
			Sentence: "the rehearsal was stopped and gives no result; the source was only read, and the copies are gone unless they were to be kept"}
	} else if err != nil {
		return e.heldRehearsalAnswer(hold.AsRefusal(err).Holds), err
	}
	return e.rehearsalAnswer(c, report, kept, g.postgres)
}

// heldRehearsalAnswer shows the holds for which a rehearsal was refused. It returns nil if there are none.
func (e *env) heldRehearsalAnswer(holds []hold.Hold) *answer.Answer {
	if len(holds) == 0 {
		return nil
	}
	a := &answer.Answer{Tables: []screen.Table{rehearsalHolds(holds)}}
	a.Follow(answer.Way{Argv: e.retry().Argv(), Need: advice.ForHolds(holds)})
	return a
}

// rehearsalAnswer saves a rehearsal's report to --out and builds the answer. server is the PostgreSQL server of
// the real migration, if one was named.
func (e *env) rehearsalAnswer(c *cli.Context, report *evidence.Rehearsal, kept, server string) (*answer.Answer, error) {
	out := c.String("out")
	a := &answer.Answer{Status: answer.Done, Sentence: "The rehearsal passed: every arm did the same, and the rollback is verified. The source was not changed."}
	e.outcome.Rehearsal = report
	a.Fact("rehearsal", report)
	if len(report.Refused) > 0 {
		a.Fact("refused_operations", report.Refused)
	}
	a.Headline = map[evidence.Result]string{evidence.Passed: "The rehearsal passed. " + report.GoalID + " was not changed.",
		evidence.Failed: "The rehearsal failed.", evidence.Incomplete: "The rehearsal is incomplete."}[report.Result]
	a.Tables = []screen.Table{rehearsalSummary(report, e.details)}
	if e.details {
		a.Show(view.Rehearsal(report)...)
	}
	if out != "" {
		if err := rehearsal.Save(report, out); err != nil {
			return a, err
		}
	}
	paths := screen.Pairs("", "Result", out, "Copies", kept) // on the terminal only: facts carry no path
	a.Tables[0].Rows = append(a.Tables[0].Rows, paths.Rows...)
	if report.Result == evidence.Passed {
		a.Follow(rehearsedCutoverCommand(report, out, server)...)
		return a, nil
	}
	if report.Result == evidence.Incomplete {
		return a, e.refuseIncompleteRehearsal(a, c, report)
	}
	if diff := failures.Diff(report); diff != "" {
		a.Show(wording.FirstDifference(diff))
	}
	a.Show(rehearsalHolds(report.Holds))
	return a, hold.Refuse(hold.KindDiffers, "rehearsal_failed", "%s", failures.Summary(report)).
		WithRemedy(failures.Remedy(report))
}

// refuseIncompleteRehearsal returns the refusal for an incomplete rehearsal. If a remedy is known, it adds the retry
// to the answer.
func (e *env) refuseIncompleteRehearsal(a *answer.Answer, c *cli.Context, report *evidence.Rehearsal) error {
	cause, remedy := explainIncompleteRehearsal(report, c.String("server"))
	refusal := hold.Refuse(hold.KindRefused, "rehearsal_incomplete", "nothing differs, but %s", cause)
	if len(report.Holds) > 0 {
		remedy = advice.ForHolds(report.Holds)
		refusal.Holds = report.Holds
		refusal.Sentence = "it was stopped by the hold " + report.Holds[0].Code
		a.Tables[0].Title = a.Headline
		a.Headline = ""
		a.Tables = slices.Insert(a.Tables, 0, rehearsalHolds(report.Holds))
	}
	if remedy == "" {
		return refusal.WithRemedy("report this screen to the maintainers of loopx-migrate; " +
			"`--keep` leaves the copies for inspection")
	}
	if c.String("out") != "" {
		remedy += ", and move the result file away"
	}
	a.Follow(answer.Way{Argv: e.retry().Argv(), Need: remedy})
	return refusal
}

// rehearsedCutoverCommand returns the cutover command that a passed rehearsal has tested. Of several targets it
// chooses the last: PostgreSQL, or else SQLite. It returns none for a move from SQLite to a journal, which is
// rehearsed by default only because it is the one other local store.
func rehearsedCutoverCommand(report *evidence.Rehearsal, out, server string) []answer.Way {
	target := report.Plan.Targets[len(report.Plan.Targets)-1]
	if report.Plan.SourceKind == authority.KindSQLite && target == authority.KindFile {
		return nil
	}
	way, to := answer.Way{Ends: string(target)}, string(target)+":"
	if target == authority.KindPostgreSQL {
		to = cmp.Or(server, "postgres://HOST/DATABASE")
		if server == "" {
			way.Need = "put your server's URL in place of the example"
		}
	}
	move := cmdline.New(cutover.CommandCutover, cmdline.Separate("to", to)).With(cmdline.Each("rehearsal", out)...)
	way.Argv = move.Argv()
	return []answer.Way{way}
}

// rehearsalConfig builds the rehearsal's configuration from the flags. stop shuts down any server that was
// started for it.
func (e *env) rehearsalConfig(ctx context.Context, c *cli.Context, g globals) (config rehearsal.Config, stop func() error, err error) {
	stop = func() error { return nil }
	h, err := g.Home()
	if err != nil {
		return config, stop, err
	}
	g.Choice = e.globals.Choice
	config = rehearsal.Config{Place: h.Place, Registration: h.Registration, Stores: e.stores, Clock: e.now, Guard: &rehearsal.Guard{},
		MaxStall: c.Duration("max-stall"), Keep: c.Bool("keep"), Output: c.String("out"), Witness: e.independentReaders(), Environment: buildEnvironment(),
		Database: func(url string) (*sql.DB, error) { return pgstore.Server{DSN: url}.Database() }}
	if config.Arms, config.NoKV, err = parseArms(c.String("arms"), g.nokvConfig); err != nil {
		return config, stop, err
	}
	if s := fence.ReadSelector(h.Place).Selection; s != nil && s.Provider == authority.KindPostgreSQL {
		if slices.Equal(config.Arms, []authority.Kind{s.Provider}) {
			config.Arms = append(config.Arms, authority.KindSQLite) // at least one store must differ from the source
		}
		config.SourceServer, config.Arms = g.postgres, append(config.Arms, s.Provider)
	}
	installed := g.installation.In(h.Registration.Project)
	if config.LoopX, err = rehearsalLoopX(ctx, installed, h.Registration.Path); err != nil {
		return config, stop, err
	}
	// The arms' migrations consult the release even with --no-loopx-check, and report a LoopX that cannot be run.
	found, _ := installed.Find(ctx)
	if config.Arms, err = fitArmsToRelease(c, config.Arms, findSourceKind(ctx, h.Place), found.Release); err != nil {
		return config, stop, err
	}
	if config.Workload, err = chooseWorkload(c, e.now); err != nil {
		return config, stop, err
	}
	if config.Parent, err = resolveWorkDir(c); err != nil {
		return config, stop, err
	}
	if err := rehearsal.Vacant(config.Output); err != nil {
		return config, stop, err
	}
	operation, err := e.newOperationID()
	if err != nil {
		return config, stop, err
	}
	config.ID = "reh-" + strings.TrimPrefix(operation, "op-")
	if err := addProductionLocations(ctx, c, g, h, config.Guard); err != nil {
		return config, stop, err
	}
	if stop, err = chooseRehearsalServer(ctx, c.String("server"), &config); err != nil {
		return config, stop, err
	}
	own := g
	own.Choice, own.loopx, own.actor, own.postgres, own.tenant = goals.Choice{RuntimeRoot: own.RuntimeRoot, GoalID: own.GoalID}, "", "rehearsal", "", ""
	own.principalName = manifest.Principal() // the current user owns the copies
	if config.Server != nil {
		own.postgres, own.tenant = config.Server.URL, config.Server.Tenant
	}
	config.Flow = func(place authority.Place, registration fence.Registration) (*cutover.Flow, error) {
		flow := e.disposableFlow(own, goals.Home{Place: place, Registration: registration})
		flow.LoopX = installed.ByTable() // the rehearsal has its own checks
		return flow, nil
	}
	return config, stop, err
}

// rehearsalLoopX returns the LoopX to run on the copies, or nil for none. If --loopx names one, it is
// returned even if it was not found, so that the rehearsal fails.
func rehearsalLoopX(ctx context.Context, i *loopx.Installation, registry string) (*rehearsal.Program, error) {
	if i.SkipCheck || i.Program == loopx.None || registry == "" {
		return nil, nil
	}
	if found, err := i.Find(ctx); found.Release == "" && i.Program == "" {
		return nil, err
	}
	return &rehearsal.Program{Path: cmp.Or(i.Program, "loopx"), Registry: registry, Patience: i.Timeout}, nil
}

// resolveWorkDir returns the folder in which the copies are made. The path is absolute, because the copies
// record it, and the programs that work on them may start in another directory.
func resolveWorkDir(c *cli.Context) (string, error) {
	if named := c.String("work-dir"); named != "" {
		return filepath.Abs(named)
	}
	return filepath.Abs(os.TempDir())
}

// parseArms parses --arms. NoKV is given as nokv:WORKBENCH, as in a store's URL.
func parseArms(text, nokvConfig string) (arms []authority.Kind, nokv *rehearsal.Workbench, err error) {
	for name := range strings.SplitSeq(text, ",") {
		if at, err := store.Parse(strings.TrimSpace(name)); err == nil && at.Workbench != "" {
			if nokvConfig == "" {
				return nil, nil, usageError("server_required", "an arm of NoKV needs --nokv-config FILE, which says how NoKV is reached")
			}
			arms, nokv = append(arms, at.Kind), &rehearsal.Workbench{Name: at.Workbench, Config: nokvConfig}
			continue
		}
		kind, known := storename.Parse(strings.TrimSpace(name))
		if strings.TrimSpace(name) == string(authority.KindLegacy) {
			kind, known = authority.KindLegacy, true
		}
		if !known {
			return nil, nil, usageError("flag_value", "there is no arm %q; --arms takes legacy, file, sqlite, postgresql and nokv:WORKBENCH", name)
		}
		arms = append(arms, kind)
	}
	return arms, nokv, nil
}

// chooseWorkload returns the workload that the flags select. A workload file is read at once, so that an
// invalid one is refused before the rehearsal starts.
func chooseWorkload(c *cli.Context, now func() time.Time) (rehearsal.Source, error) {
	named, n := c.String("workload"), c.Int("operations")
	if n < 1 {
		return nil, usageError("flag_value", "--operations must be at least 1")
	}
	switch {
	case named == "recorded":
		return rehearsal.FromHistory(n, now), nil
	case named != "" && c.IsSet("operations"):
		return nil, usageError("flag_without_effect", "--operations goes with the built-in and the recorded workload only")
	case named != "":
		return rehearsal.FromFile(named)
	}
	return rehearsal.FromHead(n, now), nil
}
