package parity

import "github.com/loopx-project/loopx-migrate/authority"

// ReportSchema is the schema_version of a Report.
const ReportSchema = "loopx_migrate_parity_v1"

// Verdict is the overall result of a comparison.
type Verdict string

// The verdicts. Only Qualified is a success.
const (
	// Qualified means that every check that could be made found the arms equal, and the required coverage was reached.
	Qualified Verdict = "qualified"
	// InsufficientEvidence means that no check found a difference, but too little was compared.
	InsufficientEvidence Verdict = "insufficient_evidence"
	// Drifted means that something differs or could not be read.
	Drifted Verdict = "drifted"
)

// CheckName names one check.
type CheckName string

// The checks, in the order of a report.
const (
	CheckHead            CheckName = "head"
	CheckReceipts        CheckName = "receipts"
	CheckIdentity        CheckName = "identity"
	CheckScans           CheckName = "scans"
	CheckLineage         CheckName = "lineage"
	CheckConsumers       CheckName = "consumers"
	CheckSourceUntouched CheckName = "source_untouched"
)

var checkOrder = []CheckName{
	CheckHead,
	CheckReceipts,
	CheckIdentity,
	CheckScans,
	CheckLineage,
	CheckConsumers,
	CheckSourceUntouched,
}

// Outcome is the result of one check.
type Outcome string

// The outcomes. A check that could not read an arm is Failed, never Equal.
const (
	Equal       Outcome = "equal"
	Differs     Outcome = "differs"
	Failed      Outcome = "failed"
	NotCompared Outcome = "not_compared"
)

// Difference is one location where arms differ, or where one arm violates a rule of the store interface.
type Difference struct {
	// Code is a stable identifier, such as row_missing, row_differs or receipt_differs.
	Code string `json:"code"`
	// Arm is the arm at fault: the one of three that differs from the other two, or the one that violates
	// a rule. It is empty if two arms differ and nothing shows which is right.
	Arm         string           `json:"arm,omitempty"`
	Cursor      authority.Cursor `json:"cursor,omitempty"`
	OperationID string           `json:"operation_id,omitempty"`
	TodoID      string           `json:"todo_id,omitempty"`
	// Field is the JSON path of the first field that differs. Records are identified by their Todo id. A
	// key that is not a simple name is replaced by a prefix of its SHA-256.
	Field string `json:"field,omitempty"`
	// Values has, for each arm, the SHA-256 of its value, "absent", or a short answer such as a count, a
	// cursor or an error code.
	Values map[string]string `json:"values,omitempty"`
	// Readable has the beginning of each value itself, under the same keys as Values. It may contain Todo
	// text, and is for the terminal only.
	Readable map[string]string `json:"-"`
}

// Check is the result of one check, with its differences.
type Check struct {
	Name    CheckName `json:"check"`
	Outcome Outcome   `json:"outcome"`
	// Compared counts what was compared: rows, receipts, pages, lists and so on.
	Compared uint64 `json:"compared"`
	// Total counts all differences; Differences lists only the first few.
	Total       uint64       `json:"differences_total"`
	Differences []Difference `json:"differences,omitempty"`
	// Notes do not change the outcome. They say what was skipped and why.
	Notes []string `json:"notes,omitempty"`
}

// ArmFacts describes one arm in a report.
type ArmFacts struct {
	Name         string             `json:"arm"`
	Kind         authority.Kind     `json:"kind"`
	Format       authority.Format   `json:"format,omitempty"`
	Identity     authority.Identity `json:"store_identity,omitempty"`
	Cursor       authority.Cursor   `json:"cursor,omitempty"`
	Revision     authority.Revision `json:"provider_revision,omitempty"`
	Transactions uint64             `json:"transactions"`
	Logical      *authority.Digest  `json:"logical_sha256,omitempty"`
	Head         *authority.Digest  `json:"head_sha256,omitempty"`
	// Projection names the reduction that was applied to the head; see Arm.Compatible.
	Projection string `json:"compatibility_projection,omitempty"`
}

// CoverageFacts counts the operations and kinds of event that were compared and found equal.
type CoverageFacts struct {
	// Since is the cursor after which operations and events are counted, 0 for all of them.
	Since authority.Cursor `json:"since,omitempty"`
	// Operations counts the distinct committed operations that are equal on all arms.
	Operations        uint64            `json:"operations"`
	MinimumOperations uint64            `json:"minimum_operations"`
	EventKinds        map[string]uint64 `json:"event_kinds"`
	MissingEventKinds []string          `json:"missing_event_kinds,omitempty"`
}

// Report is the result of a comparison.
type Report struct {
	SchemaVersion string     `json:"schema_version"`
	Verdict       Verdict    `json:"verdict"`
	Arms          []ArmFacts `json:"arms"`
	// Through is the last cursor that was compared; 0 means up to the heads.
	Through  authority.Cursor `json:"through,omitempty"`
	Checks   []Check          `json:"checks"`
	Coverage CoverageFacts    `json:"coverage"`

	// Readable is a short unified diff of the first commit that differs, or else of the heads. It may contain
	// Todo text, and is for the terminal only.
	Readable string `json:"-"`
}

// Check returns the result of the named check.
func (r Report) Check(name CheckName) Check {
	for _, check := range r.Checks {
		if check.Name == name {
			return check
		}
	}
	return Check{Name: name, Outcome: NotCompared}
}
