package legacy

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// KeptSchema is the schema_version of a document of kept files.
const KeptSchema = "loopx_migrate_kept_files_v1"

// keptSchemaV2 adds oldest_contract. A document without that key stays at version 1.
const keptSchemaV2 = "loopx_migrate_kept_files_v2"

// Kept are the legacy files of a Goal as they were at one moment, in one document
// (JSON, bytes in base64), so that they appear under their name all at once or not at all.
type Kept struct {
	Files Files
	// OperationID and Plan name the import that they were kept for.
	OperationID string
	Plan        authority.Digest
	// Over is the digest of the files that these are to replace, and Changed are the
	// lease files that differ; empty for files that replace none.
	Over    authority.Digest
	Changed []string
	// OldestContract makes the imported head declare the shortest released field list that covers its Todos.
	OldestContract bool
}

type keptDocument struct {
	Schema          string           `json:"schema_version"`
	Goal            string           `json:"goal_id"`
	OperationID     string           `json:"operation_id"`
	Plan            authority.Digest `json:"plan_sha256"`
	Over            authority.Digest `json:"over"`
	Changed         []string         `json:"changed,omitempty"`
	OldestContract  bool             `json:"oldest_contract,omitempty"`
	Mode            string           `json:"handoff_mode,omitempty"`
	State           []byte           `json:"state_base64"`
	StateMissing    bool             `json:"state_missing,omitempty"`
	Leases          []LeaseEntry     `json:"leases,omitempty"`
	LifecycleFences []LeaseEntry     `json:"lifecycle_fences,omitempty"`
	Validations     []LeaseEntry     `json:"validations,omitempty"`
	EventLogs       []EventLog       `json:"event_logs,omitempty"`
}

// Encode spells the document. The holder of a lock is of the moment and not kept.
func (k Kept) Encode() ([]byte, error) {
	doc := keptDocument{Schema: KeptSchema, Goal: k.Files.Goal, OperationID: k.OperationID, Plan: k.Plan, Over: k.Over, Changed: k.Changed,
		Mode: k.Files.Mode, State: k.Files.State, StateMissing: k.Files.StateMissing, EventLogs: k.Files.EventLogs,
		Leases: k.Files.Leases, LifecycleFences: k.Files.LifecycleFences, Validations: k.Files.Validations}
	if k.OldestContract {
		doc.Schema, doc.OldestContract = keptSchemaV2, true
	}
	text, err := json.MarshalIndent(doc, "", " ")
	return append(text, '\n'), err
}

// ErrKept refuses a document that holds no kept files.
var ErrKept = errors.New("no document of kept files")

// DecodeKept reads a document that Encode spelled.
func DecodeKept(text []byte) (Kept, error) {
	var doc keptDocument
	if err := canonical.DecodeStrict(text, &doc); err != nil {
		return Kept{}, errors.Join(ErrKept, err)
	}
	if doc.Schema != KeptSchema && doc.Schema != keptSchemaV2 || doc.Goal == "" {
		return Kept{}, ErrKept
	}
	return Kept{OperationID: doc.OperationID, Plan: doc.Plan, Over: doc.Over, Changed: doc.Changed, OldestContract: doc.OldestContract,
		Files: Files{Goal: doc.Goal, Mode: doc.Mode, State: doc.State, StateMissing: doc.StateMissing, EventLogs: doc.EventLogs,
			Leases: doc.Leases, LifecycleFences: doc.LifecycleFences, Validations: doc.Validations}}, nil
}

// With are the files after a way back was laid over them.
func (f Files) With(r Returned) Files {
	f.State, f.StateMissing = r.State, false
	f.Leases = overlayFiles(f.Leases, r.Leases)
	return f
}

// Lease returns the file of that name in the lease folder.
func (f Files) Lease(name string) (LeaseEntry, bool) {
	for _, e := range f.Leases {
		if e.Name == name {
			return e, true
		}
	}
	return LeaseEntry{}, false
}

// KeepsOutside reports whether every line of rows that no head has, as they stand in
// kept, stands in live too; false for files that cannot be read.
func KeepsOutside(kept, live []byte) bool {
	before, after := Parse(kept), Parse(live)
	old, err := before.Read(Later)
	if err != nil {
		return false
	}
	if _, err := after.Read(Later); err != nil {
		return false
	}
	have := map[string]int{}
	for i := range after.lines {
		have[after.lineText(i)]++
	}
	for i := range lineSetOf(slices.DeleteFunc(old.Rows, (*Row).isImportable)) {
		line := before.lineText(i)
		if have[line]--; have[line] < 0 {
			return false
		}
	}
	return true
}

// SameNarrative reports whether two state files differ in nothing but Todos, what marks
// their sections, and blank lines; false for files that cannot be read.
func SameNarrative(a, b []byte) bool {
	x, okX := Parse(a).narrativeText()
	y, okY := Parse(b).narrativeText()
	return okX && okY && bytes.Equal(x, y)
}

// narrativeText are the lines that are neither of a Todo nor made by a display nor blank.
func (d *Document) narrativeText() ([]byte, bool) {
	listing, err := d.Read(Later)
	if err != nil {
		return nil, false
	}
	machine := lineSetOf(listing.Rows)
	var told []byte
	for i := range d.lines {
		line := d.lineText(i)
		shown := d.isVisible(Later, i) && (hasPrefix(line, watermarkPrefix) || hasPrefix(line, regionPrefix) ||
			line == "## "+HeadingUser || line == "## "+HeadingAgent || line == "## "+HeadingArchive)
		if !machine[i] && !shown && strip(line) != "" {
			told = append(append(told, line...), '\n')
		}
	}
	return told, true
}
