// Package failure defines [Refusal], the error that an operator sees, and converts other errors to it. The packages
// below it own the holds and the advice.
package failure

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Kind classifies how a command ended. Each kind has one exit status.
type Kind int

// The value of each kind is its exit status.
const (
	KindDone        Kind = 0
	KindOther       Kind = 1
	KindUsage       Kind = 2
	KindRefused     Kind = 3 // a hold or a failed precondition
	KindDiffers     Kind = 4 // a comparison found differences
	KindConflict    Kind = 5 // a conflict of operation id, plan digest or revision
	KindUnproved    Kind = 6 // a verification failed, the Goal is blocked, or the outcome is unknown
	KindUnreachable Kind = 7 // a store or a lock is unavailable
	KindInterrupted Kind = 130
)

// IsFinal reports whether a refusal of this kind is final. A final refusal is stored as the operation's
// outcome, and a retry gets it again. After any other refusal, a retry runs the command again.
func (k Kind) IsFinal() bool { return k == KindRefused || k == KindDiffers || k == KindConflict }

// Refusal is the error that an operator sees when a command does not do what was asked.
type Refusal struct {
	Kind     Kind
	Reason   string // the reason code: stable, in snake case
	Sentence string // for people: what was found, and where
	Holds    []manifest.Hold
	Err      error
	// Remedy is a clause that says what to do about this cause, such as "create the folder". If it is empty, the
	// advice for the reason code applies.
	Remedy string
}

// WithRemedy sets the remedy, and returns r.
func (r *Refusal) WithRemedy(clause string) *Refusal {
	r.Remedy = clause
	return r
}

// Error returns the sentence, the reason code and the cause.
func (r *Refusal) Error() string {
	if r.Err != nil {
		return fmt.Sprintf("%s (%s): %v", r.Sentence, r.Reason, r.Err)
	}
	return fmt.Sprintf("%s (%s)", r.Sentence, r.Reason)
}

// Unwrap returns the cause.
func (r *Refusal) Unwrap() error { return r.Err }

// Refuse returns a Refusal with a formatted sentence.
func Refuse(kind Kind, reason, format string, args ...any) *Refusal {
	return &Refusal{Kind: kind, Reason: reason, Sentence: fmt.Sprintf(format, args...)}
}

// Unreachable returns a Refusal for a file, program or server that the command could not use.
func Unreachable(reason, sentence string, err error) *Refusal {
	return &Refusal{Kind: KindUnreachable, Reason: reason, Sentence: sentence, Err: err}
}

// AsRefusal converts any error to a Refusal with a kind and a reason code. It is the only place where errors
// of lower layers get their exit status. The one exception is render.Refusal, which classifies the errors of
// package evidence.
func AsRefusal(err error) *Refusal {
	if limit, ok := errors.AsType[*system.LimitError](err); ok {
		return &Refusal{Kind: KindRefused, Reason: "file_too_large", Sentence: limit.Sentence(), Err: limit}
	}
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		return refusal
	}
	if _, ok := errors.AsType[*fence.ProbeError](err); ok {
		return classifyMigrationError(err)
	}
	if errors.Is(err, context.Canceled) {
		return &Refusal{Kind: KindInterrupted, Reason: "interrupted", Sentence: "stopped at a safe point", Err: err}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return &Refusal{Kind: KindUnreachable, Reason: "timeout", Sentence: "the time limit set with --timeout was reached", Err: err}
	}
	for _, classify := range []func(error) *Refusal{classifyPlatformError, classifyGoalError, classifyLockError, classifyMigrationError, classifyStoreError, classifyDiskError, classifyOtherFileError} {
		if r := classify(err); r != nil {
			return r
		}
	}
	return &Refusal{Kind: KindOther, Reason: "internal_error", Sentence: "unexpected error", Err: err}
}

func classifyGoalError(err error) *Refusal {
	if registry, ok := errors.AsType[*fence.RegistryError](err); ok {
		return &Refusal{Kind: KindRefused, Reason: registry.Reason, Sentence: registry.Detail, Err: registry.Err}
	}
	if goal, ok := errors.AsType[*authority.GoalIDError](err); ok {
		return Refuse(KindUsage, "goal_id_not_one_segment", "%s", goal.Error())
	}
	return nil
}

func classifyLockError(err error) *Refusal {
	busy, ok := errors.AsType[*lockfile.BusyError](err)
	if !ok {
		return nil
	}
	holder := "another process"
	if busy.PID != 0 {
		holder = fmt.Sprint("process ", busy.PID)
	}
	return &Refusal{Kind: KindUnreachable, Reason: "lock_timeout", Sentence: holder + " holds a lock on the Goal", Err: err}
}

