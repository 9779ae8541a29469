package transfer

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// VerifiedGoal is what a backup has of one Goal.
type VerifiedGoal struct {
	GoalID  string `json:"goal_id"`
	Project string `json:"project,omitempty"`
	// Tenant is set if the Goal was in PostgreSQL.
	Tenant string `json:"tenant_id,omitempty"`
	// Markdown marks a Goal in Markdown files. Its commits are those from before a rollback, if any.
	Markdown bool `json:"markdown"`
	// Cursor and OperationID are those of the newest commit.
	Cursor      authority.Cursor `json:"cursor"`
	OperationID string           `json:"operation_id,omitempty"`
	Todos       int              `json:"todos"`
	Omitted     []string         `json:"omitted,omitempty"`

	operations []string // of all commits, in order
}

// Verify unpacks one Goal of a backup in the temporary folder, and verifies every commit. It reads no runtime
// root, so it cannot tell which holds a restore would raise.
func Verify(ctx context.Context, stores driver.Drivers, file *backup.File, id string) (found VerifiedGoal, err error) {
	goal, err := file.Goal(id)
	found = (VerifiedGoal{GoalID: id, Project: goal.Project, Tenant: file.Tenant})
	if err != nil {
		return found, err
	}
	stage, err := temporaryStage("loopx-migrate-verify-", id)
	if err == nil {
		err = faultio.Mkdir(stage.Dir, 0o700)
	}
	if err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, faultio.RemoveAll(stage.Dir)) }()
	contents, err := file.Extract(ctx, goal, stage)
	if err != nil {
		return found, err
	}
	found.Omitted = contents.Omitted
	state, _ := markdown.ReadState(stage.StateFile()) // the backup may have none
	for _, other := range findBackupsWithParts(ctx, file, goal, lackingParts(goal, state)) {
		found.Omitted = append(found.Omitted, other.describe())
	}
	switch {
	case contents.Archive != "":
		err = found.auditArchive(ctx, contents.Archive)
	case contents.Kind == authority.KindLegacy:
		err = found.readMarkdown(ctx, stage, contents)
	default:
		g := &storeops.Goal{Place: stage.Place, Stores: stores}
		err = g.With(ctx, g.Ref(contents.Kind, driver.AccessReadOnly),
			func(store authority.History) error { return found.audit(ctx, store) })
	}
	if _, ofStore := errors.AsType[*authority.Error](err); ofStore && ctx.Err() == nil {
		err = failure.Refuse(failure.KindRefused, "backup_invalid", "the Goal's history in the backup is damaged: %s", failure.AsRefusal(err).Sentence)
	}
	return found, err
}

func (v *VerifiedGoal) auditArchive(ctx context.Context, path string) (err error) {
	archive, err := export.OpenArchive(path)
	if err != nil {
		return err
	}
	defer storeops.Closing(archive, &err)
	return v.audit(ctx, archive)
}

func (v *VerifiedGoal) audit(ctx context.Context, history authority.Auditor) error {
	var newest authority.Canonical
	_, err := history.Audit(ctx, nil, func(row authority.Row) error {
		v.Cursor, v.OperationID, newest = row.Cursor, row.OperationID, append(newest[:0], row.Projection...)
		v.operations = append(v.operations, row.OperationID)
		return nil
	})
	switch {
	case err != nil:
		return err
	case v.Cursor == 0:
		return failure.Refuse(failure.KindRefused, "backup_lacks_history", "the store in the backup has no commit").
			WithRemedy("use another backup")
	case canonical.Text(canonical.Member(newest, "goal_id")) != v.GoalID:
		return failure.Refuse(failure.KindRefused, "backup_invalid", "the history in the backup is that of another Goal")
	}
	v.Todos = len(head.Of(newest).Todos)
	return nil
}

func (v *VerifiedGoal) readMarkdown(ctx context.Context, stage backup.Stage, contents backup.Contents) error {
	v.Markdown = true
	if contents.Retained != nil {
		if err := v.auditArchive(ctx, filepath.Join(stage.Place.Root(), filepath.FromSlash(contents.Retained.Where))); err != nil {
			return err
		}
	}
	files, err := markdown.Load(stage.Place, stage.StateFile(), nil)
	if err != nil {
		return err
	}
	listing, err := markdown.Parse(files.State).Read(markdown.Later)
	if err != nil {
		return failure.Refuse(failure.KindRefused, "backup_invalid", "the Goal's state file in the backup cannot be read: %s", failure.FirstLine(err))
	}
	v.Todos = len(listing.Rows)
	return nil
}
