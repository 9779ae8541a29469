package sqlitestore

import (
	"context"
	"errors"
	"path/filepath"
)

// ReadGoalID returns the id of the Goal whose database is at path, in either schema version. It reads as mode
// Untouched does, and does not verify the history.
func ReadGoalID(ctx context.Context, path string) (id string, err error) {
	if path, err = filepath.Abs(path); err != nil {
		return "", err
	}
	s := &Store{options: Options{Path: path, Mode: Untouched, BusyWait: DefaultBusyWait}}
	defer func() { err = errors.Join(err, s.Close()) }()
	err = s.withReadTransaction(ctx, func(in *session) (err error) {
		if in == nil {
			return missingStoreError()
		}
		id, _, err = in.readGoalAndIdentity()
		if err == nil && id == "" {
			return violation(metadataInvalid).Field("metadata.goal_id")
		}
		return err
	})
	if err != nil {
		return "", s.wrapError("open", err, readFailure)
	}
	return id, nil
}
