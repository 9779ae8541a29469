package main

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func (e *env) rehearseCommand() *command {
	return &command{
		Name:  "rehearse",
		Usage: "try a migration and its rollback on disposable copies",
		Description: "The source is only read. Copies that would be production under another name are\n" +
			"refused. The result is what cutover and promote take as --rehearsal.\n" +
			"To test a changed LoopX, name its program with --loopx PATH, and add --strict.",
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:  "arms",
				Value: "journal,sqlite",
				Usage: "`KINDS` to rehearse beside the source's own: journal, sqlite, postgresql, nokv:WORKBENCH, or markdown for files rendered from the store",
			},
			&cli.StringFlag{
				Name:  "server",
				Usage: "a disposable `URL` for the postgresql arm; without it a private server is started",
			},
			&cli.StringSliceFlag{Name: "production", Usage: "a `PATH|URL` that no copy may be (can be repeated)"},
			&cli.StringFlag{Name: "workload", Usage: "`FILE` of operations, or recorded: the end of the source's own history"},
			&cli.IntFlag{
				Name:  "operations",
				Value: rehearsal.DefaultOperations,
				Usage: "length `N` of the recorded workload, or of the built-in one, rounded up to whole cycles",
			},
			&cli.DurationFlag{
				Name:  "max-stall",
				Value: time.Minute,
				Usage: "the longest downtime `TIME` that the promotion may cause",
			},
			&cli.StringFlag{
				Name:  "work-dir",
				Usage: "make the copies in this `DIR` instead of the system's folder for temporary files",
			},
			&cli.StringFlag{
				Name:     "out",
				Category: argparse.Destination,
				Usage:    "write the result to `FILE`, which must not be there yet",
			},
			&cli.BoolFlag{Name: "keep", Usage: "keep the copies and say where they are"},
			&cli.BoolFlag{Name: "strict", Usage: "for CI: fail unless LoopX's store code and commands were checked"},
			&cli.BoolFlag{Name: "details", Usage: "show every check and time"},
			&cli.BoolFlag{Name: "release-leases", Usage: "deprecated: active leases no longer block a rehearsal"},
		},
		Action: e.newAction(e.rehearseUnlessFrozen),

		ChangesNoGoal:      true,
		ReadsWithHookLogin: true,
	}
}

func (e *env) rehearse(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	home, err := g.Home()
	if err != nil {
		return nil, err
	}
	options, err := e.readRehearsalOptions(c, g)
	if err != nil {
		return nil, err
	}
	goal := g.goalAt(home)
	goal.Flow.Stores = e.stores // without the gateway of a joined Goal, which must not get the copies
	goal.Flow.Clock = e.now
	goal.Flow.ProbesOfCopy = e.writerProbesOfCopy
	goal.Flow.LoopX = g.installation
	goal.OnProgress = e.progressCallback()
	gcHeadroom.Store(96 << 20) // each operation leaves several whole states as garbage
	result, err := goal.Rehearse(reason.WithOptionNames(ctx, reason.FlagNames), options)
	if failed, is := errors.AsType[rehearsal.ServerError](err); is {
		failed.Remedy = cmp.Or(remedyForRehearsalServer(options.Server, diagnosis.Of(failed)), failed.Remedy)
	}
	if result.Report == nil {
		return cmp.Or(e.offerOtherRehearsal(err), e.heldRehearsalAnswer(failure.AsRefusal(err).Holds)), err
	}
	a, err := e.rehearsalAnswer(options, result, err)
	if err != nil {
		return a, err
	}
	suggestRehearsedMove(a, g, options, result.Report)
	return a, nil
}

// heldRehearsalAnswer shows the holds for which a rehearsal was refused. It returns nil if there are none.
func (e *env) heldRehearsalAnswer(holds []hold.Hold) *output.Answer {
	if len(holds) == 0 {
		return nil
	}
	a := &output.Answer{Tables: []screen.Table{rehearsalHolds(holds)}}
	a.SetNext(output.NextStep{Argv: e.retry().Argv(), Need: advice.ForHolds(holds)})
	return a
}

// rehearsalAnswer builds the answer for a rehearsal that has a report. err is the error that came with it.
func (e *env) rehearsalAnswer(
	options migrate.RehearsalOptions,
	result migrate.RehearsalResult,
	err error,
) (*output.Answer, error) {
	report, out := result.Report, options.Output
	passed := render.RehearsalPassed(report.Environment.LoopX)
	a := &output.Answer{
		Status:   output.Done,
		Sentence: passed + ": every arm did the same, and the rollback is verified. The source was not changed.",
	}
	e.outcome.Rehearsal = report
	a.Fact("rehearsal", report)
	if len(report.Refused) > 0 {
		a.Fact("refused_operations", report.Refused)
	}
	a.Headline = map[evidence.Result]string{
		evidence.Passed:     passed + ". " + report.GoalID + " was not changed.",
		evidence.Failed:     "The rehearsal failed.",
		evidence.Incomplete: "The rehearsal is incomplete.",
	}[report.Result]
	a.Tables = []screen.Table{rehearsalSummary(report, e.details)}
	if e.details {
		a.Show(render.Rehearsal(report)...)
	}
	verdicts := []string{"rehearsal_failed", "rehearsal_incomplete"}
	if err != nil && !slices.Contains(verdicts, failure.AsRefusal(err).Reason) {
		return a, err // the result could not be written
	}
	// On the terminal only: facts carry no path.
	paths := screen.Pairs("", "Note", result.Warning, "Copies", result.Copies)
	a.Tables[0].Rows = append(a.Tables[0].Rows, paths.Rows...)
	defer e.showReportCommand(a, out) // below the tables that follow
	if strict, is := errors.AsType[findings.GapError](err); is {
		e.showGaps(a, options, strict)
		return a, err
	}
	if report.Result == evidence.Passed {
		return a, nil
	}
	if report.Result == evidence.Incomplete {
		return a, e.adviseAfterIncompleteRehearsal(a, options, report, failure.AsRefusal(err))
	}
	if diff := findings.Diff(report); diff != "" {
		a.Show(render.FirstDifference(diff))
	}
	a.Show(rehearsalHolds(report.Holds))
	return a, err
}

