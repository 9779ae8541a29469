// Package accepted reads a file of differences that somebody answers for, and says which of a
// rehearsal's verdicts it covers. No command takes such a file yet.
package accepted

import (
	"time"

	"github.com/loopx-project/loopx-migrate/evidence"
)

// Defined in package evidence.
type (
	Acceptance         = evidence.Acceptance
	AcceptanceError    = evidence.AcceptanceError
	AcceptedDifference = evidence.AcceptedDifference
	Scope              = evidence.Scope
)

// Defined in package evidence.
const (
	AcceptedSchema      = evidence.AcceptedSchema
	AcceptanceExpired   = evidence.AcceptanceExpired
	AcceptanceMalformed = evidence.AcceptanceMalformed
	AcceptanceUnused    = evidence.AcceptanceUnused
)

// ReadAcceptance calls [evidence.ReadAcceptance].
func ReadAcceptance(text []byte, now time.Time) (*Acceptance, error) {
	return evidence.ReadAcceptance(text, now)
}
