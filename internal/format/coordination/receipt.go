package coordination

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// ReceiptSchema is the schema of every receipt made here.
const ReceiptSchema = "loopx_authority_receipt_v0"

// Verb is the type of a command.
type Verb string

// The commands. The first five are LoopX's own; the others are for workloads and migrations.
const (
	ClaimWork      Verb = "claim_work"
	RenewWork      Verb = "renew_work"
	ReleaseWork    Verb = "release_work"
	ReclaimWork    Verb = "reclaim_work"
	CompleteWork   Verb = "complete_work"
	CreateTodo     Verb = "create_todo"
	UpdateTodo     Verb = "update_todo"
	SupersedeTodo  Verb = "supersede_todo"
	ArchiveTodo    Verb = "archive_todo"
	OverrideClaim  Verb = "override_claim"
	SetHandoffMode Verb = "set_handoff_mode"
	UpgradeVerb    Verb = "upgrade_head"
	RebindVerb     Verb = "rebind_head"
)

// Actor is who sends a command: an agent, on a device.
type Actor struct{ AgentID, DeviceID string }

func (a Actor) encode() []byte {
	return object{"agent_id": jsonString(a.AgentID), "device_id": jsonString(a.DeviceID)}.Spell()
}

func (a *Actor) read(f *fieldReader) {
	a.AgentID = f.text("agent_id", agentPattern.MatchString)
	a.DeviceID = f.text("device_id", devicePattern.MatchString)
}

// Receipt records that a command was applied. Fields that do not apply to its command are zero.
type Receipt struct {
	OperationID       string
	RequestDigest     string // "sha256:" and hex
	Command           Verb
	Actor             Actor
	TodoID            string
	AuthorityRevision int64 // accepted_authority_revision: after the command
	TodoRevision      int64 // accepted_todo_revision: after the command
	AppliedAt         Instant

	LeaseID    string
	LeaseEpoch int64
	ExpiresAt  Instant

	SupersededOwner string // reclaim: the holder of the expired lease
	SupersededEpoch int64

	Continuation string   // complete: no_followup, successor, active_goal
	Successors   []string // complete
	Evidence     *Evidence
	SupersededBy string // supersede

	Overridden   bool   // handoff_gate_overridden: a delegated authority changed a claim
	OverrideCode string // its stated reason, one word

	Mode, PreviousMode       Mode
	PreviousSchema           string
	Binding, PreviousBinding authority.Identity
	MigrationID              string
	ManifestDigest           string // "sha256:" and hex
}

// receiptPart is a group of receipt members that appear together.
type receiptPart struct {
	name   string
	key    string // the member whose presence shows that the part is present
	read   func(*Receipt, *fieldReader)
	encode func(*Receipt, object)
}

