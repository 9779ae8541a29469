package authority

import (
	"errors"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// Draft is an *Error in the making, which the inner layers of a store return: the verb, the
// kind and the Goal are added where it leaves the store.
type Draft struct{ Made Error }

// Refuse begins one.
func Refuse(class Class, reason Reason, detail string) *Draft {
	return &Draft{Error{Class: class, Reason: reason, Detail: detail}}
}

// Violation is what a store that breaks its own rules is refused with.
func Violation(detail string) *Draft { return Refuse(ClassFailed, ReasonProtocolViolation, detail) }

// Missing is the answer that there is none.
func Missing() *Draft { return Refuse(ClassMissing, ReasonNone, "") }

// ReadOnly refuses a write on a handle for reading.
func ReadOnly() *Draft {
	return Refuse(ClassFailed, ReasonWriteUnavailable, "the store was opened read-only")
}

// Rewritten refuses a bookmark that no longer fits.
func Rewritten(detail string) *Draft { return Refuse(ClassFailed, ReasonRewritten, detail) }

// Conflict refuses a commit over the head that it met.
func Conflict(reason Reason, operationID string, head Applied) *Draft {
	d := Refuse(ClassConflict, reason, "").Operation(operationID)
	d.Made.Current = head
	return d
}

// Error is that of the error in the making.
func (d *Draft) Error() string { return d.Made.Error() }

// Unwrap returns the cause.
func (d *Draft) Unwrap() error { return d.Made.Err }

// Field names the JSON path or column at fault.
func (d *Draft) Field(name string) *Draft { d.Made.Field = name; return d }

// At names the cursor of the record at fault.
func (d *Draft) At(cursor uint64) *Draft { d.Made.Cursor = Cursor(cursor); return d }

// Operation names the operation of the record at fault.
func (d *Draft) Operation(id string) *Draft { d.Made.OperationID = id; return d }

// Because keeps the cause.
func (d *Draft) Because(err error) *Draft { d.Made.Err = err; return d }

// DraftReason returns class and reason of an error in the making, empty for other errors.
func DraftReason(err error) (Class, Reason) {
	if d, is := errors.AsType[*Draft](err); is {
		return d.Made.Class, d.Made.Reason
	}
	return "", ReasonNone
}

// VisitError carries an error of an audit's visit through the layers of a store.
type VisitError struct{ Err error }

// Error is that of the visit.
func (v *VisitError) Error() string { return v.Err.Error() }

// Speaker words what leaves the store of one Goal.
type Speaker struct {
	Kind Kind
	Goal string
	// Share is what may be told of a cause: no path, no password, no Todo's text. Nil: all of it.
	Share func(error) error
}

// Answer makes the *Error of a verb: of a Draft with its verb, kind and Goal, of any other error
// what otherwise says. Nil stays nil, an *Error is worded already, and the error of a visit is
// the caller's own. To an audit JSON that is nested too deep is a defect with a reason of its
// own; for LoopX such a store is merely unreadable.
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
