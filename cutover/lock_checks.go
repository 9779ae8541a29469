package cutover

import (
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// checkNoOtherWriter is the last check before the new store is published: this run still holds
// LoopX's locks, and no writer has bypassed them.
func (d direction) checkNoOtherWriter(ctx context.Context) error {
	if err := d.run.locks.Check(); err != nil {
		// Another process has taken one of the locks and may be writing. Take the locks again, even beyond
		// the stall limit, so that the undo begins only after that process has finished.
		return errors.Join(err, d.run.releaseLoopXLocks(), d.run.takeLoopXLocks(context.WithoutCancel(ctx)))
	}
	switch traits := d.from.Traits(); {
	case d.rollback:
	case traits.Bare:
		return d.from.Leave(ctx, d.retireTo) // fails if a writer has created the retired journal's file again
	case traits.Files && d.run.request.Command == CommandCutover && d.run.resumedAt.IsZero():
		live, err := d.run.g.LoadFiles()
		if err != nil || live.Digest() == d.run.m.Kept.Files {
			return err
		}
		return hold.Refuse(hold.KindUnproved, "source_moved_while_frozen",
			"the Markdown or lease files changed while the Goal was frozen")
	}
	return nil
}

// StuckLocks lists the Goal's locks that waiting will probably not free. It changes nothing.
func (f *Flow) StuckLocks() []lockfile.Stuck {
	stuck := lockfile.FindStuck(f.Folder.OperatorLock())
	for i := range stuck {
		stuck[i].Cause = lockfile.SuspendedCommand
	}
	for _, target := range fence.LockTargets(f.Place, f.Registration.StateFile) {
		stuck = append(stuck, lockfile.FindStuck(target)...)
	}
	for i := range stuck {
		stuck[i].Name = f.Place.Rel(stuck[i].File)
	}
	return stuck
}

// describeStuckLock describes a stuck lock and how to release it.
func describeStuckLock(lock lockfile.Stuck) Warning {
	w := Warning{Reason: "lock_stuck", Path: lock.File}
	switch {
	case lock.Cause == lockfile.SuspendedCommand:
		w.Summary = fmt.Sprintf("a loopx-migrate command is stopped (process %d). "+
			"Continue it with: kill -CONT %[1]d", lock.PID)
		w.Path = ""
	case lock.Cause == lockfile.Suspended:
		w.Summary = fmt.Sprintf("process %d is stopped and holds a lock. "+
			"Continue it with: kill -CONT %[1]d", lock.PID)
		w.Path = ""
	case lock.Cause == lockfile.Abandoned:
		w.Summary = "a killed command left a lock that LoopX treats as still held. It is safe to delete its file"
	case lock.Cause == lockfile.Invisible:
		w.Summary = fmt.Sprintf("process %d holds a lock and is not visible from here. "+
			"If it has ended, LoopX's next write removes the lock's file", lock.PID)
	case lock.Family == lockfile.Kernel:
		w.Summary = fmt.Sprintf("process %d has held a lock for over 30 s. "+
			"End that process if it hangs; do not delete the lock's file", lock.PID)
	default:
		w.Summary = fmt.Sprintf("process %d has held a lock for over 30 s. "+
			"If no LoopX or loopx-migrate process has that id, here or in a container, delete the lock's file", lock.PID)
	}
	return w
}
