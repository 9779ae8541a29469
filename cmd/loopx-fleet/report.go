package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/fleet/report"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) reportCommand() *cli.Command {
	return &cli.Command{
		Name: "report", Usage: "write what happened in a plan, with the evidence of each Goal", ArgsUsage: "PLAN",
		Description: "The folder can be checked without a network: loopx-fleet verify DIR. It holds no path and no address of yours.",
		Flags: []cli.Flag{&cli.StringFlag{Name: "to", Category: argparse.Destination,
			Usage: "the `DIR` to write, empty or not there"}},
		Action: e.withLedger(e.report),
	}
}

func (e *env) report(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	dir := c.String("to")
	if dir == "" {
		return failure.Refuse(failure.KindUsage, "flag_required", "report needs --to DIR")
	}
	w, err := report.Write(ctx, l, c.Args().First(), dir)
	if err != nil {
		return err
	}
	e.answer.addFact("report", w)
	e.answer.sentence = fmt.Sprintf("The report has %s. Open %s, and keep its checksum elsewhere: %s", fleet.Goals(w.Goals), filepath.Join(dir, "report.html"), w.Index.Seal)
	e.answer.addNextCommand("verify", dir, "--seal", w.Index.Seal)
	if len(w.Missing) > 0 {
		table := screen.Table{Head: []string{"without evidence", "command", "why"}}
		for _, m := range w.Missing {
			table.Mark(true, m.Key.String(), string(m.Verb), m.Why)
		}
		e.answer.tables = []screen.Table{table}
	}
	return nil
}

func (e *env) verifyCommand() *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "check a report and all evidence in it, without a network", ArgsUsage: "DIR",
		Category: argparse.ChangesNoGoal,
		Flags:    []cli.Flag{&cli.StringFlag{Name: "seal", Usage: "the `SHA256` that report printed: it must be that report"}},
		Action:   e.verify,
	}
}

func (e *env) verify(c *cli.Context) error {
	e.answer.command = "verify"
	checked, altered, err := report.Check(c.Args().First())
	if err != nil {
		return err
	}
	if want := strings.TrimPrefix(c.String("seal"), "sha256:"); want != "" && want != checked.Index.Seal && len(altered) == 0 {
		return failure.Refuse(failure.KindDiffers, "report_other", "this is another report: its checksum is %s", checked.Index.Seal)
	}
	e.answer.addFact("checked", checked)
	if len(altered) > 0 {
		table, names := screen.Table{Head: []string{"altered"}}, []string{}
		for _, a := range altered {
			table.Mark(true, a.Error())
			names = append(names, a.Error())
		}
		e.answer.tables = []screen.Table{table}
		e.answer.addFact("altered", names)
		return failure.Refuse(failure.KindDiffers, "report_altered", "the report is not as it was written: %s", altered[0])
	}
	e.answer.sentence = fmt.Sprintf("The report is as it was written on %s. Files: %d. Moves with evidence: %d. Its checksum is %s",
		checked.Index.MadeAt.Format(human.TimeLayout), len(checked.Index.Parts)-checked.Evidence, checked.Evidence, checked.Index.Seal)
	if len(checked.Unproved) > 0 {
		table := screen.Table{Head: []string{"page not verified"}}
		for _, name := range checked.Unproved {
			table.Mark(true, name)
		}
		e.answer.tables = []screen.Table{table}
		e.answer.sentence += ". Another release made the pages above, or they differ from the evidence beside them: rely on its JSON files."
	}
	return nil
}
