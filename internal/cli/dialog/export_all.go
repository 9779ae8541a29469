package dialog

import (
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// ExportAll writes one backup for each Goal into a folder. A Goal that fails does not stop the others.
func (d *Dialog) ExportAll(ctx context.Context, folder string, found []discovery.Found) (*output.Answer, error) {
	rows := d.newGoalRows(found)
	omitted, err := d.previewBackups(ctx, rows)
	if err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Preview, Sentence: "This was a preview. Nothing was changed.", Warnings: d.warnings}
	a.Fact("goals", rows)
	ready := slices.DeleteFunc(slices.Clone(rows), func(row *goalRow) bool { return row.Status != goalReady })
	if len(ready) == 0 || !d.Executes {
		if d.Executes {
			a.Status, a.Sentence = output.Done, "Wrote no backup, since every Goal was handed over or is served by another host."
		}
		a.Show(append([]screen.Table{backupsTable(rows)}, omitted...)...)
		if len(ready) > 0 {
			a.Next = d.Typed.WithoutGlobals().With(cmdline.On("yes")).Argv()
		}
		return a, firstBackupError(a, rows)
	}
	d.printNewRows(omitted...)
	if d.prompt != nil {
		d.printNewRows(backupsTable(rows))
	}
	if err := d.askForConfirmation(ctx, "Back up "+human.Count(len(ready), "Goal")+" now?"); err != nil {
		return nil, err
	}
	written := 0
	for _, row := range ready {
		row.recordResult(goalFailed, row.command.ExecutePreview(ctx, row.outcome))
		if row.outcome.Refusal == nil {
			row.Status, written = output.Done, written+1
		} else if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	a.Status, a.Sentence = output.Done, "Wrote "+human.Count(written, "backup")+" to "+folder+"; each is durable, and was read back."
	a.Effect = a.Sentence
	a.Show(backupsTable(rows))
	return a, firstBackupError(a, rows)
}

// previewBackups previews the backup of each Goal. If the backups omit anything, it returns a table of the
// omissions.
func (d *Dialog) previewBackups(ctx context.Context, rows []*goalRow) ([]screen.Table, error) {
	omitted := screen.Table{Title: human.LeftOutLabel}
	for _, row := range rows {
		if row.command == nil {
			continue
		}
		if home, err := row.command.Set.Home(row.Goal); err == nil && gateway.Joined(home.Place) {
			row.Status, row.Reason, row.Sentence = goalSkipped, hold.LedElsewhere, "another host serves it; back it up there"
			continue
		}
		a := row.command.Run(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		switch row.recordResult(goalBlocked, a); {
		case a.CanExecute():
			row.Status = goalReady
		case row.Reason == "handed_over":
			row.Status = goalSkipped
		}
		for _, note := range a.Notes {
			if note.Label == transfer.LeftOut {
				omitted.Add(row.Goal, note.Text)
				d.warnings = append(d.warnings, note.Label+": "+note.Text+" ("+row.Goal+")")
			}
		}
	}
	if len(omitted.Rows) == 0 {
		return nil, nil
	}
	return []screen.Table{omitted}, nil
}

func backupsTable(rows []*goalRow) screen.Table {
	t := screen.Table{Title: "Backups of " + human.Count(len(rows), "Goal"), Head: []string{"goal", "backup"}}
	for _, row := range rows {
		switch row.Status {
		case output.Done:
			t.Add(row.Goal, row.outcome.Result.Facts["file"])
		case goalReady:
			t.Add(row.Goal, "ready")
		case goalFailed: // the effect says whether a file was written
			t.Mark(true, row.Goal, strings.TrimSpace(render.Sentence(row.Sentence)+" "+row.outcome.Effect))
		default:
			t.Mark(row.Status != goalSkipped, row.Goal, "none: "+row.Sentence)
		}
	}
	return t
}

func firstBackupError(a *output.Answer, rows []*goalRow) error {
	failed := slices.DeleteFunc(slices.Clone(rows), func(row *goalRow) bool { return row.Status != goalBlocked && row.Status != goalFailed })
	if len(failed) == 0 {
		return nil
	}
	first := failed[0]
	if first.command != nil {
		a.SetNext(first.adviseRetry(first.command.step()))
	}
	return failure.Refuse(first.outcome.Refusal.Kind, first.Reason, "%d of %s cannot be backed up in full, such as %s", len(failed), human.Count(len(rows), "Goal"), first.Goal).
		WithRemedy(first.Remedy)
}