var receiptParts = []receiptPart{
	{"todo", "todo_id", func(r *Receipt, f *fieldReader) {
		r.TodoID = f.text("todo_id", todoPattern.MatchString)
		r.TodoRevision = f.integer("accepted_todo_revision", 0)
	}, func(r *Receipt, o object) {
		o["todo_id"], o["accepted_todo_revision"] = jsonString(r.TodoID), jsonInteger(r.TodoRevision)
	}},
	{"lease", "lease_id", func(r *Receipt, f *fieldReader) {
		r.LeaseID = f.text("lease_id", leasePattern.MatchString)
		r.LeaseEpoch = f.integer("lease_epoch", 1)
	}, func(r *Receipt, o object) {
		o["lease_id"], o["lease_epoch"] = jsonString(r.LeaseID), jsonInteger(r.LeaseEpoch)
	}},
	{"expiry", "expires_at", func(r *Receipt, f *fieldReader) { r.ExpiresAt = f.instant("expires_at") },
		func(r *Receipt, o object) { o["expires_at"] = jsonString(string(r.ExpiresAt)) }},
	{"superseded", "superseded_owner", func(r *Receipt, f *fieldReader) {
		r.SupersededOwner = f.text("superseded_owner", agentPattern.MatchString)
		r.SupersededEpoch = f.integer("superseded_lease_epoch", 1)
	}, func(r *Receipt, o object) {
		o["superseded_owner"], o["superseded_lease_epoch"] = jsonString(r.SupersededOwner), jsonInteger(r.SupersededEpoch)
	}},
	{"completion", "completion_continuation", func(r *Receipt, f *fieldReader) {
		r.Continuation = f.oneOf("completion_continuation", noFollowup, successor, activeGoal)
		r.Successors = f.texts("successor_todo_ids", todoPattern.MatchString)
	}, func(r *Receipt, o object) {
		o["completion_continuation"], o["successor_todo_ids"] = jsonString(r.Continuation), canonical.ListOfTexts(r.Successors)
	}},
	{"evidence", "evidence", func(r *Receipt, f *fieldReader) { r.Evidence = new(Evidence); f.nested("evidence", r.Evidence.read) },
		func(r *Receipt, o object) { o["evidence"] = r.Evidence.encode() }},
	{"superseded_by", "superseded_by", func(r *Receipt, f *fieldReader) { r.SupersededBy = f.text("superseded_by", todoPattern.MatchString) },
		func(r *Receipt, o object) { o["superseded_by"] = jsonString(r.SupersededBy) }},
	{"override", "handoff_gate_overridden", func(r *Receipt, f *fieldReader) {
		r.Overridden = f.flag("handoff_gate_overridden")
		r.OverrideCode = f.text("override_reason_code", codeWordPattern.MatchString)
	}, func(r *Receipt, o object) {
		o["handoff_gate_overridden"], o["override_reason_code"] = jsonBool(r.Overridden), jsonString(r.OverrideCode)
	}},
	{"mode", "handoff_mode", func(r *Receipt, f *fieldReader) {
		r.Mode = Mode(f.oneOf("handoff_mode", modeWords...))
		r.PreviousMode = Mode(f.oneOf("previous_handoff_mode", modeWords...))
	}, func(r *Receipt, o object) {
		o["handoff_mode"], o["previous_handoff_mode"] = jsonString(string(r.Mode)), jsonString(string(r.PreviousMode))
	}},
	{"binding", "store_binding", func(r *Receipt, f *fieldReader) {
		r.Binding = authority.Identity(f.text("store_binding", isStoreIdentity))
	}, func(r *Receipt, o object) { o["store_binding"] = jsonString(string(r.Binding)) }},
	{"schema", "previous_schema_version", func(r *Receipt, f *fieldReader) {
		r.PreviousSchema = f.oneOf("previous_schema_version", SchemaV0)
	}, func(r *Receipt, o object) { o["previous_schema_version"] = jsonString(r.PreviousSchema) }},
	{"migration", "migration_id", func(r *Receipt, f *fieldReader) {
		r.MigrationID = f.text("migration_id", operationPattern.MatchString)
		r.ManifestDigest = f.text("manifest_digest", isDigest)
		r.PreviousBinding = authority.Identity(f.text("previous_store_binding", isStoreIdentity))
	}, func(r *Receipt, o object) {
		o["migration_id"], o["manifest_digest"] = jsonString(r.MigrationID), jsonString(r.ManifestDigest)
		o["previous_store_binding"] = jsonString(string(r.PreviousBinding))
	}},
}

// receiptRules lists the required and optional parts of each command's receipt.
var receiptRules = map[Verb]struct{ must, may string }{
	ClaimWork:      {"todo", "lease expiry"}, // a claim in mode soft_claim has no lease
	RenewWork:      {"todo lease expiry", ""},
	ReleaseWork:    {"todo", "lease"},
	ReclaimWork:    {"todo lease expiry superseded", ""},
	CompleteWork:   {"todo completion", "lease evidence"},
	CreateTodo:     {"todo", ""},
	UpdateTodo:     {"todo", "lease"},
	SupersedeTodo:  {"todo superseded_by", "lease"},
	ArchiveTodo:    {"todo", ""},
	OverrideClaim:  {"todo override", "superseded"},
	SetHandoffMode: {"mode", ""},
	UpgradeVerb:    {"schema binding", ""},
	RebindVerb:     {"binding migration", ""},
}

