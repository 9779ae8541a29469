package authority

import (
	"errors"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Draft is an incomplete *Error, returned by the inner layers of a store. Speaker.Answer adds the verb, the kind
// and the Goal before the error leaves the store.
type Draft struct{ Made Error }

// Refuse returns a new Draft.
func Refuse(class Class, reason Reason, detail string) *Draft {
	return &Draft{Error{Class: class, Reason: reason, Detail: detail}}
}

// Violation returns the error for stored data that breaks the store's own rules.
func Violation(detail string) *Draft { return Refuse(ClassFailed, ReasonProtocolViolation, detail) }

// Missing returns the error for a store, head or receipt that does not exist.
func Missing() *Draft { return Refuse(ClassMissing, ReasonNone, "") }

// ReadOnly returns the error for a write to a store that was opened read-only.
func ReadOnly() *Draft {
	return Refuse(ClassFailed, ReasonWriteUnavailable, "the store was opened read-only")
}

// Rewritten returns the error for a bookmark that no longer matches the history.
func Rewritten(detail string) *Draft { return Refuse(ClassFailed, ReasonRewritten, detail) }

// Conflict returns the error for a commit that conflicts with the store's current head.
func Conflict(reason Reason, operationID string, head Applied) *Draft {
	d := Refuse(ClassConflict, reason, "").Operation(operationID)
	d.Made.Current = head
	return d
}

// Error returns the message of the incomplete error.
func (d *Draft) Error() string { return d.Made.Error() }

// Unwrap returns the cause.
func (d *Draft) Unwrap() error { return d.Made.Err }

// Field sets the JSON path or column at fault.
func (d *Draft) Field(name string) *Draft { d.Made.Field = name; return d }

// At sets the cursor of the transaction at fault.
func (d *Draft) At(cursor uint64) *Draft { d.Made.Cursor = Cursor(cursor); return d }

// Operation sets the operation id of the transaction at fault.
func (d *Draft) Operation(id string) *Draft { d.Made.OperationID = id; return d }

// Because sets the underlying error.
func (d *Draft) Because(err error) *Draft { d.Made.Err = err; return d }

// DraftReason returns the class and reason of a Draft, or empty strings for any other error.
func DraftReason(err error) (Class, Reason) {
	if d, is := errors.AsType[*Draft](err); is {
		return d.Made.Class, d.Made.Reason
	}
	return "", ReasonNone
}

// VisitError wraps an error from an audit's visit function, so that the store returns it unchanged.
type VisitError struct{ Err error }

// Error returns the message of the wrapped error.
func (v *VisitError) Error() string { return v.Err.Error() }

// Speaker converts the internal errors of one Goal's store to *Error.
type Speaker struct {
	Kind Kind
	Goal string
	// Share removes paths, passwords and Todo text from an underlying error. If nil, nothing is removed.
	Share func(error) error
}

// Answer converts err to the *Error of the store operation named by verb. A Draft is completed with the verb, kind
// and Goal; an unknown error becomes the cause of fallback. Nil and an *Error are returned unchanged, and a
// *VisitError is unwrapped. In an audit, JSON that is nested too deeply gets ReasonDepth; other verbs report it as
// LoopX does, as an unreadable store.
func (s Speaker) Answer(verb string, err error, fallback Error) error {
	if err == nil {
		return nil
	}
	answer := fallback
	answer.Err = err
	var visitErr *VisitError
	var d *Draft
	var finished *Error
	switch {
	case errors.As(err, &visitErr):
		return visitErr.Err
	case errors.As(err, &d):
		answer = d.Made
	case errors.As(err, &finished):
		return finished
	}
	var depth *canonical.DepthError
	if verb == "audit" && d != nil && errors.As(err, &depth) {
		answer.Class, answer.Reason = ClassFailed, ReasonDepth
		answer.Detail = "nested deeper than LoopX reads back"
	}
	if answer.Err != nil && s.Share != nil {
		answer.Err = s.Share(answer.Err)
	}
	answer.Verb, answer.Kind, answer.Goal = verb, s.Kind, s.Goal
	return &answer
}
