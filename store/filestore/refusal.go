package filestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// refusal is what the inner layers return; refuse makes it the error of a verb.
type refusal = authority.Draft

func failedError(reason authority.Reason, detail string) *refusal {
	return authority.Refuse(authority.ClassFailed, reason, detail)
}

// violation is what a document that breaks its own rules comes to; detail is
// LoopX's reason.
var violation = authority.Violation

func unreadableError(err error) *refusal {
	return authority.Refuse(authority.ClassUnavailable, authority.ReasonReadUnavailable,
		"the journal could not be read").Because(err)
}

func isMissing(err error) bool {
	class, _ := authority.DraftReason(err)
	return class == authority.ClassMissing
}

// jsonError says what an error of the canonical package means for a value inside a
// document whose syntax was proved before.
func jsonError(err error) *refusal {
	var syntax *canonical.SyntaxError
	var depth *canonical.DepthError
	switch {
	case errors.As(err, &syntax):
		return violation("file authority store JSON is invalid: " + syntax.Reason).Because(err)
	case errors.As(err, &depth):
		// LoopX overflows its stack here, which it reports as unavailable.
		r := unreadableError(err)
		r.Made.Detail = "JSON is nested deeper than LoopX can read back"
		return r
	case errors.Is(err, canonical.ErrNumberRange):
		return violation("JSON numbers must be finite").Because(err)
	}
	return violation("file authority store JSON is invalid: " + err.Error()).Because(err)
}

// wrapError makes the answer of a verb. Errors that are not ours, such as the error
// of a visit, pass.
func (s *Store) wrapError(verb string, err error) error {
	r, is := errors.AsType[*refusal](err)
	if !is {
		if !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		r = unreadableError(err)
		r.Made.Detail = "the time limit was reached"
	}
	if verb == "commit" && r.Made.Class == authority.ClassUnavailable {
		r.Made.Class = authority.ClassFailed // a commit never answers unavailable
	}
	speaker := authority.Speaker{Kind: authority.KindFile, Goal: s.options.GoalID,
		Share: func(err error) error { return &redactedError{err} }}
	return speaker.Answer(verb, r, authority.Error{})
}

// redactedError is an error as it may be shared: what failed and why, and not where on
// this host. The error itself stays within reach of errors.Is and errors.As.
type redactedError struct{ err error }

// Error leaves out paths.
func (c *redactedError) Error() string {
	var path *fs.PathError
	var link *os.LinkError
	switch {
	case errors.As(c.err, &path):
		return fmt.Sprintf("%s: %v", path.Op, path.Err)
	case errors.As(c.err, &link):
		return fmt.Sprintf("%s: %v", link.Op, link.Err)
	}
	return c.err.Error()
}

// Unwrap returns the error itself.
func (c *redactedError) Unwrap() error { return c.err }