// ParseReceipt parses a receipt, and refuses any member that its command does not have. The error is a *HeadError.
func ParseReceipt(text authority.Canonical) (Receipt, error) {
	r, fault := readReceipt("", text)
	if fault != nil {
		return Receipt{}, fault
	}
	return r, nil
}

func readReceipt(path string, text []byte) (Receipt, *HeadError) {
	f := newFieldReader(path, text)
	var r Receipt
	f.oneOf("schema_version", ReceiptSchema)
	r.OperationID = f.text("operation_id", acceptAnyText)
	r.RequestDigest = f.text("request_digest", isDigest)
	r.Command = Verb(f.text("command", func(s string) bool { _, known := receiptRules[Verb(s)]; return known }))
	f.nested("actor", r.Actor.read)
	r.AuthorityRevision = f.integer("accepted_authority_revision", 1)
	r.AppliedAt = f.instant("applied_at")
	rule := receiptRules[r.Command]
	must, may := strings.Fields(rule.must), strings.Fields(rule.may)
	for _, p := range receiptParts {
		if slices.Contains(must, p.name) || slices.Contains(may, p.name) && f.has(p.key) {
			p.read(&r, f)
		}
	}
	if r.Command == ClaimWork && (r.LeaseID == "") != (r.ExpiresAt == "") {
		f.fail("expires_at", "a lease and its end stand only together")
	}
	return r, f.close()
}

// Canonical returns the receipt as canonical JSON.
func (r Receipt) Canonical() authority.Canonical {
	o := object{
		"schema_version": jsonString(ReceiptSchema), "operation_id": jsonString(r.OperationID), "request_digest": jsonString(r.RequestDigest),
		"command": jsonString(string(r.Command)), "actor": r.Actor.encode(), "accepted_authority_revision": jsonInteger(r.AuthorityRevision),
		"applied_at": jsonString(string(r.AppliedAt)),
	}
	rule := receiptRules[r.Command]
	must, may := strings.Fields(rule.must), strings.Fields(rule.may)
	present := map[string]bool{"lease": r.LeaseID != "", "expiry": r.ExpiresAt != "", "evidence": r.Evidence != nil, "superseded": r.SupersededOwner != ""}
	for _, p := range receiptParts {
		if slices.Contains(must, p.name) || slices.Contains(may, p.name) && present[p.name] {
			p.encode(&r, o)
		}
	}
	return o.Spell()
}

// Evidence refers to the artifact that supports a completion. The artifact itself is not stored here.
type Evidence struct {
	Pointer      string // artifact://public/ID or artifact://private/ID
	Digest       string // "sha256:" and hex
	PrivacyClass string // public or private, as in the pointer
}

func (e *Evidence) read(f *fieldReader) {
	e.PrivacyClass = f.oneOf("privacy_class", "public", "private")
	e.Pointer = f.text("pointer", func(s string) bool {
		m := artifactPattern().FindStringSubmatch(s)
		return m != nil && m[1] == e.PrivacyClass
	})
	e.Digest = f.text("digest", isDigest)
}

func (e *Evidence) encode() []byte {
	return object{"pointer": jsonString(e.Pointer), "digest": jsonString(e.Digest), "privacy_class": jsonString(e.PrivacyClass)}.Spell()
}

// findReceipt returns the element of a commit's receipts that has ReceiptSchema. found is false unless
// there is exactly one.
func findReceipt(receipts authority.Canonical) (text authority.Canonical, found bool) {
	for element := range canonical.Elements(receipts) {
		if canonical.MapOf(element).Text("schema_version") != ReceiptSchema {
			continue
		}
		if found {
			return nil, false
		}
		text, found = element, true
	}
	return text, found
}
