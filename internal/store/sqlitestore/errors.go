package sqlitestore

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// LoopX's error messages, verbatim.
const (
	sentenceUnreadable  = "SQLite authority store could not be read; check database availability and lock contention"
	sentenceTransaction = "SQLite transaction failed before COMMIT"
	metadataInvalid     = "SQLite authority metadata or goal identity is invalid"
	versionUnsupported  = "Unsupported SQLite authority schema version; explicit migration is required"
	versionOne          = "SQLite authority store needs the explicit V1 to V2 authority migration"
	notEmptyAuthority   = "SQLite database is not an empty LoopX authority database"
	notContiguous       = "SQLite authority store is not a contiguous committed lineage"
	headMissing         = "SQLite authority head is missing for retained transactions"
	headDigestInvalid   = "SQLite head state digest is invalid"
	headDigestMismatch  = "SQLite authority head digest mismatch"
	headParent          = "SQLite authority head parent lineage is invalid"
	checkpointMissing   = "SQLite authority checkpoint is missing for the live window"
	checkpointDigest    = "SQLite authority checkpoint digest mismatch"
	rowParent           = "SQLite authority state log parent lineage is invalid"
	rowState            = "SQLite authority state log digest mismatch"
	rowDigest           = "SQLite committed row digest mismatch"
)

// refusal is the error type of the inner layers. wrapErrorFor converts it to an *authority.Error.
type refusal = authority.Draft

var newDraft, violation = authority.Refuse, authority.Violation

// readFailure and writeFailure are how a driver error is reported in a read and in a write.
var (
	readFailure = authority.Error{Class: authority.ClassUnavailable, Reason: authority.ReasonReadUnavailable,
		Detail: sentenceUnreadable}
	writeFailure = authority.Error{Class: authority.ClassFailed, Reason: authority.ReasonTransactionFailed,
		Detail: sentenceTransaction}
)

// wrapError converts err to the *authority.Error of the operation verb. An error that is not a refusal is reported
// as otherwise. Nil stays nil.
func (s *Store) wrapError(verb string, err error, otherwise authority.Error) error {
	return wrapErrorFor(verb, s.options.GoalID, err, otherwise)
}

func wrapErrorFor(verb, goal string, err error, otherwise authority.Error) error {
	return authority.Speaker{Kind: authority.KindSQLite, Goal: goal, Share: markFullDisk}.Answer(verb, err, otherwise)
}

// runRead runs question on the session that read provides, and wraps any error for the operation verb.
func runRead[T any](ctx context.Context, s *Store, verb string, read func(context.Context, func(*session) error) error,
	question func(*session) (T, error)) (answer T, err error) {
	err = read(ctx, func(in *session) (err error) {
		answer, err = question(in)
		return err
	})
	return answer, s.wrapError(verb, err, readFailure)
}

// invalidJSONError returns the error for stored text that does not parse. LoopX reports its parser's message here,
// except for text nested too deeply, which overflows its stack and is reported as an unreadable store.
func invalidJSONError(name string, err error) *refusal {
	if _, is := errors.AsType[*canonical.DepthError](err); is {
		return newDraft(authority.ClassUnavailable, authority.ReasonReadUnavailable, sentenceUnreadable).
			Field(name).Because(err)
	}
	return violation("SQLite " + name + " is not JSON").Field(name).Because(err)
}
