package preflight

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// wrongDatabaseError marks a failure whose whole cause is the answer to "which database".
type wrongDatabaseError struct{ *login.ShellError }

func (e wrongDatabaseError) Unwrap() error { return e.ShellError }

// FindWrongDatabase returns the input that is the whole cause of a failure, or nil.
func FindWrongDatabase(err error) *login.ShellError {
	found, _ := errors.AsType[wrongDatabaseError](err)
	return found.ShellError
}

// RefuseDatabase returns the failure for a check that has an Err. own is the command's failure in that database, or
// nil. It supplies the exit status and the reason code, on which scripts depend.
func RefuseDatabase(found reconcile.DatabaseCheck, own error) *failure.Refusal {
	refusal := &failure.Refusal{
		Kind:     failure.KindUnproved,
		Reason:   "selected_store_mismatch",
		Sentence: found.Err.Cause,
		Remedy:   found.Err.Remedy,
		Err:      wrongDatabaseError{found.Err},
	}
	if own != nil {
		refusal.Kind = failure.AsRefusal(own).Kind
		refusal.Reason = failure.AsRefusal(own).Reason
	}
	if store, _ := errors.AsType[*authority.Error](own); diagnosis.Of(own).Condition != "" { // the server's own message
		refusal.Err = errors.Join(refusal.Err, store)
	}
	return refusal
}

// Failure is a command that has failed by itself: before its plan was complete, or as a reader or a repair.
type Failure struct {
	Goal    *storeops.Goal
	LoopX   *loopx.Installation
	Request request.Request
	Err     error
	// Database is the answer that the Goal's health already has, if any.
	Database reconcile.DatabaseCheck
	// OnlyReads is set for a reader that was given no other server.
	OnlyReads bool
}

// NameCause returns the failure's error, with a wrong database as its cause if it follows from that.
func (f Failure) NameCause(ctx context.Context) error {
	refusal := failure.AsRefusal(f.Err)
	if FindWrongDatabase(f.Err) != nil || refusal.Kind == failure.KindInterrupted || refusal.Reason == reason.Timeout {
		return f.Err
	}
	input, isRefusedLoss := errors.AsType[*login.ShellError](f.Err)
	if !isRefusedLoss {
		input = f.findInput(ctx)
	}
	switch {
	case input == nil:
		return f.Err
	case isLocal(refusal): // the input is only named after the cause
		kept := *refusal
		kept.Err = errors.Join(refusal.Err, input)
		return &kept
	}
	return RefuseDatabase(reconcile.DatabaseCheck{Err: input}, refusal)
}

func (f Failure) findInput(ctx context.Context) *login.ShellError {
	snapshot, _ := f.Goal.Folder.Load() // the selector may still name the server
	if RuleOf(f.Request).Database == Skip || !f.concernsRecordedServer(snapshot.Manifest) {
		return nil
	}
	if !f.Database.WasMade() {
		f.Database = AskDatabase(ctx, f.Goal, snapshot.Manifest, f.LoopX)
	}
	symptom := reconcile.Symptom{Cause: diagnosis.Of(f.Err)}
	if symptom.Cause.Condition == diagnosis.Login && !f.OnlyReads {
		symptom.IsAbsentAt = func(url string) bool { return pgurl.RoleOf(url) != pgurl.RoleOf(f.Goal.Server) }
	}
	return f.Database.FindInputBehind(ctx, symptom)
}

func (f Failure) concernsRecordedServer(m *manifest.Manifest) bool {
	r := f.Request
	refusal := failure.AsRefusal(f.Err)
	_, isOwnersChoice := errors.AsType[*reconcile.RefusedError](f.Err)
	namesOtherTarget := r.To.Server != "" && (r.To.Server != f.Goal.Server || reconcile.IsInServer(f.Goal, m))
	adoptsOther := r.Command == request.CommandAdopt && diagnosis.Of(f.Err).Condition == ""
	switch {
	case refusal.Reason == "invalid_connection_string": // a variable of libpq can cause this
		return r.To.Server == "" || reconcile.IsInServer(f.Goal, m)
	case isOwnersChoice, namesOtherTarget, adoptsOther:
		return false
	case slices.ContainsFunc(refusal.Holds, func(h hold.Hold) bool { return h.Code == reason.ServerLost }):
		return false // that hold is raised only after this check
	case f.OnlyReads && diagnosis.IsOfServer(f.Err):
		return true
	}
	return usesRecordedServer(f.Goal, r, m) || refusal.Reason == hold.Outdated || refusal.Reason == hold.RetiredWritten
}

// localReasons are the codes of failures that follow from this host's files alone. Any other may follow from what a
// command has read in the wrong server, so a new code cannot keep a false cause by being forgotten here.
var localReasons = []string{
	"wrong_phase", "nothing_to_resume", "folder_missing", "file_missing", "no_space", "no_permission", "lock_timeout",
	"record_tampered", "format_newer", "timeout", hold.Denied,
}

func isLocal(r *failure.Refusal) bool {
	if _, ofStore := errors.AsType[*authority.Error](r); ofStore {
		return !diagnosis.IsOfServer(r)
	}
	return slices.Contains(localReasons, r.Reason) || strings.HasPrefix(r.Reason, "backup_")
}
