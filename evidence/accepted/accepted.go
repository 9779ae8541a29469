// Package accepted applies a file of accepted differences to a rehearsal's verdicts. It is not part of the API. No
// command takes such a file.
package accepted

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/evidence"
)

// The schema of the file, and the reasons of an AcceptanceError.
const (
	AcceptedSchema      = evidence.AcceptedSchema
	AcceptanceMalformed = evidence.AcceptanceMalformed
	AcceptanceExpired   = evidence.AcceptanceExpired
	AcceptanceUnused    = evidence.AcceptanceUnused
)

// Acceptance is the operator's file of known differences, each with a responsible person.
type Acceptance struct {
	SchemaVersion string               `json:"schema_version"`
	Entries       []AcceptedDifference `json:"entries"`
}

// AcceptedDifference accepts one difference in one place, until it expires.
type AcceptedDifference struct {
	ID        string    `json:"id"`
	Owner     string    `json:"owner"`  // the responsible person
	Reason    string    `json:"reason"` // why the difference is acceptable
	ExpiresAt time.Time `json:"expires_at"`
	Scope     Scope     `json:"scope"`
}

// These types were released in both packages, so they are distinct types rather than aliases.
type (
	Scope           evidence.Scope
	AcceptanceError evidence.AcceptanceError
)

// Error forwards to [evidence.AcceptanceError].
func (e *AcceptanceError) Error() string { return (*evidence.AcceptanceError)(e).Error() }

// ReadAcceptance calls [evidence.ReadAcceptance].
func ReadAcceptance(text []byte, now time.Time) (*Acceptance, error) {
	if _, err := evidence.ReadAcceptance(text, now); err != nil {
		return nil, convertError(err)
	}
	a := new(Acceptance)
	return a, json.Unmarshal(text, a)
}

// Apply calls [evidence.Acceptance.Apply].
func (a *Acceptance) Apply(verdicts []evidence.CheckVerdict) ([]evidence.CheckVerdict, []evidence.AcceptedUse, error) {
	var same evidence.Acceptance
	for _, d := range a.Entries {
		same.Entries = append(same.Entries, evidence.AcceptedDifference{ID: d.ID, Owner: d.Owner, Reason: d.Reason, ExpiresAt: d.ExpiresAt, Scope: evidence.Scope(d.Scope)})
	}
	verdicts, uses, err := same.Apply(verdicts)
	return verdicts, uses, convertError(err)
}

func convertError(err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var all []error
		for _, one := range joined.Unwrap() {
			all = append(all, convertError(one))
		}
		return errors.Join(all...)
	}
	if refusal, ok := errors.AsType[*evidence.AcceptanceError](err); ok {
		return (*AcceptanceError)(refusal)
	}
	return err
}
