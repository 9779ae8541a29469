package markdown

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Returned is the result of Return: the Markdown files for a head.
type Returned struct {
	State []byte
	// Leases are the lease files to write. The folder's other files stay unchanged.
	Leases []LeaseEntry
	// Findings lists what the operator must accept, and the active leases. Those do not prevent building
	// the files, but the files must not be written until the leases have ended.
	Findings []Finding
	// Added, Rewritten and Moved list the Todos whose lines changed. All other lines are kept byte for byte.
	Added, Rewritten, Moved []string
}

// Codes of the findings of a rollback to Markdown files.
const (
	CodeTodoVanished   = "todo_vanished"         // the head lacks a Todo that was imported
	CodeLeaseVanished  = "lease_vanished"        // the head lacks a lease that was imported
	CodeLeaseBackwards = "lease_went_backwards"  // version or epoch is lower than in the file
	CodeFieldNotHeld   = "field_not_in_markdown" // a rollback loses the field Key
	CodeHeadForeign    = "head_of_another_goal"  //
	CodeHeadMode       = "handoff_mode_differs"  // the files keep their own mode
)

// Return builds the Markdown files for a rollback, from a head and the files saved at the freeze. An
// unchanged Todo keeps its bytes, a changed one gets new Todo and metadata lines, and new ones go to
// the end of their section, in the order of LoopX's listing.
// Rows that were never imported, prose, code fences and comments keep their
// bytes, except that only the newest of several archived rows with one id stays.
// Metadata tokens that LoopX does not know stay on their line. Display markers are removed, since
// the file no longer displays a store. known lists this host's validation commands, in addition to those
// in kept. Lease expiry is checked against now.
//
// Return parses the result again, and checks that its Todos and leases are the head's and that its prose
// is that of kept. If something cannot be expressed, it returns only an error: a *HoldError,
// *RenderError, *head.RecordError or *SyntaxError.
func Return(kept Files, projection authority.Canonical, known []Validation, now time.Time) (Returned, error) {
	e, err := newEditor(kept, projection, known, now)
	if err != nil {
		return Returned{}, err
	}
	return e.render()
}

// RollBack is Return for a Goal that agents have worked on, and differs from it in three ways. It writes the result of
// [Fit] instead of refusing a value; the files must not be written while one of those findings is blocking. It moves
// rows that are not in the store's order. It mends or reports the lines for which LoopX would give no turn.
func RollBack(kept Files, projection authority.Canonical, known []Validation, now time.Time) (Returned, error) {
	kept.State = withoutLaterTokens(kept.State, projection)
	r, err := returnForAgents(kept, projection, known, now)
	if unfit, is := errors.AsType[*RenderError](err); !is || !reason.Of(unfit.Reason).OfValue {
		return r, err
	}
	f := newFitter(kept.State, known)
	fitted := f.fitHead(projection)
	if r, err = returnForAgents(kept, fitted, slices.Concat(known, f.relabelled), now); err != nil {
		return Returned{}, err
	}
	r.Findings = append(r.Findings, f.findings...)
	return r, nil
}

func returnForAgents(kept Files, projection authority.Canonical, known []Validation, now time.Time) (Returned, error) {
	e, err := newEditor(kept, projection, known, now)
	if err != nil {
		return Returned{}, err
	}
	e.misplaced = e.findRowsOutOfOrder()
	r, err := e.render()
	if err != nil {
		return Returned{}, err
	}
	return e.keepTurns(r, projection, known), nil
}

// render edits the files, and verifies the result.
func (e *editor) render() (_ Returned, err error) {
	findings := e.checkHead()
	blocking := slices.DeleteFunc(slices.Clone(findings), func(f Finding) bool { return !f.preventsHead() })
	if len(blocking) > 0 {
		return Returned{}, &HoldError{Holds: blocking}
	}
	if err := e.planEdits(); err != nil {
		return Returned{}, err
	}
	r := e.out
	r.State, r.Findings = e.applyEdits(), findings
	if r.Leases, err = e.renderLeaseFiles(); err != nil {
		return Returned{}, err
	}
	if err := e.verifyResult(r); err != nil {
		return Returned{}, err
	}
	return r, nil
}

