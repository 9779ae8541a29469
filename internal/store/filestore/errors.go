package filestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// refusal is the error type of the inner layers. Store.wrapError converts it to an *authority.Error.
type refusal = authority.Draft

func failedError(reason authority.Reason, detail string) *refusal {
	return authority.Refuse(authority.ClassFailed, reason, detail)
}

// violation returns the error for a journal that breaks the format's rules. Its argument is LoopX's message.
var violation = authority.Violation

func unreadableError(err error) *refusal {
	return authority.Refuse(authority.ClassUnavailable, authority.ReasonReadUnavailable,
		"the journal could not be read").Because(err)
}

func isMissing(err error) bool {
	class, _ := authority.DraftReason(err)
	return class == authority.ClassMissing
}

// jsonError converts an error from package canonical to the store error that LoopX would give.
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

// wrapError converts a refusal or a context error to the *authority.Error of the operation verb. Other errors,
// such as a visitor's, are returned unchanged.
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
		r.Made.Class = authority.ClassFailed // a commit never reports ClassUnavailable
	}
	speaker := authority.Speaker{Kind: authority.KindFile, Goal: s.options.GoalID,
		Share: func(err error) error { return &redactedError{err} }}
	return speaker.Answer(verb, r, authority.Error{})
}

// redactedError hides the file paths in an error's message. errors.Is and errors.As still see the original error.
type redactedError struct{ err error }

// Error returns the message without paths.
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

// Unwrap returns the original error.
func (c *redactedError) Unwrap() error { return c.err }
