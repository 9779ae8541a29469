package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// StuckLocks lists the Goal's locks that waiting will probably not free. It changes nothing.
func (f *Flow) StuckLocks() []lockfile.Stuck { return f.env().StuckLocks() }

// Display compares the state file with the newest commit. Committed is 0 if the file shows no
// commit. The result is nil if there is no authority, or if the file is the authority and nothing
// is wrong with it.
func (f *Flow) Display(ctx context.Context) (*statefile.Displayed, error) {
	return statefile.Compare(ctx, f.env())
}

// HealthOf derives a Goal's health from its state p alone, without testing a write or running LoopX.
// [Flow.Status] starts from this answer.
func HealthOf(goal string, p states.Position) health.Health { return health.FromState(goal, p) }

// Unexamined returns the health of a Goal that could not be examined because of err.
func Unexamined(goal string, err error) health.Health { return health.Unexamined(goal, err) }

// Status examines the Goal at one moment, and changes nothing. If it returns an error, Health.Answer is "unknown".
func (f *Flow) Status(ctx context.Context) (health.Status, error) {
	return health.Examine(ctx, f.env())
}

// Check runs [Flow.CheckLoopX], including LoopX's dry run of a write, and then returns the status.
// A failed check is reported in Health, not as an error.
func (f *Flow) Check(ctx context.Context) (health.Status, error) {
	return health.ExamineWithLoopX(ctx, f.env())
}

// CheckHasAllWork returns commits_missing or record_outdated if the Goal's store may lack work, by the signs that
// [Flow.Status] uses. Any other error means that this could not be found out.
//
// store is the store that the caller has read, and its Cursor the last commit read, or zero for all. lastSeen is what
// Folder.Seen returned before that, since agents may have committed meanwhile.
func (f *Flow) CheckHasAllWork(ctx context.Context, store manifest.Binding, lastSeen manifest.Seen) error {
	return preflight.CheckWhatWasRead(ctx, f.env(), store, lastSeen)
}

// CheckLoopX has the installed LoopX read the Goal, compares its answer with the head, and records the result
// for this host. A failed check returns its report and the refusal loopx_check_failed.
func (f *Flow) CheckLoopX(ctx context.Context) (*loopx.Report, error) {
	return health.CheckLoopX(ctx, f.env())
}
