package storeops

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// addEditToError adds the edited receipts or events to the error with which a damaged arm failed to open. The
// store itself knows only that a digest is wrong; an intact arm with the same commit shows why. In every other case
// err is returned as it is.
func addEditToError(ctx context.Context, err error, damaged, intact *Arm) error {
	defect, _ := errors.AsType[*authority.Error](err)
	reader, canRead := damaged.store.(driver.UnverifiedReader)
	if !diagnosis.IsDamaged(err) || defect.Cursor == 0 || !canRead {
		return err
	}
	edited, unread := reader.ReadUnverified(ctx, defect.Cursor)
	original, found := commitdiff.Read(ctx, intact.Proved, defect.Cursor)
	if unread != nil || !found || edited.OperationID != original.OperationID {
		return err
	}
	changes := slices.DeleteFunc([]commitdiff.Change{
		{Path: "receipts", Left: bytes.Clone(original.Receipts), Right: edited.Receipts},
		{Path: "events", Left: bytes.Clone(original.Events), Right: edited.Events},
	}, func(c commitdiff.Change) bool { return bytes.Equal(c.Left, c.Right) })
	if len(changes) == 0 {
		return err
	}
	first := changes[0]
	return &commitdiff.EditedError{Err: err, Field: first.Path + jsondiff.First(first.Left, first.Right).Path,
		Diff: commitdiff.Diff{Left: intact.Name, Right: damaged.Name + " (damaged)", Cursor: defect.Cursor,
			OperationID: original.OperationID, ChangedTodo: original.TodoID(), Changes: changes}}
}