// editor edits a state file so that it has the Todos of a head.
type editor struct {
	kept    Files
	doc     *Document
	listing *Listing
	rows    map[string]*Row // the importable rows, by id
	head    canonical.Map
	records []canonical.Map // in the order of LoopX's listing
	known   map[string]Validation
	now     time.Time
	// By id, the rows that go to the end of their section, and those that are rewritten for LoopX's health check.
	misplaced, unsound map[string]bool

	edits    []edit
	newLines map[Role][]string // lines of new Todos by section role
	out      Returned
	result   *Goal // the new files, once they are verified
}

// edit replaces a range of the file's bytes. Edits at the same offset apply in the order in which they were made.
type edit struct {
	start, end int
	text       string
}

func newEditor(kept Files, projection authority.Canonical, known []Validation, now time.Time) (*editor, error) {
	if err := head.Check(projection); err != nil {
		return nil, err
	}
	kept.State = Unmarked(kept.State)
	e := &editor{kept: kept, doc: Parse(kept.State), head: canonical.MapOf(projection), now: now,
		rows: map[string]*Row{}, newLines: map[Role][]string{}}
	var err error
	if e.listing, err = e.doc.Read(Later); err != nil {
		return nil, err
	}
	e.listing = kept.applyImportRules(e.listing)
	for _, row := range e.listing.importableRows() {
		if e.rows[row.TodoID] != nil { // can happen if there was prose between the Todos before they were displayed
			return nil, &RenderError{Reason: CodeTodoIDTwice, TodoID: row.TodoID, Field: "todo_id"}
		}
		e.rows[row.TodoID] = row
	}
	e.known = indexByDigest(append(validationsOf(e.listing.Rows), known...))
	e.records = inListingOrder(todosOf(projection))
	return e, nil
}

// captureFields name the shadow capture that LoopX promoted. No agent reads them, so the files need not hold them.
var captureFields = []string{"capture_lineage_id", "capture_profile", "source_root_digest"}

// checkHead returns the findings against a rollback, before anything is rendered.
func (e *editor) checkHead() []Finding {
	var findings []Finding
	if goal := e.head.Text("goal_id"); goal != e.kept.Goal {
		findings = append(findings, Finding{Code: CodeHeadForeign, Weight: Blocking, Key: "goal_id", Detail: "the head is that of another Goal"})
	}
	if mode := e.head.Text("handoff_mode"); mode != e.kept.handoffMode(e.doc) {
		findings = append(findings, Finding{Code: CodeHeadMode, Weight: Acceptable, Key: "handoff_mode",
			Detail: "the store has the mode " + mode + ", and the state file's front matter does not"})
	}
	files := canonical.MapOf(head.New("", "", canonical.List(), canonical.List()))
	for _, key := range slices.Sorted(maps.Keys(e.head)) {
		if files[key] == nil && !head.Absent(e.head[key]) && !slices.Contains(captureFields, key) {
			findings = append(findings, Finding{Code: CodeFieldNotHeld, Weight: Acceptable, Key: key,
				Detail: "the files have no place for it; the next migration takes it from the archive"})
		}
	}
	present := map[string]bool{}
	for _, m := range e.records {
		present[m.Text("todo_id")] = true
		findings = append(findings, findLostFields(m)...)
	}
	for _, id := range slices.SortedFunc(maps.Keys(e.rows), canonical.CompareKeys) {
		if !present[id] {
			findings = append(findings, Finding{Code: CodeTodoVanished, Weight: Blocking, TodoID: id, Line: e.rows[id].Line, Detail: "it was imported and is no longer in the head; this tool never deletes a Todo"})
		}
	}
	return append(findings, e.checkLeases()...)
}

// findLostFields reports the fields of a record that Markdown cannot hold.
func findLostFields(m canonical.Map) []Finding {
	var findings []Finding
	lost := func(key string) {
		findings = append(findings, Finding{Code: CodeFieldNotHeld, Weight: Acceptable, TodoID: m.Text("todo_id"), Key: key, Detail: "Markdown has no place for this field"})
	}
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if LosesField(key) && !head.Absent(m[key]) {
			lost(key)
		}
	}
	if revision := string(m["completion_validation_revision"]); revision != "" && revision != "0" && revision != "null" {
		lost("completion_validation_revision")
	}
	if !head.Absent(m["completion_validation_revision_history"]) {
		lost("completion_validation_revision_history")
	}
	return findings
}

