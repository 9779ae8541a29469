package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/evidence/page"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/build"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/verify/checklist"
	"github.com/loopx-project/loopx-migrate/internal/verify/failures"
	"github.com/loopx-project/loopx-migrate/rehearsal"
	"github.com/loopx-project/loopx-migrate/report"
	"github.com/loopx-project/loopx-migrate/store/sqlitestore"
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
				Category: cmdline.Destination,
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

func (e *env) report(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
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
	a := &answer.Answer{
		Status:   answer.Done,
		Next:     cmdline.New("evidence verify", cmdline.Separate("seal", index.Seal.String())).WithArgument(dir).Argv(),
		Sentence: "The bundle was written and verified. Keep its seal elsewhere: evidence verify --seal then detects any replacement.",
	}
	a.Fact("files", len(index.Entries)+1, "seal", index.Seal)
	a.Show(screen.Pairs("EVIDENCE of "+index.GoalID, "folder", dir, "files", fmt.Sprint(len(index.Entries)+1),
		"page", filepath.Join(dir, evidence.FilePage), "seal", index.Seal.String()))
	if flow == nil {
		a.Tables[0].Add("contents", "only the rehearsal; the Goal itself was not examined")
	}
	if r := written.Rehearsal; r != nil {
		for _, change := range failures.SummarizeChanges(r) {
			a.Tables[0].Add(failures.ChangeLabel(r.Plan.SourceKind), change)
		}
	}
	isPromoted := written.Manifest != nil && written.Manifest.Promotion != nil
	if written.Rehearsal == nil || isPromoted || bundle.Qualification+bundle.Soak != "" {
		showChecklist(a, written.Checklist.Items)
		return a, nil
	}
	// The table would call missing what no promotion has needed yet.
	a.Fact("evidence", written.Checklist.Items)
	result := string(written.Rehearsal.Result)
	if written.Rehearsal.Environment.LoopX == "" {
		result += " without LoopX"
	}
	a.Tables[0].Add("rehearsal", result)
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
	notFound := []string{goals.GoalOpen, goals.RootOpen, goals.RegistryOpen, "goal_not_registered"}
	return slices.Contains(notFound, hold.AsRefusal(errOpen).Reason)
}

// showChecklist adds the table of a promotion's evidence to an answer, unless it has no items.
func showChecklist(a *answer.Answer, items []evidence.ChecklistItem) {
	if len(items) > 0 {
		a.Fact("evidence", items)
		a.Show(checklist.Table(items))
	}
}

// buildEnvironment describes this build and the machine that it runs on, for evidence.
func buildEnvironment() evidence.Environment {
	here := build.Environment()
	here.SQLite = sqlitestore.Version().Version
	return here
}

// showPreviewedEvidence adds that table to the JSON of a promotion's preview, and with --details to its screen.
func (e *env) showPreviewedEvidence(
	ctx context.Context,
	a *answer.Answer,
	flow *cutover.Flow,
	r cutover.Request,
	result cutover.Result,
) {
	items := checklist.ForPreview(ctx, flow, r, result)
	if e.details {
		showChecklist(a, items)
	} else if len(items) > 0 {
		a.Fact("evidence", items)
	}
}
