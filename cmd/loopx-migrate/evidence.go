package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/evidence/page"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/build"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/verify/checklist"
	"github.com/loopx-project/loopx-migrate/report"
	"github.com/loopx-project/loopx-migrate/store/sqlitestore"
)

func (e *env) reportCommand() *cli.Command {
	return &cli.Command{
		Name: "report", Usage: "write evidence into a folder, to be shared and checked offline",
		Description: "The folder must be empty or not there. Nothing else is written, and nothing at all when\n" +
			"any of it would hold a record's text, an absolute path or a credential.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the `DIR` of the bundle"},
			&cli.StringFlag{Name: "rehearsal", Usage: "the result `FILE` that a rehearsal wrote"},
			&cli.StringFlag{Name: "qualification", Usage: "the ledger `FILE` that qualify wrote"},
			&cli.StringFlag{Name: "soak", Usage: "the `DIR` of a soak, whose result is attached"},
		},
		Action: e.newAction(e.report),
	}
}

func (e *env) evidenceCommand() *cli.Command {
	return &cli.Command{
		Name: "evidence", Usage: "verify an evidence bundle", ArgsUsage: "verify",
		Subcommands: []*cli.Command{{
			Name: "verify", Usage: "check a bundle to the byte, without any database", ArgsUsage: "DIR",
			Flags:  []cli.Flag{&cli.StringFlag{Name: "seal", Usage: "the `SHA256` that report printed: the bundle must be that one"}},
			Action: e.newAction(e.evidenceVerify),
		}},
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
	a.Show(screen.Pairs("EVIDENCE of "+index.GoalID, "files", fmt.Sprint(len(index.Entries)+1), "page", evidence.FilePage, "seal", index.Seal.String()))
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

// buildEnvironment describes this build and the machine that it runs on, for evidence.
func buildEnvironment() evidence.Environment {
	here := build.Environment()
	here.SQLite = sqlitestore.Version().Version
	return here
}

func (e *env) evidenceVerify(_ context.Context, c *cli.Context, _ globals) (*answer.Answer, error) {
	checked, err := evidence.Verify(c.Args().First())
	if err != nil {
		return nil, err
	}
	seal := checked.Index.Seal.String()
	if want := strings.TrimPrefix(c.String("seal"), "sha256:"); want != "" && want != seal {
		return nil, hold.Refuse(hold.KindRefused, "evidence_of_another_seal",
			"the bundle is intact, but it is not the one with that checksum: its own begins with %s", seal[:12])
	}
	a := &answer.Answer{Status: answer.Done, Sentence: "Every byte of every file is what was written, and what the files say agrees. No database was asked."}
	a.Fact("goal_id", checked.Index.GoalID, "files", len(checked.Index.Entries)+1,
		"steps_proved", checked.Steps, "rehearsal", string(checked.Rehearsal), "seal", seal)
	a.Show(screen.Pairs("EVIDENCE of "+checked.Index.GoalID, "folder", filepath.Base(c.Args().First()), "made", checked.Index.MadeAt.Format(screen.TimeLayout),
		"files", fmt.Sprintf("%d, %d bytes", len(checked.Index.Entries)+1, checked.Bytes), "steps verified", fmt.Sprint(checked.Steps),
		"rehearsal", string(checked.Rehearsal), "seal", seal))
	showChecklist(a, checked.Checklist.Items)
	return a, nil
}
