package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
)

// exclusive is the last check before publication: the locks are still held, and no writer has
// got past them.
func (l leg) exclusive(ctx context.Context) error {
	if err := l.w.held.Check(); err != nil {
		// Whoever took the lock may be writing, so the undo waits for it, even beyond the stall limit.
		return errors.Join(err, l.w.unlock(), l.w.lock(context.WithoutCancel(ctx)))
	}
	switch traits := l.from.Traits(); {
	case l.back:
	case traits.Bare:
		return l.from.Leave(ctx, l.rest) // refuses a journal that has reappeared
	case traits.Files && l.w.request.Command == CommandCutover && l.w.resumed.IsZero():
		live, err := l.w.g.LoadFiles()
		if err != nil || live.Digest() == l.w.m.Kept.Files {
			return err
		}
		return hold.Refuse(hold.KindUnproved, "source_moved_while_frozen", "the Markdown or lease files changed while the Goal was frozen")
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
