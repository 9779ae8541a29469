package check

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// readBackCopy reads the store and the state file that LoopX has left in the copy in dir, as status and a rollback will
// have to. It returns a *loopx.RunError if they are in a form that this program does not know.
func (c Checker) readBackCopy(ctx context.Context, dir string, kind authority.Kind) error {
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), c.Goal.Place.GoalID())
	if err != nil {
		return err
	}
	store := (&side.Goal{Place: place}).Ref(kind, side.AccessLive)
	if _, err := side.Query(ctx, c.Goal.Stores, store, side.History.Load); err != nil {
		return &loopx.RunError{Why: "it left a store that loopx-migrate cannot read (" + hold.AsRefusal(err).Reason + ")"}
	}
	left, err := legacy.ReadState(loopx.Copy{Project: filepath.Join(dir, "project")}.StateFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the Goal has none, and its rules allowed no write
	}
	if err != nil {
		return err
	}
	original, _ := legacy.ReadState(c.Goal.Registration.StateFile) // LoopX creates a missing one
	if _, err := legacy.Watermarks(original); err != nil || string(left) == string(original) {
		return nil // this release has not caused that error, and status reports it
	}
	marks, err := legacy.Watermarks(left)
	if err != nil {
		return &loopx.RunError{Why: "it left a state file that loopx-migrate cannot parse: " + err.Error()}
	}
	if len(marks) == 0 {
		return &loopx.RunError{Why: "it left a state file in which loopx-migrate finds no watermark"}
	}
	return nil
}
