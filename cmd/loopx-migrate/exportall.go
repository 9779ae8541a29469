package main

import (
	"context"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/transfer"
)

// exportAll writes one backup for each Goal into a folder. A Goal that fails does not stop the others.
func (e *env) exportAll(ctx context.Context, c *cli.Context, g globals, rows []*goalRow) (*answer.Answer, error) {
	folder, isBackup := strings.CutPrefix(c.String("to"), backupScheme)
	if !isBackup || c.Bool("hand-over") || c.IsSet("from") || namesStdout(folder) {
		return nil, usage("flags_exclude", "export --all needs --to backup:FOLDER, and takes neither --hand-over nor --from")
	}
	if info, err := os.Stat(pathname.Expand(folder)); err != nil || !info.IsDir() {
		return nil, hold.Refuse(hold.KindRefused, "folder_missing", "export --all writes one file for each Goal, and %s is not an existing folder", folder)
	}
	d, err := e.newDialog(c, g)
	if err != nil {
		return nil, err
	}
	omitted, err := previewBackups(ctx, rows)
	if err != nil {
		return nil, err
	}
	a := &answer.Answer{Status: answer.Preview, Sentence: "This was a preview. Nothing was changed."}
	a.Fact("goals", rows)
	ready := slices.DeleteFunc(slices.Clone(rows), func(row *goalRow) bool { return row.Status != goalReady })
	if len(ready) == 0 || !c.Bool("confirm") && !c.Bool("yes") {
		if a.Show(append([]screen.Table{backupsTable(rows)}, omitted...)...); len(ready) > 0 {
			a.Next = append(slices.Clone(e.words), "--yes")
		}
		return a, firstFailedBackup(a, rows)
	}
	d.show(omitted...)
	if d.prompt != nil {
		d.show(backupsTable(rows))
	}
	if err := d.agree(ctx, "Back up "+screen.Count(len(ready), "Goal")+" now?"); err != nil {
		return nil, err
	}
	written := 0
	for _, row := range ready {
		if row.record(goalFailed, row.command.execute(ctx, row.answer)); row.answer.Refusal == nil {
			row.Status, written = answer.Done, written+1
		} else if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	a.Status, a.Sentence = answer.Done, "Wrote "+screen.Count(written, "backup")+" to "+folder+"; each is durable, and was read back."
	a.Effect = a.Sentence
	a.Show(backupsTable(rows))
	return a, firstFailedBackup(a, rows)
}

// previewBackups previews each Goal, and returns a table of what is left out, if anything is.
func previewBackups(ctx context.Context, rows []*goalRow) ([]screen.Table, error) {
	omitted := screen.Table{Title: "LEFT OUT"}
	for _, row := range rows {
		a := row.command.run(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		switch row.record(goalBlocked, a); {
		case canExecute(a):
			row.Status = goalReady
		case row.Reason == "handed_over":
			row.Status = goalSkipped
		}
		notes, _ := a.Facts["notes"].([]cutover.Note)
		for _, note := range notes {
			if note.Label == transfer.LeftOut {
				omitted.Add(row.Goal, note.Text)
			}
		}
	}
	if len(omitted.Rows) == 0 {
		return nil, nil
	}
	return []screen.Table{omitted}, nil
}

func backupsTable(rows []*goalRow) screen.Table {
	t := screen.Table{Head: []string{"goal", "backup"}}
	for _, row := range rows {
		switch result, _ := row.Facts["result"].(map[string]string); row.Status {
		case answer.Done:
			t.Add(row.Goal, result["file"])
		case goalReady:
			t.Add(row.Goal, "ready")
		default:
			t.Mark(row.Status != goalSkipped, row.Goal, "none: "+row.Sentence)
		}
	}
	return t
}

func firstFailedBackup(a *answer.Answer, rows []*goalRow) error {
	failed := slices.DeleteFunc(slices.Clone(rows), func(row *goalRow) bool { return row.Status != goalBlocked && row.Status != goalFailed })
	if len(failed) == 0 {
		return nil
	}
	first := failed[0]
	a.Next = first.alone(first.command.words...)
	return hold.Refuse(first.answer.Refusal.Kind, first.Reason, "%d of %s cannot be backed up, such as %s", len(failed), screen.Count(len(rows), "Goal"), first.Goal)
}
