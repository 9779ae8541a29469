package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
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
	case traits.HasNoFence:
		return d.from.Retire(ctx, d.retireTo) // fails if a writer has created the retired journal's file again
	case traits.IsMarkdown && d.run.request.Command == request.CommandCutover && d.run.resumedAt.IsZero():
		live, err := d.run.g.LoadFiles()
		if err != nil || live.Digest() == d.run.m.Kept.Files {
			return err
		}
		return failure.Refuse(failure.KindUnproved, "source_moved_while_frozen",
			"the Markdown or lease files changed while the Goal was frozen")
	}
	return nil
}
