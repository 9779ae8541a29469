package view

import (
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/versioned"
)

// Refusal sorts any error of a command. Those this package and its readers make
// are sorted here, all others by cutover.
func Refusal(err error) *hold.Refusal {
	if refusal := evidenceRefusal(err); refusal != nil {
		return refusal
	}
	return hold.AsRefusal(err)
}

// Where collects what an error says about the place of the trouble. None of it
// holds a path or a record's text.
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
	if diverged, is := errors.AsType[*bootstrap.DivergedError](err); is {
		where["store"], where["cursor"], where["detail"] = "candidate", diverged.Cursor.String(), diverged.Detail
	}
	if tampered, is := errors.AsType[*versioned.TamperedError](err); is {
		where["file"], where["detail"] = tampered.File, tampered.Detail
	}
	if busy, is := errors.AsType[*lockfile.BusyError](err); is {
		where["lock_family"], where["holder_pid"], where["waited"] = busy.Family, busy.PID, busy.Waited.String()
	}
	for key, value := range where {
		if value == "" {
			delete(where, key)
		}
	}
	return where
}

// evidenceRefusal sorts the errors of package evidence; nil for others.
func evidenceRefusal(err error) *hold.Refusal {
	var bundle *evidence.BundleError
	var private *evidence.PrivateError
	var full *evidence.NotEmptyError
	var reason string
	switch {
	case errors.As(err, &bundle):
		reason = "evidence_altered"
	case errors.As(err, &private):
		reason = "evidence_private"
	case errors.As(err, &full):
		reason = "folder_not_empty"
	default:
		return nil
	}
	return hold.Refuse(hold.KindRefused, reason, "%s", err.Error())
}

// Unsound is how status and inspect end while nobody may write, or the authority does not
// answer; nil where a write that follows LoopX's rules would succeed now.
func Unsound(p cutover.Position) error { return cutover.HealthOf("", p).Err() }

// Unfit is why no step could even be planned, nil for a Goal that is sound: a lost record, a blocked
// authority or a lost fence before a defect.
func Unfit(inspection cutover.Inspection) error {
	if inspection.Nothing {
		return GoalNotFound()
	}
	if err := Unsound(inspection.Position); err != nil {
		return err
	}
	for _, s := range inspection.Stores {
		if s.Defect != nil {
			return s.Defect
		}
	}
	return nil
}

// GoalNotFound is how status and inspect end when there is nothing to speak of.
func GoalNotFound() *hold.Refusal {
	return hold.Refuse(hold.KindRefused, "goal_not_found",
		"the runtime root has no Goal with this id; for a Goal in Markdown files, give --registry or --state-file")
}
