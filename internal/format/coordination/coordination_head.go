package coordination

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// The schemas of the coordination head, LoopX's reference implementation.
const (
	SchemaV1 = "loopx_coordination_head_v1"
	SchemaV0 = "loopx_coordination_head_v0"
)

const retainAll = "retain_all_v0"

// The values of completion_continuation, which says what follows a completed Todo.
const (
	noFollowup = "no_followup"
	successor  = "successor"
	activeGoal = "active_goal"
)

// CoordinationHead is a parsed head of schema v1 or v0. A v0 head has no Binding.
type CoordinationHead struct {
	Schema            string
	GoalID            string
	Binding           authority.Identity // the store that may act on it
	AuthorityRevision int64
	Todos             map[string]CoordinationTodo
	Leases            map[string]Lease // by Todo id; a lease is removed when it ends
	Receipts          map[string]authority.Canonical
	parsed            map[string]Receipt
}

// CoordinationTodo is a Todo of a coordination head.
type CoordinationTodo struct {
	Revision       int64
	Done           bool
	ClaimedBy      string // empty if unclaimed
	Eligibility    Eligibility
	Repository     string
	CodeRevision   string
	LastLeaseEpoch int64 // the highest epoch that any of its leases has had

	Continuation string   // set once it is done
	Successors   []string // set once it is done
	Evidence     *Evidence
}

// Eligibility says who may take a Todo, and whether anything blocks it. Its revisions and digest are
// precondition tokens: they change whenever the content that they stand for changes.
type Eligibility struct {
	AuthorizationRevision int64
	AuthorizationDigest   string // "sha256:" and hex
	AllowedAgents         []string
	DependenciesSatisfied bool
	DependencyRevision    int64
	GatesOpen             bool // true if no gate blocks the Todo
	GateRevision          int64
}

// ParseCoordinationHead parses and validates a head of schema v0 or v1. The error is a *HeadError.
func ParseCoordinationHead(text authority.Canonical) (*CoordinationHead, error) {
	f := newFieldReader("", text)
	h := &CoordinationHead{}
	h.Schema = f.oneOf("schema_version", SchemaV1, SchemaV0)
	h.GoalID = f.text("goal_id", acceptAnyText)
	f.oneOf("handoff_mode", string(HardLease))
	if h.Schema == SchemaV1 {
		h.Binding = authority.Identity(f.text("store_binding", isStoreIdentity))
	}
	h.AuthorityRevision = f.integer("authority_revision", 0)
	f.nested("receipt_retention", func(f *fieldReader) { f.oneOf("mode", retainAll) })
	f.nested("coordination", h.readRecords)
	f.nested("receipt_index", h.readReceipts)
	fault := f.close()
	if fault == nil {
		fault = h.checkConsistency()
	}
	if fault != nil {
		return nil, fault
	}
	return h, nil
}

// isStoreIdentity reports whether s is the identity of a store of any kind.
func isStoreIdentity(s string) bool {
	kind, _, found := strings.Cut(s, ":")
	return found && codeWordPattern.MatchString(kind) && authority.Identity(s).Valid(authority.Kind(kind))
}

func (h *CoordinationHead) readRecords(f *fieldReader) {
	h.Todos, h.Leases = map[string]CoordinationTodo{}, map[string]Lease{}
	f.nested("todos", func(f *fieldReader) {
		for id := range f.members {
			if !todoPattern.MatchString(id) {
				f.fail("", "a Todo id is malformed")
			}
			f.nested(id, func(f *fieldReader) { h.Todos[id] = readTodo(f, h.Schema) })
		}
	})
	f.nested("leases", func(f *fieldReader) {
		for id := range f.members {
			f.nested(id, func(f *fieldReader) { h.Leases[id] = readLease(id, f) })
		}
	})
}

