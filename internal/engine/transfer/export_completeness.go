package transfer

import (
	"errors"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
)

// uncheckedError says why it is unknown whether a backup has all of the Goal's work.
type uncheckedError struct{ error }

func (e uncheckedError) Unwrap() error { return e.error }

// markIfUnchecked wraps an error of Flow.CheckHasAllWork that is no sign of missing work.
func markIfUnchecked(err error) error {
	if err == nil {
		return nil
	}
	if code := failure.AsRefusal(err).Reason; code == hold.CommitsMissing || code == hold.Outdated {
		return err
	}
	return uncheckedError{err}
}

// describeDoubtfulBackup returns the message for a backup that lacks, or may lack, part of the Goal.
func describeDoubtfulBackup(err error) string {
	cause := failure.AsRefusal(err).Sentence
	if errors.As(err, new(uncheckedError)) {
		return "the backup was written, but its completeness could not be checked: " + cause
	}
	return "the backup was written, but is incomplete: " + cause
}
