package position

import (
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
)

// removeCause stands in for a remedy if the cause is not recognized.
const removeCause = "remove the cause of that error"

// leavesContentUnknown reports whether a failed query has shown nothing about what a store contains.
func leavesContentUnknown(err error) bool {
	wasNotAsked := err != nil && hold.AsRefusal(err).Kind == hold.KindUsage
	return errors.Is(err, authority.ErrUnavailable) || diagnosis.IsUnread(err) || diagnosis.IsRefusedQuery(err) ||
		wasNotAsked
}

// explainUnreadStore returns why a store could not be read. An error that is not recognized gets its own words.
func explainUnreadStore(err error) diagnosis.Cause {
	cause := diagnosis.Of(err)
	switch {
	case cause.What != "" || !leavesContentUnknown(err):
		return cause
	case hold.AsRefusal(err).Reason == "server_required":
		return diagnosis.NoAddress
	}
	if cause = diagnosis.OfUnrecognized(err); cause.What != "" {
		cause.Remedy = removeCause
	}
	return cause
}
