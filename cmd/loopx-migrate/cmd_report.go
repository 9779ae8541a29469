package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/evidence/page"
	"github.com/loopx-project/loopx-migrate/internal/build"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/verify/checklist"
	"github.com/loopx-project/loopx-migrate/report"
	"github.com/loopx-project/loopx-migrate/store/sqlitestore"
)

func (e *env) reportCommand() *command {
	return &command{
		Name: "report", Usage: "write evidence into a folder, to be shared and checked offline",
		Description: "The folder must be empty or not there. Nothing else is written, and nothing at all when\n" +
			"any of it would hold a record's text, an absolute path or a credential.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "to", Category: cmdline.Destination,
				Usage: "the `DIR` of the bundle"},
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
	if err != nil {
		return nil, err
	}
	bundle := report.Bundle{Flow: flow, Environment: buildEnvironment(), Page: page.Render,
		Rehearsal: c.String("rehearsal"), Qualification: c.String("qualification"), Soak: c.String("soak")}
	index, err := bundle.Write(ctx, dir)
	if err != nil {
		return nil, err
	}
	written, err := evidence.Read(dir, index)
	if err != nil {
		return nil, err
	}
	a := &answer.Answer{Status: answer.Done, Next: cmdline.New("evidence verify", cmdline.Separate("seal", index.Seal.String())).WithArgument(dir).Argv(),
		Sentence: "The bundle was written and verified. Keep its seal elsewhere: evidence verify --seal then detects any replacement."}
	a.Fact("files", len(index.Entries)+1, "seal", index.Seal)
	a.Show(screen.Pairs("EVIDENCE of "+index.GoalID, "folder", dir, "files", fmt.Sprint(len(index.Entries)+1),
		"page", filepath.Join(dir, evidence.FilePage), "seal", index.Seal.String()))
	showChecklist(a, written.Checklist.Items)
	return a, nil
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
