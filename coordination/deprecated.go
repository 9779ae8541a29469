package coordination

import (
	"encoding/json"
	"math"
	"time"
)

// CoordinationLease is a lease that stands. It is gone once released or retired.
//
// Deprecated: Use Lease.
type CoordinationLease struct {
	ID          string
	Owner       string
	Epoch       int64
	ExpiresAt   Instant
	WriteScopes []string
}

// Deprecated: Use time.Duration.
type Grace = time.Duration

// GraceSeconds makes a grace window. A number that is not finite, negative, or beyond
// what a duration holds is refused as command_invalid.
//
// Deprecated: Set Authority.Grace to a duration.
func GraceSeconds(seconds float64) (Grace, error) {
	if math.IsNaN(seconds) || math.IsInf(seconds, 0) || seconds < 0 || seconds > math.MaxInt64/float64(time.Second) {
		return 0, rejected(ReasonInvalid, "grace_seconds", "not a finite number of seconds from 0")
	}
	return time.Duration(seconds * float64(time.Second)), nil
}

// ParseGrace reads a grace window in seconds from JSON: a number, and neither a boolean
// nor a string that looks like one.
//
// Deprecated: Set Authority.Grace to a duration.
func ParseGrace(text []byte) (Grace, error) {
	var value any
	if err := json.Unmarshal(text, &value); err != nil {
		return 0, rejected(ReasonInvalid, "grace_seconds", "not a number")
	}
	seconds, number := value.(float64)
	if !number {
		return 0, rejected(ReasonInvalid, "grace_seconds", "not a number")
	}
	return GraceSeconds(seconds)
}
