package states

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

// removeCause stands in for a remedy if the cause is not recognized.
const removeCause = "remove the cause of that error"

// leavesContentUnknown reports whether a failed query has shown nothing about what a store contains.
func leavesContentUnknown(err error) bool {
	return errors.Is(err, authority.ErrUnavailable) || err != nil && !diagnosis.ShowsContent(err)
}

// explainUnreadStore returns why a store could not be read. An error that is not recognized gets its own words.
func explainUnreadStore(err error) diagnosis.Cause {
	cause := diagnosis.Of(err)
	switch {
	case cause.What != "" || !leavesContentUnknown(err):
		return cause
	case failure.AsRefusal(err).Reason == "server_required":
		return diagnosis.NoAddress
	}
	if cause = diagnosis.OfUnrecognized(err); cause.What != "" {
		cause.Remedy = removeCause
	} else if !errors.Is(err, authority.ErrUnavailable) {
		cause = diagnosis.Cause{What: "the store could not be read: " + describeWithoutPath(err), Remedy: removeCause}
	}
	return cause
}

// describeWithoutPath returns an error's own words. A Goal's health contains no absolute path.
func describeWithoutPath(err error) string {
	if file, is := errors.AsType[*fs.PathError](err); is {
		return filepath.Base(file.Path) + ": " + file.Err.Error()
	}
	if refusal := failure.AsRefusal(err); refusal.Kind != failure.KindOther {
		return refusal.Sentence
	}
	return failure.FirstLine(err)
}
