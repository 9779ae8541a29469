package evidence

import (
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// The schema versions of a Rehearsal. Each is judged by its own rules.
const (
	// RehearsalSchema is what releases up to 0.9.0 wrote. It can pass without a commit, a receipt or a scan.
	RehearsalSchema = "loopx_migrate_rehearsal_v1"
	// RehearsalSchemaV2 is what releases up to 0.13.0 wrote. It says only in words what was not checked.
	RehearsalSchemaV2 = "loopx_migrate_rehearsal_v2"
	// RehearsalSchemaV3 is what this release writes.
	RehearsalSchemaV3 = "loopx_migrate_rehearsal_v3"
)

// Result is the overall result of a rehearsal.
type Result string

// The results. Only Passed is a success.
const (
	// Passed means that every check is equal or accepted, every planted difference was found, the source was not
	// changed and the rollback was verified.
	Passed Result = "passed"
	// Failed: something differs, a planted difference was missed, or the source changed.
	Failed Result = "failed"
	// Incomplete means that nothing differs, but the rehearsal did not finish, compared too little, or its
	// Markdown files changed meanwhile.
	Incomplete Result = "incomplete"
)

// Rehearsal is the result of one rehearsal: ids, counts, times and digests. It is
// stored and shared as JSON; times are UTC, durations whole milliseconds.
type Rehearsal struct {
	SchemaVersion string    `json:"schema_version"` // RehearsalSchemaV3, or an earlier one
	RehearsalID   string    `json:"rehearsal_id"`
	GoalID        string    `json:"goal_id"`
	StartedAt     time.Time `json:"started_at"`
	FinishedAt    time.Time `json:"finished_at"`
	Result        Result    `json:"result"`
	// Reasons say in a sentence each why the result is not Passed.
	Reasons []string `json:"reasons,omitempty"`
	// OddArm and First name the arm at fault and the first difference, where there is one.
	OddArm string             `json:"odd_arm,omitempty"`
	First  *parity.Difference `json:"first_difference,omitempty"`
	// Holds are those that ended an arm. They are for the terminal; NotChecked has their codes.
	Holds []manifest.Hold `json:"-"`
	// Refused are the refused operations of a workload file. They are for its author; Workload has their counts.
	Refused []RefusedOperation `json:"-"`

	Plan        RehearsedPlan   `json:"plan"`
	Source      RehearsedSource `json:"source"`
	Workload    Workload        `json:"workload"`
	Arms        []RehearsedArm  `json:"arms"`
	Phases      []Phase         `json:"phases"`
	Stalls      []Stall         `json:"write_stalls"`
	WayBack     []WayBack       `json:"way_back"`
	Verdicts    []CheckVerdict  `json:"verdicts"`
	Planted     []Planted       `json:"planted_differences"`
	Probes      []NamedProbe    `json:"probes,omitempty"`
	Rates       []Series        `json:"rates,omitempty"`
	Latencies   []Latency       `json:"latencies,omitempty"`
	Growth      []Series        `json:"history_growth,omitempty"`
	Accepted    []AcceptedUse   `json:"accepted_differences,omitempty"`
	NotChecked  []NotChecked    `json:"not_checked"`
	Environment Environment     `json:"environment"`
}

// RehearsedPlan is the migration that the rehearsal is valid for: this source to these kinds of target. Any other
// plan counts as not rehearsed.
type RehearsedPlan struct {
	SourceKind     authority.Kind     `json:"source_kind"`
	SourceIdentity authority.Identity `json:"source_store_identity"`
	Cursor         authority.Cursor   `json:"cursor"`
	Revision       authority.Revision `json:"revision"`
	LogicalDigest  authority.Digest   `json:"logical_digest"`
	Targets        []authority.Kind   `json:"target_kinds"`
	// PlanDigest is the plan digest as sha256:HEX, if the engine reported one.
	PlanDigest string `json:"plan_digest,omitempty"`
	// HandoffMode is the mode in which the copies began to work. Version 1 does not record it.
	HandoffMode string `json:"handoff_mode,omitempty"`
}

// RehearsedSource describes the source that was copied, with the evidence that the rehearsal did not change it.
type RehearsedSource struct {
	Format       authority.Format `json:"format,omitempty"`
	Transactions uint64           `json:"transactions"`
	Bytes        int64            `json:"bytes"`
	// TreeBefore and TreeAfter are digests over names, modes and bytes of everything
	// below the source's folder.
	TreeBefore authority.Digest `json:"tree_before"`
	TreeAfter  authority.Digest `json:"tree_after"`
	// Meanwhile counts the commits that agents made after the source was copied, provided that nothing else changed it.
	Meanwhile uint64 `json:"commits_meanwhile,omitempty"`
	// SameHistory says that files changed, but neither the history nor the Todos and leases of Markdown files: a
	// database was closed, or an agent wrote to a log.
	SameHistory bool `json:"same_history,omitempty"`
}

// LeftAlone reports whether the source is unchanged, apart from commits by its agents.
func (s RehearsedSource) LeftAlone() bool {
	return s.TreeBefore == s.TreeAfter || s.Meanwhile > 0 || s.SameHistory
}

// Workload describes the operations that were run on every arm.
type Workload struct {
	Name   string           `json:"name"`
	Origin string           `json:"origin"` // built_in, recorded or file
	SHA256 authority.Digest `json:"sha256"` // of the operations in order
	// Operations counts by verb: claim, lease_acquire, complete, archive, replay, conflict ...
	Operations map[string]uint64 `json:"operations"`
	Todos      uint64            `json:"todos,omitempty"`
	Leases     uint64            `json:"leases,omitempty"`
	// Outcomes is nil in version 1, and if no arm finished the workload.
	Outcomes *WorkloadOutcomes `json:"outcomes,omitempty"`
}

// WorkloadOutcomes counts a workload's operations by their answer on one arm. Replays and reads are neither applied
// nor refused.
type WorkloadOutcomes struct {
	Applied uint64 `json:"applied"` // each made one commit
	Refused uint64 `json:"refused"`
	// Refusals counts the refused operations by reason code.
	Refusals map[string]uint64 `json:"refusals,omitempty"`
}

// RefusedOperation is a line of a workload file whose operation was refused.
type RefusedOperation struct {
	Line   int    `json:"line"`
	Verb   string `json:"op"`
	Reason string `json:"reason_code"`
	Detail string `json:"detail,omitempty"`
	// UnknownFields are those in its set and clear that no operation can change.
	UnknownFields []string `json:"unknown_fields,omitempty"`
}

// RehearsedArm is one store of the rehearsal in its final state.
type RehearsedArm struct {
	Name string         `json:"arm"`
	Kind authority.Kind `json:"kind"`
	// Added says that the rehearsal added this arm to have a second history. It is not among the plan's targets.
	Added bool `json:"added,omitempty"`
	// Driver says what ran the arm's operations: "model" for package coordination, or "loopx" in results of
	// earlier releases, which ran LoopX's command line on Markdown files.
	Driver        string `json:"driver"`
	DriverVersion string `json:"driver_version,omitempty"`
	// Projection names the compatibility projection of an arm without a journal.
	Projection    string             `json:"compatibility_projection,omitempty"`
	Format        authority.Format   `json:"format,omitempty"`
	Identity      authority.Identity `json:"store_identity,omitempty"`
	Cursor        authority.Cursor   `json:"cursor,omitempty"`
	Transactions  uint64             `json:"transactions"`
	Events        uint64             `json:"events"`
	Receipts      uint64             `json:"receipts"`
	Bytes         int64              `json:"bytes,omitempty"`
	HeadDigest    authority.Digest   `json:"head_sha256"`
	LogicalDigest authority.Digest   `json:"logical_sha256,omitzero"`
	// ReceiptsCompared and RowsScanned count the receipts and rows that the checks visited.
	ReceiptsCompared uint64 `json:"receipts_compared"`
	RowsScanned      uint64 `json:"rows_scanned"`
}

// Phase is one timed step of one arm.
type Phase struct {
	Arm  string `json:"arm"`
	Name string `json:"phase"` // inspect, freeze, import, compare, promote, work, rollback ...
	// StartMillis counts from the rehearsal's StartedAt.
	StartMillis    int64 `json:"start_ms"`
	DurationMillis int64 `json:"duration_ms"`
	Failed         bool  `json:"failed,omitempty"`
	// Differs says that a failed phase failed because it found a difference.
	Differs bool `json:"differs,omitempty"`
	// Error is the full error of a failed phase. It may name paths and servers, so it is shown only on the
	// terminal; NotChecked has the part that may be shared.
	Error string `json:"-"`
	// Err is the error that Error describes. It is not stored either.
	Err error `json:"-"`
}

// Stall is a period in which no store took writes, from freezing the selector to publishing the new one.
type Stall struct {
	Arm string `json:"arm"`
	// Phase is where it happened: cutover, promote or rollback.
	Phase           string `json:"phase"`
	StartMillis     int64  `json:"start_ms"`
	DurationMillis  int64  `json:"duration_ms"`
	PredictedMillis int64  `json:"predicted_ms,omitempty"`
	BudgetMillis    int64  `json:"budget_ms,omitempty"`
}

// WayBack is the result of one rehearsed rollback.
type WayBack struct {
	Arm            string `json:"arm"`
	Proved         bool   `json:"proved"`
	DurationMillis int64  `json:"duration_ms"`
	// Exported counts the transactions that only the target had.
	Exported uint64 `json:"exported_transactions"`
	// NotCompared says that the rollback finished, but the control had failed.
	NotCompared bool `json:"not_compared,omitempty"`
}

// CheckVerdict is the verdict of one check over some arms.
type CheckVerdict struct {
	// By names the checker: "parity", "witness" (the independent second reader), "rehearsal", "loopx", or
	// "gateway" in place of LoopX's PostgreSQL adapter.
	By       string         `json:"by"`
	Check    string         `json:"check"`
	Arms     []string       `json:"arms"`
	Outcome  parity.Outcome `json:"outcome"`
	Compared uint64         `json:"compared"`
	// Total counts all differences; Differences lists the first of them.
	Total       uint64              `json:"differences_total"`
	Differences []parity.Difference `json:"differences,omitempty"`
	// Accepted counts the differences that do not fail the rehearsal.
	Accepted uint64   `json:"accepted,omitempty"`
	Notes    []string `json:"notes,omitempty"`
	// Commands are the commands of LoopX that ran, and whose effects were judged. Version 2 has them in Notes.
	Commands []string `json:"commands,omitempty"`
	// Requests is set if the check sent LoopX requests that must not commit.
	Requests *ProbedRequests `json:"requests,omitempty"`
	// Diff is a short unified diff of the first commit that differs. It may contain Todo text, and is for the
	// terminal only.
	Diff string `json:"-"`
}

// ProbedRequests counts the wrong and the repeated requests that the installed LoopX got.
type ProbedRequests struct {
	Refused  uint64 `json:"refused"`  // wrong requests that it refused
	Repeated uint64 `json:"repeated"` // repeated or idle requests that changed nothing
	Omitted  uint64 `json:"omitted"`  // requests that only a strict rehearsal sends
}

// Planted is a difference that was made on purpose, on a copy.
type Planted struct {
	Name   string           `json:"planted"` // dropped_transaction, swapped_transactions ...
	Arm    string           `json:"arm"`     // the arm whose format the copy had
	Cursor authority.Cursor `json:"cursor,omitempty"`
	Found  bool             `json:"found"`
	// FoundBy and FoundAt are the check that found it and where.
	FoundBy string           `json:"found_by,omitempty"`
	FoundAt authority.Cursor `json:"found_at,omitempty"`
	Field   string           `json:"field,omitempty"`
}

// NamedProbe is a test write against a fence, with the phase in which it was made.
type NamedProbe struct {
	Phase string `json:"phase"`
	manifest.Probe
}

// Series is a curve for a plot. X and Y name its axes.
type Series struct {
	Arm    string       `json:"arm"`
	Name   string       `json:"name"` // import_rate, history_bytes ...
	X      string       `json:"x"`    // with unit: seconds, transactions
	Y      string       `json:"y"`    // with unit: transactions per second, bytes
	Points [][2]float64 `json:"points"`
}

// Latency is how long one kind of operation took on one arm, in microseconds.
type Latency struct {
	Arm       string `json:"arm"`
	Operation string `json:"operation"`
	Count     uint64 `json:"count"`
	P50Micros int64  `json:"p50_us"`
	P95Micros int64  `json:"p95_us"`
	P99Micros int64  `json:"p99_us"`
	MaxMicros int64  `json:"max_us"`
}

// LatencyOf summarizes the durations of an operation; took must not be empty. Percentiles use the nearest-rank method.
func LatencyOf(arm, operation string, took []time.Duration) Latency {
	sorted := slices.Sorted(slices.Values(took))
	rank := func(percent int) int64 { return sorted[(len(sorted)*percent+99)/100-1].Microseconds() }
	return Latency{Arm: arm, Operation: operation, Count: uint64(len(sorted)),
		P50Micros: rank(50), P95Micros: rank(95), P99Micros: rank(99), MaxMicros: rank(100)}
}

// AcceptedUse is an accepted difference and how often it was needed.
type AcceptedUse struct {
	ID    string `json:"id"`
	Owner string `json:"owner"`
	Used  uint64 `json:"used"`
}

// NotChecked is something that the rehearsal did not verify, and why.
type NotChecked struct {
	What string `json:"what"`
	Why  string `json:"why"`

	// The remaining fields are new in version 3.
	Kind    UncheckedKind `json:"kind,omitempty"`
	Arm     string        `json:"arm,omitempty"`
	Command string        `json:"command,omitempty"` // set for UncheckedCommand
	// Required says that a strict rehearsal must check it.
	Required bool `json:"required,omitempty"`
}

// UncheckedKind classifies an entry of NotChecked. It is empty for one that only informs.
type UncheckedKind string

// UncheckedObstacle is a hold that did not stop the copies, and that the real move cannot accept.
const UncheckedObstacle UncheckedKind = "obstacle"

// The parts of LoopX that a strict rehearsal can require.
const (
	UncheckedLoopX     UncheckedKind = "loopx"      // all of it
	UncheckedStoreCode UncheckedKind = "store_code" // a store's class, or the selector
	UncheckedSchema    UncheckedKind = "schema"     // the installation of its PostgreSQL schema
	UncheckedWork      UncheckedKind = "work"       // all commands on one arm
	UncheckedCommand   UncheckedKind = "command"    // one command on one arm
)

// Environment describes the program and machine, as far as they affect timings and formats.
type Environment struct {
	Program    string `json:"program"` // loopx-migrate and its version
	Revision   string `json:"vcs_revision,omitempty"`
	Go         string `json:"go"`
	Platform   string `json:"platform"` // linux/amd64
	CPUs       int    `json:"cpus"`
	SQLite     string `json:"sqlite,omitempty"`
	PostgreSQL string `json:"postgresql,omitempty"`
	LoopX      string `json:"loopx,omitempty"`
	FileSystem string `json:"file_system,omitempty"`
}

// Build identifies the program and its source revision. A promotion requires a rehearsal by the same build.
func (e Environment) Build() string {
	if strings.HasPrefix(e.Program, "loopx-migrate v") && !strings.HasSuffix(e.Program, "+dirty") {
		return e.Program + " " // a module version implies the revision, which a library cannot learn otherwise
	}
	return e.Program + " " + e.Revision
}