// checkLeases reports leases that are active, missing from the head, or older than their saved file.
func (e *editor) checkLeases() []Finding {
	files, _ := parseLeases(e.kept.Goal, e.kept.Leases)
	before := map[string]Lease{}
	for _, lease := range files {
		before[lease.TodoID] = lease
	}
	var findings []Finding
	present := map[string]bool{}
	for _, lease := range e.headLeases() {
		present[lease.TodoID] = true
		if f := activeLeaseFinding(lease, e.now); f != nil && f.Weight != Note {
			findings = append(findings, *f)
		}
		if old, had := before[lease.TodoID]; had && (lease.Version() < old.Version() || lease.Epoch() < old.Epoch()) {
			findings = append(findings, Finding{Code: CodeLeaseBackwards, Weight: Blocking, File: lease.File, TodoID: lease.TodoID, Detail: "version or epoch would go backwards"})
		}
	}
	for _, lease := range files {
		if row := e.rows[lease.TodoID]; row != nil && !row.Archived && !present[lease.TodoID] {
			findings = append(findings, Finding{Code: CodeLeaseVanished, Weight: Blocking, File: lease.File, TodoID: lease.TodoID, Detail: "it was imported and is no longer in the head"})
		}
	}
	return findings
}

func (e *editor) headLeases() []Lease {
	var leases []Lease
	for record := range canonical.Elements(e.head["leases"]) {
		id := canonical.Text(canonical.Member(record, "todo_id"))
		leases = append(leases, Lease{File: id + ".json", TodoID: id, Record: record})
	}
	return leases
}

// renderLeaseFiles renders the lease files that change.
func (e *editor) renderLeaseFiles() ([]LeaseEntry, error) {
	var files []LeaseEntry
	kept := bytesByName(e.kept.Leases)
	for _, lease := range e.headLeases() {
		if !leaseName().MatchString(lease.File) {
			return nil, &RenderError{Reason: "field_not_expressible", TodoID: lease.TodoID, Field: "todo_id"}
		}
		if before, err := canonical.Append(nil, kept[lease.File]); err == nil && bytes.Equal(before, lease.Record) {
			continue
		}
		rendered := LeaseEntry{Name: lease.File, Regular: true, Bytes: renderLease(lease.Record)}
		if again, found := parseLease(e.kept.Goal, rendered); found != nil || !bytes.Equal(again.Record, lease.Record) {
			return nil, &RenderError{Reason: "parity_mismatch", TodoID: lease.TodoID, Field: "leases"}
		}
		files = append(files, rendered)
	}
	return files, nil
}

// leaseKeys are the keys of a lease in the order in which LoopX writes them.
var leaseKeys = []string{"schema_version", "goal_id", "todo_id", "owner", "idempotency_key", "write_scopes", "write_repository",
	"acquire_ttl_seconds", "version", "lease_epoch", "acquired_at", "updated_at", "expires_at", "status", "released_at"}

// renderLease formats a record as LoopX does: indented by two spaces, with a final newline. Keys that
// this tool does not know come last, in code point order.
func renderLease(record []byte) []byte {
	m := canonical.MapOf(record)
	keys := slices.DeleteFunc(slices.Clone(leaseKeys), func(key string) bool { return m[key] == nil })
	for _, key := range slices.SortedFunc(maps.Keys(m), canonical.CompareKeys) {
		if !slices.Contains(leaseKeys, key) {
			keys = append(keys, key)
		}
	}
	var flat []byte
	for _, key := range keys {
		flat = append(canonical.AppendString(append(flat, ','), key), ':')
		flat = append(flat, m[key]...)
	}
	flat[0] = '{'
	var out bytes.Buffer
	if err := json.Indent(&out, append(flat, '}'), "", "  "); err != nil {
		return nil // the caller parses the result, and refuses an empty file
	}
	return append(out.Bytes(), '\n')
}