func classifyMigrationError(err error) *Refusal {
	if newer, ok := errors.AsType[*versioned.NewerError](err); ok {
		return Refuse(KindRefused, "format_newer", "%s", newer.Error())
	}
	var tampered *versioned.TamperedError
	var probe *fence.ProbeError
	var diverged *bootstrap.DivergedError
	var principal *manifest.PrincipalError
	switch {
	case errors.As(err, &principal) && principal.Unknown:
		return &Refusal{Kind: KindRefused, Reason: "principal_unknown", Sentence: principal.Error()}
	case errors.As(err, &principal):
		return &Refusal{Kind: KindUsage, Reason: "principal_invalid", Sentence: principal.Error()}
	case errors.As(err, &probe):
		return &Refusal{Kind: KindUnproved, Reason: "probe_failed", Sentence: "the fence could not be checked with a test write: " + probe.Detail, Err: err}
	case errors.As(err, &tampered):
		return &Refusal{Kind: KindUnproved, Reason: "record_tampered", Sentence: "one of this program's own files is damaged or was edited", Err: err}
	case errors.Is(err, manifest.ErrStale):
		return &Refusal{Kind: KindConflict, Reason: "manifest_changed", Sentence: "another command changed the manifest in the meantime", Err: err}
	case errors.Is(err, manifest.ErrGrantsStale):
		return &Refusal{Kind: KindConflict, Reason: "grants_changed", Sentence: "another command changed the grants in the meantime", Err: err}
	case errors.As(err, &diverged):
		return &Refusal{Kind: KindConflict, Reason: "candidate_diverged", Sentence: "the target's history differs from the source's", Err: err}
	}
	return nil
}

func classifyStoreError(err error) *Refusal {
	e, ok := errors.AsType[*authority.Error](err)
	if !ok {
		return nil
	}
	// A missing workbench has no reason code, because LoopX's NoKV helper has none and our NoKV store returns
	// the same errors as LoopX's. The error is therefore recognized by its text.
	if e.Kind == authority.KindNoKV && e.Detail == "workbench did not resolve to one incarnation identity" {
		return Refuse(KindRefused, "nokv_workbench_missing", "the workbench was not found in NoKV")
	}
	r := &Refusal{Reason: string(e.Reason), Sentence: diagnosis.Describe(err), Err: err}
	if e.Field == diagnosis.FieldOfArchivedGoal {
		r.Remedy = "copy the history with `export --to sqlite:FILE` instead, since a store can hold such a state"
	}
	switch e.Class {
	case authority.ClassMissing:
		r.Kind, r.Reason = KindRefused, "store_missing"
	case authority.ClassConflict:
		r.Kind = KindConflict
	case authority.ClassAmbiguous:
		r.Kind, r.Sentence = KindUnproved, "a store cannot tell whether it committed"
	case authority.ClassUnavailable:
		r.Kind = KindUnreachable
	case authority.ClassFailed:
		r.Kind = KindRefused
		if e.Reason == authority.ReasonLockTimeout || e.Reason == authority.ReasonReadUnavailable || e.Reason == authority.ReasonConnectionUnavailable || isServerOutage(err) {
			r.Kind = KindUnreachable
		}
	}
	return r
}

// isServerOutage reports whether a write failed because the server, or the connection to it, went down.
func isServerOutage(err error) bool {
	condition := diagnosis.Of(err).Condition
	return condition == diagnosis.NoAnswer || condition == diagnosis.Closed
}

func classifyDiskError(err error) *Refusal {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return &Refusal{Kind: KindUnreachable, Reason: "no_space", Sentence: "the disk is full", Err: err}
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return &Refusal{Kind: KindUnreachable, Reason: "no_permission", Sentence: "this user cannot read or write this path", Err: err}
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.ELOOP), errors.Is(err, syscall.EISDIR), errors.Is(err, system.ErrNotRegular):
		return &Refusal{Kind: KindUnreachable, Reason: "place_taken", Sentence: "something else occupies the path of one of the Goal's files or folders", Err: err}
	case errors.Is(err, fs.ErrNotExist):
		return missingFileError(err)
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE), errors.Is(err, syscall.EFBIG), errors.Is(err, syscall.ENOMEM), errors.Is(err, syscall.ENAMETOOLONG):
		return &Refusal{Kind: KindUnreachable, Reason: "system_limit", Sentence: "a limit of the operating system was reached", Err: err}
	case errors.Is(err, syscall.EIO), errors.Is(err, syscall.ESTALE):
		return &Refusal{Kind: KindUnreachable, Reason: "io_error", Sentence: "the disk reported an error", Err: err}
	}
	return nil
}

func missingFileError(err error) *Refusal {
	r := &Refusal{Kind: KindRefused, Reason: "file_missing", Sentence: "this file or folder does not exist", Err: err}
	missing, ofPath := errors.AsType[*fs.PathError](err)
	call, ofCall := errors.AsType[*os.SyscallError](err)
	switch temp := os.Getenv("TMPDIR"); {
	case ofCall && call.Syscall == "getwd":
		r.Sentence = "the current folder was removed"
		r.Remedy = "change to the project's folder with cd, even if it has the same name"
	case ofPath && temp != "" && filepath.Clean(missing.Path) == filepath.Clean(temp):
		r.Sentence = "the folder that TMPDIR names does not exist"
		r.Remedy = "create that folder, or unset TMPDIR"
	}
	return r
}

// Ensure converts an error so that it matches *Refusal, keeping its cause. Nil stays nil.
func Ensure(err error) error {
	if _, is := errors.AsType[*Refusal](err); is || err == nil {
		return err
	}
	return AsRefusal(err)
}
