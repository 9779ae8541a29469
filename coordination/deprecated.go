package coordination

import (
	"encoding/json"
	"math"
	"time"
)

// CoordinationLease is a lease that has not been released or ended.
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

// GraceSeconds converts seconds to a grace period. A number that is negative, not finite, or too large
// for a duration is refused as command_invalid.
//
// Deprecated: Set Authority.Grace to a duration.
func GraceSeconds(seconds float64) (Grace, error) {
	if math.IsNaN(seconds) || math.IsInf(seconds, 0) || seconds < 0 || seconds > math.MaxInt64/float64(time.Second) {
		return 0, newRejection(ReasonInvalid, "grace_seconds", "not a finite number of seconds from 0")
	}
	return time.Duration(seconds * float64(time.Second)), nil
}

// ParseGrace reads a grace period in seconds from JSON. It must be a number, not a boolean or a numeric string.
//
// Deprecated: Set Authority.Grace to a duration.
func ParseGrace(text []byte) (Grace, error) {
	var value any
	if err := json.Unmarshal(text, &value); err != nil {
		return 0, newRejection(ReasonInvalid, "grace_seconds", "not a number")
	}
	seconds, number := value.(float64)
	if !number {
		return 0, newRejection(ReasonInvalid, "grace_seconds", "not a number")
	}
	return GraceSeconds(seconds)
}