// showReportCommand shows the command that turns a result file into a page, unless out is empty.
func (e *env) showReportCommand(a *output.Answer, out string) {
	if out == "" {
		return
	}
	extension := filepath.Ext(out)
	if slices.Contains([]string{".html", ".htm"}, strings.ToLower(extension)) {
		a.Show(screen.Pairs("", human.WarningLabel, "--out has written JSON, not HTML; report makes a page from it"))
	}
	folder := strings.TrimSuffix(out, extension) + "-report"
	report := cmdline.New("report", cmdline.Separate("rehearsal", out), cmdline.Separate("to", folder))
	table := screen.Table{Title: "To see the result as a page:", Commands: true, IsAfterword: true}
	table.Add(report.WithGlobalsOf(e.typed).Offer(e.program...))
	a.Show(table)
}

// suggestRehearsedMove adds the move that a passed rehearsal has tested to its answer.
func suggestRehearsedMove(a *output.Answer, g globals, options migrate.RehearsalOptions, report *evidence.Rehearsal) {
	if staysInPostgreSQL(report.Plan.SourceKind, options.Arms) {
		a.Headline += " It is already in PostgreSQL."
		return
	}
	a.SetNext(rehearsedCutoverCommand(report, options.Output, g.postgres)...)
}

// adviseAfterIncompleteRehearsal adds the retry to the answer, if a remedy is known. It returns the refusal.
func (e *env) adviseAfterIncompleteRehearsal(
	a *output.Answer,
	options migrate.RehearsalOptions,
	report *evidence.Rehearsal,
	refusal *failure.Refusal,
) error {
	remedy := remedyForIncompleteRehearsal(report, options.Server)
	if len(report.Holds) > 0 {
		remedy = advice.ForHolds(report.Holds)
		a.Tables[0].Title = a.Headline
		a.Headline = ""
		a.Tables = slices.Insert(a.Tables, 0, rehearsalHolds(report.Holds))
	}
	if remedy == "" {
		return refusal.WithRemedy("report this screen to the maintainers of loopx-migrate; " +
			"`--keep` leaves the copies for inspection")
	}
	e.offerToRehearseAgain(a, options, remedy)
	return refusal
}

func (e *env) offerToRehearseAgain(a *output.Answer, options migrate.RehearsalOptions, remedy string) {
	if options.Output != "" {
		remedy += ", and move the result file away"
	}
	a.SetNext(output.NextStep{Argv: e.retry().Argv(), Need: remedy})
}

// showGaps turns the answer of a passed rehearsal into that of --strict. The result stays as it is.
func (e *env) showGaps(a *output.Answer, options migrate.RehearsalOptions, strict findings.GapError) {
	a.Headline = "The rehearsal is incomplete."
	a.Fact("unchecked", strict.Gaps)
	if len(strict.Gaps) > 1 {
		a.Show(gapsTable(strict.Gaps[1:]))
	}
	e.offerToRehearseAgain(a, options, strict.Remedy)
}

// staysInPostgreSQL reports whether a Goal is in PostgreSQL, and the named arms show no wish to leave it. Its local
// arms are then rehearsed only because some store must differ from the source.
func staysInPostgreSQL(source authority.Kind, named []authority.Kind) bool {
	return source == authority.KindPostgreSQL && (len(named) == 0 || slices.Contains(named, source))
}

// rehearsedCutoverCommand returns the cutover command that a passed rehearsal has tested. Of several targets it
// chooses the last: PostgreSQL, or else SQLite. It returns none for a move from SQLite to a journal, which is
// rehearsed by default only because it is the one other local store.
func rehearsedCutoverCommand(report *evidence.Rehearsal, out, server string) []output.NextStep {
	target := report.Plan.Targets[len(report.Plan.Targets)-1]
	if report.Plan.SourceKind == authority.KindSQLite && target == authority.KindFile {
		return nil
	}
	step, to := output.NextStep{Ends: string(target)}, string(target)+":"
	if target == authority.KindPostgreSQL {
		to = cmp.Or(server, "postgres://HOST/DATABASE")
		if server == "" {
			step.Need = "put your server's URL in place of the example"
		}
	}
	move := cmdline.New(request.CommandCutover, cmdline.Separate("to", to)).With(cmdline.Each("rehearsal", out)...)
	step.Argv = move.Argv()
	return []output.NextStep{step}
}
