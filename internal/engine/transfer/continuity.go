package transfer

import (
	"context"
	"iter"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// CheckContinuity refuses a Goal's newest backup in a folder if it lacks commits of the oldest one that has any. A
// comparison with the previous backup would report a loss on one night only, and a clean-up could then remove the
// last file that has the work.
func CheckContinuity(ctx context.Context, stores driver.Drivers, choice backup.Choice, newest VerifiedGoal) error {
	earlier := choice.Earlier
	series := backupSeries{stores: stores, id: choice.GoalID}
	if i := slices.Index(earlier, choice.Hidden); i >= 0 { // a file with a future date may be the older one
		path, hidden, err := series.findFirst(ctx, slices.All(earlier[i:i+1]), hasCommits)
		if err != nil {
			return err
		}
		if path != "" && hidden.continues(newest) {
			newest = hidden
		}
	}
	path, oldest, err := series.findFirst(ctx, slices.Backward(earlier), hasCommits)
	if err != nil || path == "" || newest.continues(oldest) {
		return err
	}
	last, _, err := series.findFirst(ctx, slices.All(earlier), func(v VerifiedGoal) bool { return !newest.continues(v) })
	if err != nil {
		return err
	}
	file := cmdline.Shell([]string{last})
	return failure.Refuse(failure.KindRefused, reason.BackupHistoryLost,
		"it lacks commits that earlier backups have, of which the latest is %s", file).
		WithRemedy("if the Goal has lost its work, restore " + file +
			"; if you gave that work up, move that file and the earlier backups of " + choice.GoalID + " to a subfolder")
}

func hasCommits(v VerifiedGoal) bool { return v.Cursor > 0 }

// continues reports whether a history begins with all commits of another.
func (v *VerifiedGoal) continues(earlier VerifiedGoal) bool {
	n := len(earlier.operations)
	return n <= len(v.operations) && slices.Equal(v.operations[:n], earlier.operations)
}

// backupSeries reads the backups of one Goal.
type backupSeries struct {
	stores driver.Drivers
	id     string
}

// findFirst returns the first file that matches, or "". It passes over damaged ones, which could restore nothing.
func (s backupSeries) findFirst(
	ctx context.Context, paths iter.Seq2[int, string], matches func(VerifiedGoal) bool,
) (string, VerifiedGoal, error) {
	for _, path := range paths {
		var found VerifiedGoal
		file, err := backup.Open(ctx, path)
		if err == nil {
			found, err = Verify(ctx, s.stores, file, s.id)
		}
		switch {
		case err == nil && matches(found):
			return path, found, nil
		case err != nil && !IsBadBackup(err):
			return "", found, err
		}
	}
	return "", VerifiedGoal{}, nil
}

// IsBadBackup reports whether an error of Verify is a verdict on the backup, rather than a failure to read it.
func IsBadBackup(err error) bool {
	refusal := failure.AsRefusal(err)
	return refusal.Kind == failure.KindRefused && refusal.Reason != "no_space"
}
