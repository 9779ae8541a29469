package main

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/report"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/evidence/page"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func (e *env) reportCommand() *command {
	return &command{
		Name:  "report",
		Usage: "write evidence into a folder, to be shared and checked offline",
		Description: "The folder must be empty or not there. Nothing else is written, and nothing at all when\n" +
			"any of it would hold a record's text, an absolute path or a credential.",
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:     "to",
				Category: argparse.Destination,
				Usage:    "the `DIR` of the bundle",
			},
			&cli.StringFlag{Name: "rehearsal", Usage: "the result `FILE` that a rehearsal wrote"},
			&cli.StringFlag{Name: "qualification", Usage: "the ledger `FILE` that qualify wrote"},
			&cli.StringFlag{Name: "soak", Usage: "the `DIR` of a soak, whose result is attached"},
		},
		Action: e.newAction(e.report),

		HidesPaths:         true,
		ReadsWithHookLogin: true,
	}
}

func (e *env) report(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	dir := c.String("to")
	if dir == "" {
		return nil, usageError("target_required", "report needs --to DIR, a folder that is empty or not there")
	}
	flow, err := e.openFlow(g)
	if isRehearsedGoalElsewhere(c, g, flow, err) {
		flow = nil
	} else if err != nil {
		return nil, err
	}
	bundle := report.Bundle{
		Flow:          flow,
		Environment:   buildEnvironment(),
		Page:          page.Render,
		Rehearsal:     c.String("rehearsal"),
		Qualification: c.String("qualification"),
		Soak:          c.String("soak"),
	}
	index, err := bundle.Write(ctx, dir)
	if err != nil {
		return nil, err
	}
	written, err := evidence.Read(dir, index)
	if err != nil {
		return nil, err
	}
	verify := cmdline.New("evidence verify", cmdline.Separate("seal", index.Seal.String())).WithArgument(dir)
	a := &output.Answer{Status: output.Done, Next: verify.Argv()}
	leadWith(a, "Wrote and verified the evidence of "+index.GoalID+". Keep the seal below elsewhere.")
	a.Fact("files", len(index.Entries)+1, "seal", index.Seal)
	if items := written.Checklist.Items; len(items) > 0 {
		a.Fact("evidence", items)
	}
	t := screen.Pairs("", "Page", filepath.Join(dir, evidence.FilePage))
	if flow == nil {
		t.Add("Contents", "only the rehearsal; the Goal itself was not examined")
	}
	r := written.Rehearsal
	if r != nil {
		for _, change := range findings.SummarizeChanges(r) {
			t.Add(findings.ChangeLabel(r.Plan.SourceKind), change)
		}
	}
	isPromoted := written.Manifest != nil && written.Manifest.Promotion != nil
	switch {
	case r == nil || isPromoted || bundle.Qualification+bundle.Soak != "":
		t.Rows = append(t.Rows, report.SummarizeChecklist(written.Checklist.Items)...)
	case r.Environment.LoopX == "": // the summary would call missing what no promotion has needed yet
		t.Add("Rehearsal", string(r.Result)+" without LoopX")
	default:
		t.Add("Rehearsal", string(r.Result))
	}
	a.Show(t)
	return a, nil
}

// isRehearsedGoalElsewhere reports whether a report is of a rehearsal alone, because the search for a Goal has found
// none, several or another one. Flags that name a Goal or its location keep their errors.
func isRehearsedGoalElsewhere(c *cli.Context, g globals, found *cutover.Flow, errOpen error) bool {
	if c.String("rehearsal") == "" || c.String("qualification") != "" || g.Registry+g.RuntimeRoot+g.StateFile != "" {
		return false
	}
	rehearsed, err := rehearsal.Read(c.String("rehearsal"))
	switch {
	case err != nil: // the bundle reports it
		return errOpen != nil
	case g.GoalID != "" && g.GoalID != rehearsed.GoalID:
		return false
	case found != nil:
		return found.Place.GoalID() != rehearsed.GoalID
	}
	notFound := []string{locate.GoalOpen, locate.RootOpen, locate.RegistryOpen, "goal_not_registered"}
	return slices.Contains(notFound, failure.AsRefusal(errOpen).Reason)
}

// buildEnvironment describes this build and the machine that it runs on, for evidence.
func buildEnvironment() evidence.Environment {
	here := evidence.CurrentEnvironment()
	here.SQLite = sqlitestore.Version().Version
	return here
}

// showPreviewedEvidence adds a promotion's evidence to the JSON of its preview, and with --details to its screen.
func (e *env) showPreviewedEvidence(
	ctx context.Context,
	a *output.Answer,
	flow *cutover.Flow,
	r request.Request,
	result cutover.Result,
) {
	items := report.ChecklistForPreview(ctx, flow, r, result)
	if len(items) > 0 {
		a.Fact("evidence", items)
	}
	if e.details {
		a.Show(report.ChecklistTable(items))
	}
}