func readTodo(f *fieldReader, schema string) CoordinationTodo {
	var t CoordinationTodo
	t.Revision = f.integer("todo_revision", 0)
	words := []string{"open", "done"}
	if schema == SchemaV0 {
		words = words[:1]
	}
	t.Done = f.oneOf("status", words...) == "done"
	t.ClaimedBy = f.optionalText("claimed_by", agentPattern.MatchString)
	f.nested("eligibility", t.Eligibility.read)
	t.Repository = f.text("repository", isRepository)
	t.CodeRevision = f.text("code_revision", isCodeRevision)
	t.LastLeaseEpoch = f.integer("last_lease_epoch", 0)
	if !t.Done {
		return t
	}
	t.Continuation = f.oneOf("completion_continuation", noFollowup, successor, activeGoal)
	t.Successors = f.texts("successor_todo_ids", todoPattern.MatchString)
	if f.flag("no_followup") != (t.Continuation == noFollowup) || (len(t.Successors) > 0) != (t.Continuation == successor) {
		f.fail("completion_continuation", "contradicts no_followup or successor_todo_ids")
	}
	if f.has("evidence") {
		t.Evidence = new(Evidence)
		f.nested("evidence", t.Evidence.read)
	}
	return t
}

func (e *Eligibility) read(f *fieldReader) {
	e.AuthorizationRevision = f.integer("authorization_projection_revision", 0)
	e.AuthorizationDigest = f.text("authorization_projection_digest", isDigest)
	e.AllowedAgents = f.texts("allowed_agent_ids", agentPattern.MatchString)
	e.DependenciesSatisfied = f.flag("dependencies_satisfied")
	e.DependencyRevision = f.integer("dependency_revision", 0)
	e.GatesOpen = f.flag("gates_open")
	e.GateRevision = f.integer("gate_revision", 0)
}

func readLease(todo string, f *fieldReader) Lease {
	return Lease{
		TodoID: todo, ID: f.text("lease_id", leasePattern.MatchString), Owner: f.text("owner", agentPattern.MatchString),
		Epoch: f.integer("lease_epoch", 1), ExpiresAt: f.instant("expires_at"), Scopes: f.texts("write_scopes", isScope),
	}
}

func (h *CoordinationHead) readReceipts(f *fieldReader) {
	h.Receipts, h.parsed = map[string]authority.Canonical{}, map[string]Receipt{}
	for id := range f.members {
		f.nested(id, func(f *fieldReader) {
			digest := f.text("request_digest", isDigest)
			text := f.rawValue("original_receipt")
			r, fault := readReceipt(f.pathOf("original_receipt"), text)
			f.recordError(fault)
			if r.OperationID != id || r.RequestDigest != digest {
				f.fail("original_receipt", "belongs to another operation")
			}
			h.Receipts[id], h.parsed[id] = text, r
		})
	}
}

// checkConsistency checks that the head's Todos, leases and receipts agree with each other.
func (h *CoordinationHead) checkConsistency() *HeadError {
	for id, lease := range h.Leases {
		todo, known := h.Todos[id]
		path := "coordination/leases/" + id
		switch {
		case !known:
			return corruptionError(path, "a lease of no Todo")
		case todo.Done || todo.ClaimedBy != lease.Owner:
			return corruptionError(path, "its owner does not hold the Todo")
		case todo.LastLeaseEpoch != lease.Epoch:
			return corruptionError(path+"/lease_epoch", "not the watermark of its Todo")
		}
	}
	for id, todo := range h.Todos {
		if _, leased := h.Leases[id]; (todo.ClaimedBy != "") != leased {
			return corruptionError("coordination/todos/"+id+"/claimed_by", "a claim and its lease stand only together")
		}
	}
	revisions := map[int64]bool{}
	for id, r := range h.parsed {
		if r.AuthorityRevision > h.AuthorityRevision || revisions[r.AuthorityRevision] {
			return corruptionError("receipt_index/"+id, "its authority revision is taken or was not reached")
		}
		if _, known := h.Todos[r.TodoID]; r.TodoID != "" && !known {
			return corruptionError("receipt_index/"+id, "a receipt of no Todo")
		}
		revisions[r.AuthorityRevision] = true
	}
	return nil
}

