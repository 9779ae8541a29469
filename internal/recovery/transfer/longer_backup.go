package transfer

import (
	"context"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/recovery/backup"
)

// A nightly export continues after a store has lost commits, so a folder's newest backup may lack commits that an
// earlier one has.

// findLongerBackup sets x.longerBackup if this host knows of commits that neither its store nor the backup has.
func (x *restore) findLongerBackup(ctx context.Context) {
	end := x.history.End.Cursor
	kept := end
	if live := x.here.liveStore(); live != nil {
		kept = max(kept, live.End())
	}
	if x.here.highestCursor <= kept || x.file.Portable || x.file.HandOver || x.choices.history {
		return
	}
	for _, path := range x.file.ExportsBeside(ctx, x.goal) {
		other, err := backup.Open(ctx, path)
		if err != nil || other.HandOver || other.Check(x.goal.ID) != nil {
			continue
		}
		switch cursor := other.ReadLastCursor(ctx, x.goal.ID); {
		case cursor > kept:
			x.longerBackup = path
			x.warnings = append(x.warnings, path+" has more commits than this backup, through cursor "+cursor.String())
			return
		case cursor < end && other.Created < x.file.Created: // the remaining files are from before the loss
			return
		}
	}
}

func (x *restore) adviseLongerBackup() []cutover.NextStep {
	if x.longerBackup == "" {
		return nil
	}
	r := cutover.Request{Command: CommandRestore, Backup: x.longerBackup}
	step := x.here.status.Position.Remedy("use the backup beside this one that has more commits", r)
	step.Ends = ""
	return []cutover.NextStep{step}
}
