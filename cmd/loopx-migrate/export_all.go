package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/discovery"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/recovery/backup"
	"github.com/loopx-project/loopx-migrate/internal/recovery/transfer"
	"github.com/loopx-project/loopx-migrate/internal/sharing/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/view"
)

// exportAll writes one backup for each Goal into a folder. A Goal that fails does not stop the others.
func (e *env) exportAll(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	folder, isBackup := strings.CutPrefix(c.String("to"), backupScheme)
	if !isBackup || c.Bool("hand-over") || c.IsSet("from") || isStdoutPath(folder) {
		return nil, usageError("flags_exclude", "export --all needs --to backup:FOLDER, and takes neither --hand-over nor --from")
	}
	if info, err := os.Stat(pathname.Expand(folder)); err != nil || !info.IsDir() {
		return e.refuseMissingBackupFolder(folder)
	}
	d, err := e.newDialog(c, g)
	if err != nil {
		return nil, err
	}
	rows, err := e.findGoalsToBackUp(g)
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
	if execute := c.Bool("confirm") || c.Bool("yes"); len(ready) == 0 || !execute {
		if execute {
			a.Status, a.Sentence = answer.Done, "Wrote no backup, since every Goal was handed over or is served by another host."
		}
		a.Show(append([]screen.Table{backupsTable(rows)}, omitted...)...)
		if len(ready) > 0 {
			a.Next = append(slices.Clone(e.words), "--yes")
		}
		return a, firstBackupError(a, rows)
	}
	d.printNewRows(omitted...)
	if d.prompt != nil {
		d.printNewRows(backupsTable(rows))
	}
	if err := d.askForConfirmation(ctx, "Back up "+screen.Count(len(ready), "Goal")+" now?"); err != nil {
		return nil, err
	}
	written := 0
	for _, row := range ready {
		row.recordResult(goalFailed, row.command.executePreview(ctx, row.answer))
		if row.answer.Refusal == nil {
			row.Status, written = answer.Done, written+1
		} else if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	a.Status, a.Sentence = answer.Done, "Wrote "+screen.Count(written, "backup")+" to "+folder+"; each is durable, and was read back."
	a.Effect = a.Sentence
	a.Show(backupsTable(rows))
	return a, firstBackupError(a, rows)
}

// refuseMissingBackupFolder refuses a destination that is no folder. For the name of a backup's file, it advises the
// folder of that file.
func (e *env) refuseMissingBackupFolder(folder string) (*answer.Answer, error) {
	refusal := hold.Refuse(hold.KindRefused, "folder_missing",
		"export --all writes one file for each Goal, and %s is not an existing folder", folder).
		WithRemedy(backup.MissingFolderRemedy)
	if !hasBackupExtension(folder) {
		return nil, refusal
	}
	toParent := append(withoutFlags(e.words, "to", "yes"), "--to="+backupScheme+filepath.Dir(folder))
	return &answer.Answer{Next: toParent}, refusal.WithRemedy("name a folder in place of the file")
}

// findGoalsToBackUp returns a row for each Goal, and a blocked row for each registry or store whose Goals
// cannot be listed.
func (e *env) findGoalsToBackUp(g globals) ([]*goalRow, error) {
	around, err := e.readSurroundings()
	if err != nil {
		return nil, err
	}
	all, err := discovery.FindGoals(g.Choice, around)
	if err == nil && len(all) == 0 {
		err = noGoalFoundError("no backup was written")
	}
	return e.newRowsWithFailures(all), err
}

func noGoalFoundError(consequence string) error {
	return hold.Refuse(hold.KindRefused, "goal_not_registered",
		"no Goal was found, so %s", consequence).
		WithRemedy("if this user's home folder is not the agents', give --runtime-root")
}

// newRowsWithFailures is newGoalRows for a search that may have failures. Each gets a blocked row without a command.
func (e *env) newRowsWithFailures(all []discovery.Found) (rows []*goalRow) {
	for _, found := range all {
		row := &goalRow{Goal: found.ID}
		rows = append(rows, row)
		if found.Set != nil {
			row.command = e.newGoalRows([]discovery.Found{found})[0].command
			continue
		}
		failed := &answer.Answer{}
		failed.Refuse(found.Err)
		row.recordResult(goalBlocked, failed)
	}
	return rows
}

// previewBackups previews the backup of each Goal. If the backups omit anything, it returns a table of the
// omissions.
func previewBackups(ctx context.Context, rows []*goalRow) ([]screen.Table, error) {
	omitted := screen.Table{Title: "LEFT OUT"}
	for _, row := range rows {
		if row.command == nil {
			continue
		}
		if home, err := row.command.set.Home(row.Goal); err == nil && gateway.Joined(home.Place) {
			row.Status, row.Reason, row.Sentence = goalSkipped, hold.LedElsewhere, "another host serves it; back it up there"
			continue
		}
		a := row.command.run(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		switch row.recordResult(goalBlocked, a); {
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
		case goalFailed: // the effect says whether a file was written
			t.Mark(true, row.Goal, strings.TrimSpace(view.Sentence(row.Sentence)+" "+row.answer.Effect))
		default:
			t.Mark(row.Status != goalSkipped, row.Goal, "none: "+row.Sentence)
		}
	}
	return t
}

func firstBackupError(a *answer.Answer, rows []*goalRow) error {
	failed := slices.DeleteFunc(slices.Clone(rows), func(row *goalRow) bool { return row.Status != goalBlocked && row.Status != goalFailed })
	if len(failed) == 0 {
		return nil
	}
	first := failed[0]
	if first.command != nil {
		a.Follow(first.adviseRetry(first.command.words))
	}
	return hold.Refuse(first.answer.Refusal.Kind, first.Reason, "%d of %s cannot be backed up in full, such as %s", len(failed), screen.Count(len(rows), "Goal"), first.Goal).
		WithRemedy(first.Remedy)
}
