package manifest

import (
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// SchemaVersion is the first schema_version of the manifest; see [Schemas] for all of them.
const SchemaVersion = "loopx_migration_manifest_v1"

// Phase is how far a migration has come. Package cutover defines the allowed transitions.
type Phase string

// The phases of a migration, in the order they happen.
const (
	PhaseNone         Phase = "none" // no migration is open
	PhasePlanned      Phase = "planned"
	PhaseFrozen       Phase = "frozen"
	PhaseImported     Phase = "imported"
	PhaseVerified     Phase = "verified"
	PhasePromoted     Phase = "promoted"
	PhaseTargetFenced Phase = "target_fenced" // a rollback has stopped writes to the target
	PhaseExported     Phase = "exported"      // the rollback's copy is complete and verified
	PhaseRolledBack   Phase = "rolled_back"
	PhaseAborted      Phase = "aborted"
)

// phaseDescriptions explains each phase for people.
var phaseDescriptions = map[Phase]string{
	PhaseNone:         "no migration of this goal is open",
	PhasePlanned:      "nothing is frozen yet",
	PhaseFrozen:       "the source is frozen, and its copy is not complete",
	PhaseImported:     "the copy is complete, but no comparison is recorded; compare records one with --confirm or --yes",
	PhaseVerified:     "the copy is compared, and not promoted yet",
	PhasePromoted:     "the goal was promoted",
	PhaseTargetFenced: "a rollback has begun",
	PhaseExported:     "a rollback has begun",
	PhaseRolledBack:   "the goal went back to its source",
	PhaseAborted:      "the last migration was aborted",
}

// Describe returns a description of the phase for people.
func (p Phase) Describe() string { return phaseDescriptions[p] }

// Closed reports whether there is no migration, or it was rolled back or aborted. A new migration may also
// begin after a promoted one, but that is not closed: it stays current until then, because only the current
// migration can be rolled back.
func (p Phase) Closed() bool {
	return p == PhaseNone || p == PhaseRolledBack || p == PhaseAborted
}

// Manifest is the record of one migration.
type Manifest struct {
	SchemaVersion string `json:"schema_version"`
	MigrationID   string `json:"migration_id"`
	GoalID        string `json:"goal_id"`
	Phase         Phase  `json:"phase"`
	// Previous is the id of the promoted migration that was current when this one began. It becomes
	// current again if this one is aborted.
	Previous    string        `json:"previous,omitempty"`
	Intent      *Intent       `json:"intent,omitempty"`
	Source      Binding       `json:"source"`
	Target      Binding       `json:"target"`
	Selector    Selector      `json:"original_selector"`
	Lead        *Ownership    `json:"lead,omitempty"` // set once the Goal has used a server; later migrations keep it
	Mode        *Mode         `json:"handoff_mode,omitempty"`
	Kept        *SavedCopy    `json:"kept_files,omitempty"`
	Retained    *Archive      `json:"retained_history,omitempty"`
	Copied      *Copied       `json:"copied_through,omitempty"`
	Following   *Following    `json:"following,omitempty"` // nil unless import --follow was used
	Verdicts    []Verdict     `json:"verdicts,omitempty"`
	Fence       *Fence        `json:"fence,omitempty"`
	Authority   *Declared     `json:"authority_binding,omitempty"`
	Translation *Revisions    `json:"revision_translation,omitempty"`
	Accepted    []Accepted    `json:"accepted,omitempty"`
	Tripwires   []Tripwire    `json:"tripwires,omitempty"`
	Promotion   *Promotion    `json:"promotion,omitempty"`
	Rollback    *Rollback     `json:"rollback,omitempty"`
	Export      *Export       `json:"export,omitempty"` // only while an export to Markdown files is open
	Steps       []Step        `json:"steps"`
	Undone      []Undone      `json:"undone,omitempty"`
	Incidents   []Incident    `json:"incidents,omitempty"`
	Quarantine  []Quarantined `json:"quarantine,omitempty"`
}

// Binding describes the source or the target of a migration: the store, and its history when it was
// recorded.
type Binding struct {
	Kind          authority.Kind     `json:"kind"`
	Format        authority.Format   `json:"format,omitempty"`
	Identity      authority.Identity `json:"store_identity"`
	Tenant        string             `json:"tenant_id,omitempty"`
	Elsewhere     bool               `json:"elsewhere,omitempty"` // at the non-default path in host.json
	Revision      authority.Revision `json:"revision,omitempty"`
	Cursor        authority.Cursor   `json:"cursor"`
	LogicalDigest authority.Digest   `json:"logical_digest"`
	HeadDigest    authority.Digest   `json:"head_digest"`
	FieldManifest authority.Digest   `json:"field_manifest"` // of the head's contract_fields
	Transactions  uint64             `json:"transactions"`
	Events        uint64             `json:"events"`
	Receipts      uint64             `json:"receipts"`
	Bytes         int64              `json:"bytes,omitempty"`
	End           authority.Bookmark `json:"end"`
}

// Selector is LoopX's selector as it was before the migration.
type Selector struct {
	Present bool   `json:"present"`
	Text    string `json:"text,omitempty"` // byte for byte
}

// Intent describes a command that has begun and not finished. It is saved in the manifest before the
// command's first change, and removed when its result is recorded.
type Intent struct {
	Command     string           `json:"command"`
	OperationID string           `json:"operation_id"`
	Fingerprint authority.Digest `json:"fingerprint"`
	Principal   string           `json:"principal"`
	PlanDigest  authority.Digest `json:"plan_digest"`
	// MaxStallMillis is the limit on a cutover's downtime, kept for resume.
	MaxStallMillis int64 `json:"max_stall_ms,omitempty"`
	// Through is the source's last commit at the time of the plan. The history that is read behind the
	// fence must contain this commit.
	Through authority.Bookmark `json:"through,omitzero"`
	Parity  Parity             `json:"parity,omitzero"`
	// UpgradeJournal is set for a rollback that converts a journal from format v0 to v1.
	UpgradeJournal bool `json:"upgrade_journal,omitempty"`
	// OldestFormats is set for a command that writes formats for an earlier LoopX release. An import of
	// Markdown files then uses the oldest writer fence and field list, and a rollback converts a journal
	// from format v1 to v0.
	OldestFormats bool      `json:"oldest_formats,omitempty"`
	At            time.Time `json:"at"`
}

// Parity holds the options that were given for the comparison of source and target.
type Parity struct {
	MinimumOperations uint64   `json:"minimum_operations,omitempty"`
	RequireEventKinds []string `json:"require_event_kinds,omitempty"`
	PageSizes         []int    `json:"page_sizes,omitempty"`
}

// IsZero reports whether all options have their defaults.
func (p Parity) IsZero() bool {
	return p.MinimumOperations == 0 && len(p.RequireEventKinds) == 0 && len(p.PageSizes) == 0
}

// Copied records how far a source that is still live has been copied to the candidate.
type Copied struct {
	Bookmark     authority.Bookmark `json:"bookmark"`      // the last copied commit of the source
	TargetDigest authority.Digest   `json:"target_digest"` // the candidate's logical digest up to that commit
}

// Following records when import --follow began to keep the candidate up to date.
type Following struct {
	Since    authority.Cursor   `json:"since"`    // the last commit that was copied before following began
	Revision authority.Revision `json:"revision"` // of that commit in the source
	At       time.Time          `json:"at"`
	// Candidate is a fingerprint of the candidate when it was last verified: the size and modification
	// time of its file, or the versions of its rows in a server.
	Candidate string `json:"candidate,omitempty"`
}

// Verdict is the recorded result of a comparison of source and target.
type Verdict struct {
	Cursor   authority.Cursor   `json:"cursor"`
	Revision authority.Revision `json:"revision"`
	Logical  authority.Digest   `json:"logical_digest"`
	Report   authority.Digest   `json:"report_digest"`
	Passed   bool               `json:"passed"`
	At       time.Time          `json:"at"`
}

// Fence records the freeze of the source, and the test writes that verified it.
type Fence struct {
	ID       string    `json:"fence_id"`
	FrozenAt time.Time `json:"frozen_at"`
	// Import identifies the writer fence, if the migration engaged one for Markdown files.
	Import *Import `json:"cold_import,omitempty"`
	Probes []Probe `json:"probes,omitempty"`
	// Consumers records how far each consumer had read when the source was frozen, or just before.
	Consumers []Consumer `json:"consumers,omitempty"`
}

// Consumer is a program that follows the Goal's commits. Cursor is the last commit that it has processed,
// after which it continues.
type Consumer struct {
	Name   string           `json:"name"`
	Cursor authority.Cursor `json:"cursor"`
}

// Import identifies the operation that imports Markdown files into a store, and its plan.
type Import struct {
	OperationID string           `json:"operation_id"`
	PlanDigest  authority.Digest `json:"plan_digest"`
}

// SavedCopy describes the saved copy of the Markdown files as they were at the freeze.
type SavedCopy struct {
	Where  string           `json:"where"` // relative to the runtime root
	SHA256 authority.Digest `json:"sha256"`
	// Files is the digest of the data that writers keep in the files. State is the digest of the state
	// file.
	Files  authority.Digest `json:"files_digest"`
	State  authority.Digest `json:"state_digest"`
	Leases int              `json:"lease_files"`
}

// Mode is the Goal's handoff mode in its Markdown files (From) and in the store (To). The files keep their
// own mode, so a rollback restores it.
type Mode struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// Archive describes the archive that keeps a Goal's history after a rollback to Markdown files, which
// cannot store a history. A later migration starts with that history.
type Archive struct {
	Where   string           `json:"where"`  // relative to the runtime root
	SHA256  authority.Digest `json:"sha256"` // the digest of the seal, which covers every line
	Cursor  authority.Cursor `json:"cursor"`
	Logical authority.Digest `json:"logical_digest"`
}

// Probe is a test write that the fence had to refuse. By is "loopx" or "model".
type Probe struct {
	By      string    `json:"by"`
	Arm     string    `json:"arm"`
	Refused bool      `json:"refused"`
	Answer  string    `json:"answer"` // the reason code of the refusal
	At      time.Time `json:"at"`
}

// Declared identifies the store that a promotion made the authority.
type Declared struct {
	Profile      string             `json:"provider_profile"` // as in LoopX's labels: sqlite_v0
	Identity     authority.Identity `json:"store_identity"`
	Fields       authority.Digest   `json:"field_manifest"`
	OperationID  string             `json:"promotion_operation_id"`
	At           time.Time          `json:"at"`
	SourceDigest authority.Digest   `json:"source_digest"`
}

// Revisions says how provider revisions of the source translate to the target's.
type Revisions struct {
	Rule   string           `json:"rule"`
	Count  uint64           `json:"count"`
	Digest authority.Digest `json:"digest"` // SHA-256 of the list in translation/<id>.jsonl
}

// Accepted records that a named person accepted a hold, and why.
type Accepted struct {
	Hold   string `json:"hold"`
	Record string `json:"record"`
	Owner  string `json:"owner"`
	Reason string `json:"reason"`
	Detail string `json:"detail,omitempty"` // the hold's description
	// OperationID is the one command to which the acceptance applies.
	OperationID string `json:"operation_id,omitempty"`
}

// Tripwire records the last commit of a retired store, so that a later write to it can be detected.
type Tripwire struct {
	Kind     authority.Kind     `json:"kind"`
	Identity authority.Identity `json:"store_identity"`
	Cursor   authority.Cursor   `json:"cursor"`
	Revision authority.Revision `json:"revision"`
	Logical  authority.Digest   `json:"logical_digest"`
	Where    string             `json:"where"` // relative to the runtime root
}

// Promotion records when the target became the authority.
type Promotion struct {
	OperationID string    `json:"operation_id"`
	PublishedAt time.Time `json:"published_at"`
	// StallMillis is the downtime, from freezing the selector to publishing the new one.
	StallMillis int64 `json:"stall_ms"`
	// FullReread is set once both histories have been read in full after the publication, and they agree.
	// It is also set if the promotion ends without that: the retired source is lost, or the Goal has moved on.
	// It thus marks the promotion as finished, after which the steps run in the direction of a rollback.
	FullReread bool `json:"full_reread"`
	// Consumers records how far each consumer has read in the target.
	Consumers []Consumer `json:"consumers,omitempty"`
}

// Rollback records the return to the source after a promotion.
type Rollback struct {
	OperationID    string           `json:"operation_id"`
	FenceID        string           `json:"fence_id"`
	FrozenAt       time.Time        `json:"frozen_at"`
	RolledBackFrom Binding          `json:"rolled_back_from"`
	Exported       uint64           `json:"exported_transactions"`
	Report         authority.Digest `json:"report_digest"`
	Archive        *Archive         `json:"archive,omitempty"` // set if the source cannot store the history
	RestoredAt     time.Time        `json:"restored_at,omitzero"`
	StallMillis    int64            `json:"stall_ms,omitempty"`
}

// Incident records a violation of a migration's guarantees that was detected.
type Incident struct {
	Code   string           `json:"code"`
	Cursor authority.Cursor `json:"cursor,omitempty"`
	Detail string           `json:"detail"`
	At     time.Time        `json:"at"`
}

// Quarantined is a store that was taken out of use and kept.
type Quarantined struct {
	Kind     authority.Kind     `json:"kind"`
	Identity authority.Identity `json:"store_identity"`
	// Where is the store's path, relative to the runtime root. For a store in a database server it is the
	// kind:id under which the database keeps it.
	Where string `json:"where"`
	// SHA256 and Bytes describe the store's file. For a store in a database server, SHA256 is the last
	// checksum in the chain over its rows (zero without rows), and Cursor is the row of that checksum.
	SHA256 authority.Digest `json:"sha256"`
	Bytes  int64            `json:"bytes"`
	Cursor authority.Cursor `json:"cursor,omitempty"`
	Why    string           `json:"why"`
	At     time.Time        `json:"at"`
}

// Step is one finished command. Digest covers all other fields, and through Previous all earlier steps.
type Step struct {
	Seq         int               `json:"seq"`
	Command     string            `json:"command"`
	OperationID string            `json:"operation_id"`
	Fingerprint authority.Digest  `json:"fingerprint"`
	Principal   string            `json:"principal"`             // who started the command
	FinishedBy  string            `json:"finished_by,omitempty"` // who resumed it, if that was another principal
	Actor       string            `json:"actor,omitempty"`
	Phase       Phase             `json:"phase"` // the phase after the command
	StartedAt   time.Time         `json:"started_at"`
	FinishedAt  time.Time         `json:"finished_at"`
	ResumedAt   time.Time         `json:"resumed_at,omitzero"`    // when it was resumed after an interruption
	MaxStall    int64             `json:"max_stall_ms,omitempty"` // the limit on downtime; 0 for none
	Facts       map[string]string `json:"facts,omitempty"`
	Evidence    map[string]string `json:"evidence,omitempty"` // digests, by name
	Previous    authority.Digest  `json:"previous"`
	Digest      authority.Digest  `json:"digest"`
}

// RetainedArchive returns the archive of the history with which the next migration of the Markdown files
// starts, or nil. That is the history which the last rollback could not write to the files, even if a
// migration has been aborted since.
func (m *Manifest) RetainedArchive() *Archive {
	switch {
	case m == nil:
		return nil
	case m.Phase == PhaseRolledBack && m.Rollback != nil && m.Rollback.Archive != nil:
		return m.Rollback.Archive
	}
	return m.Retained
}

// AddStep appends a step, and links it to the previous one by its digest.
func (m *Manifest) AddStep(s Step) error {
	s.Seq = len(m.Steps) + 1
	if s.Seq > 1 {
		s.Previous = m.Steps[s.Seq-2].Digest
	}
	s.Digest = authority.Digest{}
	digest, err := DigestOf(s)
	if err != nil {
		return err
	}
	s.Digest = digest
	m.Steps = append(m.Steps, s)
	return nil
}

// VerifySteps verifies the numbers and the chain of digests of the steps.
func (m *Manifest) VerifySteps() error {
	var previous authority.Digest
	for i, s := range m.Steps {
		claimed := s.Digest
		s.Digest = authority.Digest{}
		digest, err := DigestOf(s)
		if err != nil {
			return err
		}
		if s.Seq != i+1 || s.Previous != previous || digest != claimed {
			return &TamperedError{
				File:   "manifest.json",
				Detail: fmt.Sprintf("step %d does not follow from the one before", i+1),
			}
		}
		previous = claimed
	}
	return nil
}

// StepOf returns the finished step of a principal's operation, or nil.
func (m *Manifest) StepOf(principal, operationID string) *Step {
	for i := range m.Steps {
		if m.Steps[i].OperationID == operationID && m.Steps[i].Principal == principal {
			return &m.Steps[i]
		}
	}
	return nil
}