// Canonical returns the head as canonical JSON. For an unchanged head, these are the bytes that were parsed.
func (h *CoordinationHead) Canonical() authority.Canonical {
	todos, leases, receipts := object{}, object{}, object{}
	for id, todo := range h.Todos {
		todos[id] = todo.encode()
	}
	for id, lease := range h.Leases {
		leases[id] = lease.encode()
	}
	for id, text := range h.Receipts {
		receipts[id] = object{"request_digest": jsonString(h.parsed[id].RequestDigest), "original_receipt": text}.Spell()
	}
	o := object{
		"schema_version": jsonString(h.Schema), "goal_id": jsonString(h.GoalID), "handoff_mode": jsonString(string(HardLease)),
		"authority_revision": jsonInteger(h.AuthorityRevision), "receipt_index": receipts.Spell(),
		"coordination":      object{"todos": todos.Spell(), "leases": leases.Spell()}.Spell(),
		"receipt_retention": object{"mode": jsonString(retainAll)}.Spell(),
	}
	setText(o, "store_binding", string(h.Binding))
	return o.Spell()
}

func (t CoordinationTodo) encode() []byte {
	e := t.Eligibility
	o := object{
		"todo_revision": jsonInteger(t.Revision), "status": jsonString("open"), "repository": jsonString(t.Repository),
		"code_revision": jsonString(t.CodeRevision), "last_lease_epoch": jsonInteger(t.LastLeaseEpoch),
		"eligibility": object{
			"authorization_projection_revision": jsonInteger(e.AuthorizationRevision),
			"authorization_projection_digest":   jsonString(e.AuthorizationDigest), "allowed_agent_ids": canonical.ListOfTexts(e.AllowedAgents),
			"dependencies_satisfied": jsonBool(e.DependenciesSatisfied), "dependency_revision": jsonInteger(e.DependencyRevision),
			"gates_open": jsonBool(e.GatesOpen), "gate_revision": jsonInteger(e.GateRevision),
		}.Spell(),
	}
	setText(o, "claimed_by", t.ClaimedBy)
	if t.Done {
		o["status"] = jsonString("done")
		o["completion_continuation"], o["successor_todo_ids"] = jsonString(t.Continuation), canonical.ListOfTexts(t.Successors)
		o["no_followup"] = jsonBool(t.Continuation == noFollowup)
	}
	if t.Evidence != nil {
		o["evidence"] = t.Evidence.encode()
	}
	return o.Spell()
}

func (l Lease) encode() []byte {
	return object{"lease_id": jsonString(l.ID), "owner": jsonString(l.Owner), "lease_epoch": jsonInteger(l.Epoch),
		"expires_at": jsonString(string(l.ExpiresAt)), "write_scopes": canonical.ListOfTexts(l.Scopes)}.Spell()
}

// addReceipt adds a receipt to the index, and advances the authority revision to the receipt's.
func (h *CoordinationHead) addReceipt(r Receipt) authority.Canonical {
	text := r.Canonical()
	h.AuthorityRevision = r.AuthorityRevision
	h.Receipts[r.OperationID], h.parsed[r.OperationID] = text, r
	return text
}

// sortedReceipts returns the receipts in order of authority revision.
func (h *CoordinationHead) sortedReceipts() []Receipt {
	return slices.SortedFunc(maps.Values(h.parsed), func(a, b Receipt) int { return int(a.AuthorityRevision - b.AuthorityRevision) })
}

// isRepository accepts LoopX's repository identities, and neither a path nor a credential.
func isRepository(s string) bool {
	return repositoryPattern.MatchString(s) && !drivePattern.MatchString(s) && !hasParentSegment(s)
}

func isCodeRevision(s string) bool { return codePattern.MatchString(s) && !drivePattern.MatchString(s) }

// isScope reports whether s is a write scope by LoopX's rules: relative, at most 160 characters, and
// without ".." segments or blanks.
func isScope(s string) bool {
	return s != "" && utf8.RuneCountInString(s) <= 160 && !strings.HasPrefix(s, "/") && !strings.HasPrefix(s, "~") && !hasParentSegment(s) &&
		!strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r == '<' || r == '>' || r == 0x7f })
}

func hasParentSegment(s string) bool { return slices.Contains(strings.Split(s, "/"), "..") }
