package evidence

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/parity"
)

// AcceptedSchema names the file of accepted differences.
const AcceptedSchema = "loopx_migrate_accepted_differences_v1"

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

// Scope is the one place where a difference is accepted. Every field must match; there are no wildcards. TodoID
// and OperationID are set exactly if the difference has them.
type Scope struct {
	Check       string `json:"check"`
	Arm         string `json:"arm"`
	Field       string `json:"field"` // JSON path, as a report prints it
	TodoID      string `json:"todo_id,omitempty"`
	OperationID string `json:"operation_id,omitempty"`
}

// acceptableChecks are the checks whose differences can be accepted: those of a state's content. Differences in
// receipts, order or lineage, and a changed source, cannot be.
var acceptableChecks = []string{string(parity.CheckHead), string(parity.CheckConsumers), string(parity.CheckScans)}

// Reasons of an AcceptanceError.
const (
	AcceptanceMalformed = "acceptance_malformed"
	AcceptanceExpired   = "acceptance_expired"
	AcceptanceUnused    = "acceptance_unused"
)

// AcceptanceError refuses a file of accepted differences, or one entry of it.
type AcceptanceError struct {
	Entry  string // the entry's id; empty if the whole file is rejected
	Reason string
	Detail string
}

// Error names the entry.
func (e *AcceptanceError) Error() string {
	if e.Entry == "" {
		return "accepted differences: " + e.Detail
	}
	return fmt.Sprintf("accepted difference %s: %s", e.Entry, e.Detail)
}

// ReadAcceptance parses the file. It rejects the whole file if any entry is malformed or has expired at now.
func ReadAcceptance(text []byte, now time.Time) (*Acceptance, error) {
	var a Acceptance
	if err := canonical.DecodeStrict(text, &a); err != nil {
		return nil, &AcceptanceError{Reason: AcceptanceMalformed, Detail: err.Error()}
	}
	if a.SchemaVersion != AcceptedSchema {
		return nil, &AcceptanceError{Reason: AcceptanceMalformed, Detail: "it is not one document of " + AcceptedSchema}
	}
	ids := map[string]bool{}
	for _, entry := range a.Entries {
		if ids[entry.ID] {
			return nil, &AcceptanceError{entry.ID, AcceptanceMalformed, "its id stands twice"}
		}
		ids[entry.ID] = true
		if err := entry.validate(now); err != nil {
			return nil, err
		}
	}
	return &a, nil
}

func (d AcceptedDifference) validate(now time.Time) error {
	for name, value := range map[string]string{"id": d.ID, "owner": d.Owner, "reason": d.Reason, "scope.check": d.Scope.Check, "scope.arm": d.Scope.Arm, "scope.field": d.Scope.Field} {
		if value == "" {
			return &AcceptanceError{d.ID, AcceptanceMalformed, name + " is missing"}
		}
	}
	if !slices.Contains(acceptableChecks, d.Scope.Check) {
		return &AcceptanceError{d.ID, AcceptanceMalformed, fmt.Sprintf("a difference of the check %q cannot be accepted", d.Scope.Check)}
	}
	if d.ExpiresAt.IsZero() {
		return &AcceptanceError{d.ID, AcceptanceMalformed, "expires_at is missing"}
	}
	if !now.Before(d.ExpiresAt) {
		return &AcceptanceError{d.ID, AcceptanceExpired, "it expired at " + d.ExpiresAt.UTC().Format(time.RFC3339)}
	}
	return nil
}

// Apply counts in each verdict the differences that an entry covers, and returns how often each entry was used. An
// unused entry is an error, because its difference is gone and it might hide a new one that nobody has reviewed.
// No entry covers a check that could not run, or a difference that is counted but not listed.
func (a *Acceptance) Apply(verdicts []CheckVerdict) ([]CheckVerdict, []AcceptedUse, error) {
	applied := slices.Clone(verdicts)
	used := map[string]uint64{}
	for i := range applied {
		v := &applied[i]
		if v.Outcome != parity.Differs {
			continue
		}
		for _, d := range v.Differences {
			if entry := a.findCoveringEntry(*v, d); entry != nil {
				v.Accepted++
				used[entry.ID]++
			}
		}
	}
	var uses []AcceptedUse
	var errs []error
	for _, entry := range a.Entries {
		uses = append(uses, AcceptedUse{ID: entry.ID, Owner: entry.Owner, Used: used[entry.ID]})
		if used[entry.ID] == 0 {
			errs = append(errs, &AcceptanceError{entry.ID, AcceptanceUnused, "no difference needed it; take it out"})
		}
	}
	return applied, uses, errors.Join(errs...)
}

func (a *Acceptance) findCoveringEntry(v CheckVerdict, d parity.Difference) *AcceptedDifference {
	for i, entry := range a.Entries {
		s := entry.Scope
		if s.Check == v.Check && s.Field == d.Field && s.TodoID == d.TodoID && s.OperationID == d.OperationID && concernsArm(s.Arm, v, d) {
			return &a.Entries[i]
		}
	}
	return nil
}

// concernsArm reports whether a difference belongs to an arm: the arm at fault or, if none is known to be at
// fault, any of those that differ.
func concernsArm(arm string, v CheckVerdict, d parity.Difference) bool {
	if d.Arm != "" {
		return d.Arm == arm
	}
	_, differs := d.Values[arm]
	return differs || len(d.Values) == 0 && slices.Contains(v.Arms, arm)
}
