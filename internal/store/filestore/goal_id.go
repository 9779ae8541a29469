package filestore

import (
	"cmp"
	"context"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// ReadGoalID returns the id of the Goal whose journal is at path. It needs no identity file, and does not verify the
// history. The error is an *authority.Error.
func ReadGoalID(ctx context.Context, path string) (string, error) {
	id, err := readGoalID(ctx, path)
	return id, new(Store).wrapError("open", err)
}

func readGoalID(ctx context.Context, path string) (string, error) {
	file, err := system.Open(path)
	if err != nil {
		return "", unreadableError(err)
	}
	d := &document{file: file}
	defer d.close()
	info, err := file.Stat()
	if err != nil {
		return "", unreadableError(err)
	}
	d.size = info.Size()
	top, err := d.scanTopLevel(ctx)
	if err != nil {
		return "", classifyReadError(err)
	}
	if len(top.members) != len(documentKeys) {
		return "", violation("file authority store schema mismatch")
	}
	id, err := d.readString(top.members["goal_id"])
	if err != nil || !canonical.ValidID(id) {
		return "", cmp.Or[error](err, violation("goal id must be a non-empty trimmed string").Field("goal_id"))
	}
	return id, nil
}
