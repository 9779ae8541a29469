package markdown

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// KeptSchema is the schema_version of an encoded Kept.
const KeptSchema = "loopx_migrate_kept_files_v1"

// keptSchemaV2 adds oldest_contract. A document without that key stays at version 1.
const keptSchemaV2 = "loopx_migrate_kept_files_v2"

// Kept is a saved copy of a Goal's Markdown files. It is stored as one JSON document, with the bytes in
// base64, so that it can be written atomically.
type Kept struct {
	Files Files
	// OperationID and Plan identify the import for which the copy was saved.
	OperationID string
	Plan        authority.Digest
	// Over is the digest of the files that this copy is to replace, and Changed lists the lease files
	// that differ from them. Both are empty if it replaces nothing.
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

// Encode returns the JSON document. It omits the lock holder, which is transient.
func (k Kept) Encode() ([]byte, error) {
	doc := keptDocument{Schema: KeptSchema, Goal: k.Files.Goal, OperationID: k.OperationID, Plan: k.Plan, Over: k.Over, Changed: k.Changed,
		Mode: k.Files.Mode, State: k.Files.State[:0], StateMissing: k.Files.StateMissing, EventLogs: k.Files.EventLogs,
		Leases: k.Files.Leases, LifecycleFences: k.Files.LifecycleFences, Validations: k.Files.Validations}
	if k.OldestContract {
		doc.Schema, doc.OldestContract = keptSchemaV2, true
	}
	text, err := json.MarshalIndent(doc, "", " ")
	return insertState(append(text, '\n'), k.Files.State), err
}

// stateOpening precedes the state file in a document. No JSON string can contain it. The state file bypasses
// encoding/json, whose scanner takes ten times as long as base64 itself.
const stateOpening = "\n \"state_base64\": \""

// insertState puts a state file into a document that has an empty one.
func insertState(text, state []byte) []byte {
	before, after, found := bytes.Cut(text, []byte(stateOpening))
	if !found { // a missing state file is null
		return text
	}
	out := make([]byte, 0, len(text)+base64.StdEncoding.EncodedLen(len(state)))
	out = append(append(out, before...), stateOpening...)
	out = base64.StdEncoding.AppendEncode(out, state)
	return append(out, after...)
}

// cutState is the reverse of insertState. A state file that is spelled otherwise stays in the document.
func cutState(text []byte) (rest, state []byte) {
	before, after, _ := bytes.Cut(text, []byte(stateOpening))
	end := bytes.IndexByte(after, '"')
	if end < 0 {
		return text, nil
	}
	state, err := base64.StdEncoding.AppendDecode(nil, after[:end])
	if err != nil || base64.StdEncoding.EncodedLen(len(state)) != end { // the decoder skips line breaks; JSON does not
		return text, nil
	}
	return slices.Concat(before, []byte(stateOpening), after[end:]), state
}

// ErrKept means that a document is not an encoded Kept.
var ErrKept = errors.New("no document of kept files")

// DecodeKept reads a document that Encode wrote.
func DecodeKept(text []byte) (Kept, error) {
	var doc keptDocument
	text, state := cutState(text)
	if err := canonical.DecodeStrict(text, &doc); err != nil {
		return Kept{}, errors.Join(ErrKept, err)
	}
	if len(state) > 0 {
		doc.State = state
	}
	if doc.Schema != KeptSchema && doc.Schema != keptSchemaV2 || doc.Goal == "" {
		return Kept{}, ErrKept
	}
	return Kept{OperationID: doc.OperationID, Plan: doc.Plan, Over: doc.Over, Changed: doc.Changed, OldestContract: doc.OldestContract,
		Files: Files{Goal: doc.Goal, Mode: doc.Mode, State: doc.State, StateMissing: doc.StateMissing, EventLogs: doc.EventLogs,
			Leases: doc.Leases, LifecycleFences: doc.LifecycleFences, Validations: doc.Validations}}, nil
}

// With returns the files as they are after the result of Return is written over them.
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

// KeepsOutside reports whether the state file live still has every line of the rows in kept that cannot
// be imported. The earlier rows of a recurring Todo do not count, since RemoveCopies takes them. It returns false
// if either file cannot be parsed.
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
	for i := range lineSetOf(old.rowsLeftBehind()) {
		line := before.lineText(i)
		if have[line]--; have[line] < 0 {
			return false
		}
	}
	return true
}

// SameNarrative reports whether two state files differ only in Todos, their sections' headings and
// markers, and blank lines. It returns false if either file cannot be parsed.
func SameNarrative(a, b []byte) bool {
	x, okX := Parse(a).narrativeText()
	y, okY := Parse(b).narrativeText()
	return okX && okY && bytes.Equal(x, y)
}

// narrativeText returns the lines that are not blank, not part of a Todo, and not generated by Display.
func (d *Document) narrativeText() ([]byte, bool) {
	listing, err := d.Read(Later)
	if err != nil {
		return nil, false
	}
	machine := lineSetOf(listing.Rows)
	var told []byte
	for i := range d.lines {
		line := d.lineText(i)
		shown := d.isVisible(Later, i) && (hasPrefix(line, watermarkPrefix) || hasPrefix(line, regionPrefix) || d.isLaterComment(i) ||
			line == "## "+HeadingUser || line == "## "+HeadingAgent || line == "## "+HeadingArchive)
		if !machine[i] && !shown && strip(line) != "" {
			told = append(append(told, line...), '\n')
		}
	}
	return told, true
}
