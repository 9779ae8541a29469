package render

import (
	"errors"
	"io/fs"
	"maps"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Refusal classifies any error of a command by exit status and reason code. It handles the errors
// of package evidence itself, and passes all others to [failure.AsRefusal].
func Refusal(err error) *failure.Refusal {
	if refusal := classifyEvidenceError(err); refusal != nil {
		return refusal
	}
	return failure.AsRefusal(err)
}

// Where extracts the location of a failure from an error: the store, cursor, field or lock. The
// result contains no absolute path and no text of a Todo, so it may appear in JSON output.
func Where(err error) map[string]any {
	where := map[string]any{}
	var store *authority.Error
	if errors.As(err, &store) {
		where["store"], where["class"], where["verb"] = store.Kind, store.Class, store.Verb
		where["detail"], where["field"], where["operation_id"] = store.Detail, store.Field, store.OperationID
		if store.Cursor != 0 {
			where["cursor"] = store.Cursor.String()
		}
		if len(store.Findings) > 0 {
			where["findings"] = store.Findings
		}
	}
	if arm, is := errors.AsType[*commitdiff.ArmError](err); is {
		where["arm"] = arm.Arm
	}
	if edited, is := errors.AsType[*commitdiff.EditedError](err); is {
		where["field"] = edited.Field
	}
	if diverged, is := errors.AsType[*bootstrap.DivergedError](err); is {
		where["store"], where["cursor"], where["detail"] = "candidate", diverged.Cursor.String(), diverged.Detail
	}
	if tampered, is := errors.AsType[*versioned.TamperedError](err); is {
		where["file"], where["detail"] = tampered.File, tampered.Detail
	}
	if busy, is := errors.AsType[*lockfile.BusyError](err); is {
		where["lock_family"], where["holder_pid"], where["waited"] = busy.Family, busy.PID, busy.Waited.String()
	}
	maps.DeleteFunc(where, func(_ string, value any) bool { return value == "" })
	return where
}

// classifyEvidenceError classifies an error of package evidence. It returns nil for any other
// error.
func classifyEvidenceError(err error) *failure.Refusal {
	var bundle *evidence.BundleError
	var private *evidence.PrivateError
	var full *evidence.NotEmptyError
	var reason string
	switch {
	case errors.As(err, &bundle) && errors.Is(err, fs.ErrNotExist):
		return failure.Refuse(failure.KindRefused, "evidence_unreadable", "the path is not the folder of an evidence bundle").
			WithRemedy("name the folder that `report --to` has written")
	case errors.As(err, &bundle):
		reason = "evidence_altered"
	case errors.As(err, &private):
		reason = "evidence_private"
	case errors.As(err, &full):
		reason = "folder_not_empty"
	default:
		return nil
	}
	return failure.Refuse(failure.KindRefused, reason, "%s", err.Error())
}

// CheckWritable returns the error with which status and inspect fail if no store accepts writes or the
// authority is unreachable. It returns nil if a write that follows LoopX's rules would succeed now.
func CheckWritable(p states.Position) error { return cutover.HealthOf("", p).Err() }

// CheckMigratable returns the error that prevents any migration step from being planned, or nil if there is
// none. A lost manifest, a blocked authority or a lost fence takes precedence over a defect in a
// store.
func CheckMigratable(inspection cutover.Inspection) error {
	if inspection.Nothing {
		return GoalNotFound()
	}
	if err := CheckWritable(inspection.Position); err != nil {
		return err
	}
	for _, s := range inspection.Stores {
		if s.Defect != nil {
			return s.Defect
		}
	}
	return nil
}

// GoalNotFound returns the error of status and inspect for a Goal of which no file exists.
func GoalNotFound() *failure.Refusal {
	return failure.Refuse(failure.KindRefused, "goal_not_found",
		"the runtime root has no Goal with this id")
}
