package export

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// KindArchive is the kind of store in this package's errors, whichever kind the archive was exported from.
const KindArchive authority.Kind = "archive"

// FormatArchive is loopx_authority_archive_v0.
const FormatArchive authority.Format = "archive-v0"

// ReasonExists means that a file already exists at the path of a new archive. The error also matches
// fs.ErrExist.
const ReasonExists authority.Reason = "archive_exists"

// LineError reports an invalid archive, or a history that cannot be archived. Its *authority.Error names
// the cursor, operation and field, as far as they are known.
type LineError struct {
	Line    int // counted from 1; 0 if the error concerns the whole file
	Refusal *authority.Error
}

// Error returns the message, prefixed with the line number.
func (e *LineError) Error() string {
	if e.Line == 0 {
		return e.Refusal.Error()
	}
	return fmt.Sprintf("line %d: %v", e.Line, e.Refusal)
}

// Unwrap returns the *authority.Error.
func (e *LineError) Unwrap() error { return e.Refusal }

// formatError is an error that does not have its location yet. The verifier or the archiveWriter adds that.
type formatError authority.Error

// Error returns the message without a location.
func (d *formatError) Error() string { return (*authority.Error)(d).Error() }

// formatViolation returns the error for a line that violates the archive format.
func formatViolation(field, detail string) *formatError {
	return &formatError{
		Class:  authority.ClassFailed,
		Reason: authority.ReasonProtocolViolation,
		Field:  field,
		Detail: detail,
	}
}

func (d *formatError) withCause(err error) *formatError {
	d.Err = err
	return d
}

// jsonViolation converts an error of package canonical to a formatError. field is empty if the error
// concerns the whole line.
func jsonViolation(field string, err error) *formatError {
	var depth *canonical.DepthError
	var delta *canonical.DeltaError
	switch {
	case errors.As(err, &depth):
		d := formatViolation(field, "JSON is nested deeper than LoopX can read back").withCause(err)
		d.Reason = authority.ReasonDepth
		return d
	case errors.As(err, &delta):
		return formatViolation(field, "the delta does not lead to a state").withCause(err)
	}
	return formatViolation(field, "the line is not JSON that LoopX reads").withCause(err)
}

func (d *formatError) toLineError(verb, goal string, line int, cursor authority.Cursor, operation string) error {
	refusal := authority.Error(*d)
	refusal.Verb = verb
	refusal.Kind = KindArchive
	refusal.Goal = goal
	refusal.Cursor = cursor
	refusal.OperationID = operation
	return &LineError{Line: line, Refusal: &refusal}
}

// wrapReadError returns the error for an archive file that is missing or cannot be read.
func wrapReadError(verb, goal string, err error) error {
	refusal := &authority.Error{
		Verb:   verb,
		Kind:   KindArchive,
		Goal:   goal,
		Class:  authority.ClassUnavailable,
		Reason: authority.ReasonReadUnavailable,
		Detail: "the archive could not be read",
		Err:    err,
	}
	if errors.Is(err, fs.ErrNotExist) {
		refusal.Class = authority.ClassMissing
		refusal.Reason = authority.ReasonNone
		refusal.Detail = ""
	}
	return &LineError{Refusal: refusal}
}
