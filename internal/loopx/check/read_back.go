package check

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// readBackCopy reads the store and the state file that LoopX has left in the copy in dir, as status and a rollback will
// have to. It returns a *loopx.RunError if they are in a form that this program does not know.
func (c Checker) readBackCopy(ctx context.Context, dir string, kind authority.Kind) error {
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), c.Goal.Place.GoalID())
	if err != nil {
		return err
	}
	store := (&storeops.Goal{Place: place}).Ref(kind, driver.AccessLive)
	if _, err := storeops.Query(ctx, c.Goal.Stores, store, authority.History.Load); err != nil {
		return &loopx.RunError{Why: "it left a store that loopx-migrate cannot read (" + failure.AsRefusal(err).Reason + ")"}
	}
	left, err := markdown.ReadState(loopx.Copy{Project: filepath.Join(dir, "project")}.StateFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the Goal has none, and its rules allowed no write
	}
	if err != nil {
		return err
	}
	original, _ := markdown.ReadState(c.Goal.Registration.StateFile) // LoopX creates a missing one
	if _, err := markdown.Watermarks(original); err != nil || string(left) == string(original) {
		return nil // this release has not caused that error, and status reports it
	}
	marks, err := markdown.Watermarks(left)
	if err != nil {
		return &loopx.RunError{Why: "it left a state file that loopx-migrate cannot parse: " + err.Error()}
	}
	if len(marks) == 0 {
		return &loopx.RunError{Why: "it left a state file in which loopx-migrate finds no watermark"}
	}
	return nil
}
