package transfer

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// ErrLacksNothing is the cause of the refusal of a Goal that needs no restore.
var ErrLacksNothing = errors.New("lacks nothing that the backup has")

// checkSomethingIsLacking refuses a Goal that keeps its store and needs nothing else from the backup.
func (x *restore) checkSomethingIsLacking() error {
	conflicts := x.partsWith(conflict)
	if len(x.restoredParts()) > 0 || len(conflicts) > 0 && !x.hostIsLater() {
		return nil
	}
	state, rest := "here and healthy", ""
	if x.head == nil {
		state = "here, in Markdown files"
	}
	if later := x.partsWith(ahead, conflict); len(later) > 0 {
		rest = "; it keeps its own later " + strings.Join(later, ", ")
	}
	if x.here.diverged {
		return hold.Refuse(hold.KindRefused, "goal_exists", "Goal %s is %s, with other commits than the backup has; the two cannot be merged", x.goal.ID, state)
	}
	refusal := hold.Refuse(hold.KindRefused, "goal_exists", "Goal %s is %s, and %s%s", x.goal.ID, state, ErrLacksNothing, rest)
	refusal.Err = ErrLacksNothing
	return refusal
}

// installParts restores the parts beside a store that stays. It freezes nothing and records no
// intent: each part is complete once it is written, and a new restore finds those that are still lacking.
func (x *restore) installParts(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
	if err := x.finishStage(); err != nil {
		return cutover.Result{}, err
	}
	done := x.intent(op, x.here.authority())
	in := installation{x.f, &done, x.stage}
	steps := []func(context.Context) error{in.keepDeclined, in.files, in.instructions}
	if x.state != nil {
		steps = append(steps, x.stageStateFile, in.stateFile)
	}
	if x.entry != nil { // last, so that LoopX finds the Goal whole
		steps = append(steps, in.register)
	}
	err := locked(ctx, x.f, x.stateFile, CommandRestore, func() error {
		if now, err := legacy.ReadState(x.stateFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		} else if x.state != nil && !bytes.Equal(now, x.here.state) {
			return hold.Refuse(hold.KindConflict, "plan_changed", "the Goal's state file changed while the backup was read")
		}
		return inOrder(ctx, steps...)
	})
	if err != nil {
		return cutover.Result{Effect: "some parts may have been restored; run restore again for the rest"}, err
	}
	result, err := in.conclude(ctx)
	if err == nil {
		err = done.Keep(x.f.Folder, record.Restored)
	}
	return result, err
}

// stageStateFile renders the Todos of the live store into the chosen state file. The caller holds LoopX's locks.
func (x *restore) stageStateFile(ctx context.Context) error {
	now, err := side.Ask(ctx, x.f.Stores, side.Beside(x.f.Goal(), x.here.authority()), side.History.Load)
	if err != nil {
		return err
	}
	return x.stageDisplayed(now)
}
