package migrate

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
)

// openBackupFile opens anything that a restore takes: a backup, an archive or a SQLite store.
func openBackupFile(ctx context.Context, path string) (*backup.File, error) {
	if !backup.IsDatabase(path) {
		return backup.Open(ctx, path)
	}
	file, err := backup.OpenDatabase(ctx, path, func(archive string) error { return archiveDatabase(ctx, path, archive) })
	_, ofStore := errors.AsType[*authority.Error](err)
	switch {
	case errors.Is(err, authority.ErrMissing):
		return nil, failure.Refuse(failure.KindRefused, "backup_lacks_history", "the database has no commit").
			WithRemedy("use another backup")
	case ofStore && !diagnosis.IsUnread(err): // the store's own error would be taken for damage to the Goal
		return nil, failure.Refuse(failure.KindRefused, "backup_invalid", "the file is no intact store of LoopX: %s",
			diagnosis.Describe(err)).WithRemedy("use another backup")
	}
	return file, err
}

// archiveDatabase writes a store's history up to its present head, while other processes may append to it.
func archiveDatabase(ctx context.Context, path, archive string) (err error) {
	id, err := sqlitestore.ReadGoalID(ctx, path)
	if err != nil {
		return err
	}
	database, err := sqlitestore.Open(sqlitestore.Options{Path: path, GoalID: id})
	if err != nil {
		return err
	}
	defer storeops.Closing(database, &err)
	_, err = export.WriteArchive(ctx, archive, database)
	return err
}
