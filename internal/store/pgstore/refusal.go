package pgstore

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Error messages copied word for word from LoopX.
const (
	sentenceUnavailable = "PostgreSQL authority store is unavailable"
	sentenceTransaction = "PostgreSQL transaction failed before COMMIT"
	sentenceMetadata    = "PostgreSQL store metadata is not initialized"
	sentenceHeadObject  = "PostgreSQL authority head must be an object"
	sentenceScanHead    = "committed scan head lineage is invalid"
	sentenceScanCover   = "committed scan does not cover its retained snapshot interval"
	sentenceScanCursor  = "committed scan cursor lineage is invalid"
	sentenceOperation   = "operation_id must be a non-empty trimmed string"
	sentenceReceiptID   = "operation id must be a non-empty trimmed string"
	sentenceUnknown     = "PostgreSQL COMMIT outcome is unknown; read the operation receipt before any retry"
)

// refusal is the error type used inside this package. wrapStoreError turns it into the error of an exported method.
type refusal = authority.Draft

var refuse, violation = authority.Refuse, authority.Violation

// The errors reported when the driver fails during a read or a write.
var (
	defaultReadError = authority.Error{Class: authority.ClassUnavailable, Reason: authority.ReasonReadUnavailable,
		Detail: sentenceUnavailable}
	defaultWriteError = authority.Error{Class: authority.ClassFailed, Reason: authority.ReasonTransactionFailed,
		Detail: sentenceTransaction}
)

func (s *Store) wrapError(verb string, err error, otherwise authority.Error) error {
	return wrapStoreError(verb, s.options.GoalID, err, otherwise)
}

// querySnapshot runs question on the snapshot that read provides, and wraps its error.
func querySnapshot[T any](ctx context.Context, s *Store, verb string, read func(context.Context, func(*session) error) error,
	question func(context.Context, *session) (T, error)) (answer T, err error) {
	err = read(ctx, func(in *session) (err error) {
		answer, err = question(ctx, in)
		return err
	})
	return answer, s.wrapError(verb, err, defaultReadError)
}

// wrapStoreError turns an error into the *authority.Error of the operation named verb. An error that is
// not a refusal is reported as otherwise. Causes are redacted first, because the driver's text may
// contain a password or a Todo's text.
func wrapStoreError(verb, goal string, err error, otherwise authority.Error) error {
	if _, is := errors.AsType[*connectError](err); is && otherwise.Class == authority.ClassFailed {
		otherwise.Reason = authority.ReasonConnectionUnavailable
		otherwise.Detail = "PostgreSQL connection is unavailable"
	}
	speaker := authority.Speaker{Kind: authority.KindPostgreSQL, Goal: goal, Share: redactError}
	return speaker.Answer(verb, err, otherwise)
}
