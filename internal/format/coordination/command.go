package coordination

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// CommandSchema is the schema_version of a command's Envelope.
const CommandSchema = "loopx_command_v0"

// MaxLeaseSeconds is the longest lease that a command may request.
const MaxLeaseSeconds = 86400

// Names of the preconditions ("tokens") that a command can state. A coordination head supports the first
// six. A projection head supports the three digests, which it computes from its records.
const (
	tokenAuthorizationRevision = "authorization_projection_revision"
	tokenAuthorizationDigest   = "authorization_projection_digest"
	tokenDependencyRevision    = "dependency_revision"
	tokenGateRevision          = "gate_revision"
	tokenRepository            = "repository"
	tokenCodeRevision          = "code_revision"
	tokenDependencyDigest      = "dependency_digest"
	tokenGateDigest            = "gate_digest"
)

var tokenNames = []string{tokenAuthorizationRevision, tokenAuthorizationDigest, tokenDependencyRevision, tokenGateRevision,
	tokenRepository, tokenCodeRevision, tokenDependencyDigest, tokenGateDigest}

// Envelope is one request from one actor. Each new request has a new operation id, even if its parameters
// are the same.
type Envelope struct {
	OperationID string
	Actor       Actor
	GoalID      string
	Command     Command
}

// Command is the requested change. Fields that do not apply to its type are zero.
type Command struct {
	Type             Verb
	TodoID           string
	ExpectedRevision *int64
	Preconditions    canonical.Map // by token name; nil if none were given

	LeaseID    string // with LeaseEpoch, the lease that the actor claims to hold
	LeaseEpoch int64
	TTLSeconds int64
	Scopes     []string // write_scopes; nil requests those that the Todo requires

	NoFollowup bool
	Successors []string
	Evidence   *Evidence

	Set          canonical.Map
	Clear        []string
	SupersededBy string
	NewOwner     string // override_claim: empty frees the Todo
	ReasonCode   string // override_claim: one word
	Mode         Mode
}

// parameters are a command's JSON members other than type and todo_id, in the order in which they are read.
var parameters = []struct {
	key  string
	read func(*Command, *fieldReader)
}{
	{"expected_todo_revision", func(c *Command, f *fieldReader) {
		n := f.integer("expected_todo_revision", 0)
		c.ExpectedRevision = &n
	}},
	{"expected_preconditions", func(c *Command, f *fieldReader) { f.nested("expected_preconditions", c.readPreconditions) }},
	{"lease_id", func(c *Command, f *fieldReader) { c.LeaseID = f.text("lease_id", leasePattern.MatchString) }},
	{"expected_lease_epoch", func(c *Command, f *fieldReader) { c.LeaseEpoch = f.integer("expected_lease_epoch", 1) }},
	{"lease_ttl_seconds", func(c *Command, f *fieldReader) {
		if c.TTLSeconds = f.integer("lease_ttl_seconds", 1); c.TTLSeconds > MaxLeaseSeconds {
			f.fail("lease_ttl_seconds", "longer than a day")
		}
	}},
	{"write_scopes", func(c *Command, f *fieldReader) { c.Scopes = append([]string{}, f.texts("write_scopes", isScope)...) }},
	{"no_followup", func(c *Command, f *fieldReader) { c.NoFollowup = f.flag("no_followup") }},
	{"successor_todo_ids", func(c *Command, f *fieldReader) {
		c.Successors = f.texts("successor_todo_ids", todoPattern.MatchString)
	}},
	{"evidence", func(c *Command, f *fieldReader) { c.Evidence = new(Evidence); f.nested("evidence", c.Evidence.read) }},
	{"set", func(c *Command, f *fieldReader) { f.nested("set", c.readSet) }},
	{"clear", func(c *Command, f *fieldReader) {
		c.Clear = append([]string{}, f.texts("clear", codeWordPattern.MatchString)...)
	}},
	{"superseded_by", func(c *Command, f *fieldReader) { c.SupersededBy = f.text("superseded_by", todoPattern.MatchString) }},
	{"new_owner", func(c *Command, f *fieldReader) { c.NewOwner = f.text("new_owner", agentPattern.MatchString) }},
	{"reason_code", func(c *Command, f *fieldReader) { c.ReasonCode = f.text("reason_code", codeWordPattern.MatchString) }},
	{"handoff_mode", func(c *Command, f *fieldReader) { c.Mode = Mode(f.oneOf("handoff_mode", modeWords...)) }},
}

// encode returns the command as canonical JSON, with only the members that were given.
func (c Command) encode() []byte {
	o := object{"type": jsonString(string(c.Type))}
	for key, text := range map[string]string{"todo_id": c.TodoID, "lease_id": c.LeaseID, "superseded_by": c.SupersededBy,
		"new_owner": c.NewOwner, "reason_code": c.ReasonCode, "handoff_mode": string(c.Mode)} {
		setText(o, key, text)
	}
	for key, m := range map[string]object{"expected_preconditions": c.Preconditions, "set": c.Set} {
		if m != nil {
			o[key] = m.Spell()
		}
	}
	for key, list := range map[string][]string{"write_scopes": c.Scopes, "clear": c.Clear} {
		if list != nil {
			o[key] = canonical.ListOfTexts(list)
		}
	}
	for key, n := range map[string]int64{"expected_lease_epoch": c.LeaseEpoch, "lease_ttl_seconds": c.TTLSeconds} {
		if n != 0 {
			o[key] = jsonInteger(n)
		}
	}
	if c.ExpectedRevision != nil {
		o["expected_todo_revision"] = jsonInteger(*c.ExpectedRevision)
	}
	if c.Type == CompleteWork {
		o["no_followup"], o["successor_todo_ids"] = jsonBool(c.NoFollowup), canonical.ListOfTexts(c.Successors)
	}
	if c.Evidence != nil {
		o["evidence"] = c.Evidence.encode()
	}
	return o.Spell()
}

// Takes reports whether member is a required or optional parameter of the command.
func (v Verb) Takes(member string) bool {
	rule := CommandParameters[string(v)]
	return slices.Contains(strings.Fields(rule.Required+" "+rule.Optional), member)
}

// ParseEnvelope parses an envelope, and refuses any member that its command does not take. The error is a
// *Refusal with reason command_invalid.
func ParseEnvelope(text []byte) (Envelope, error) {
	spelled, err := canonical.Append(nil, text)
	if err != nil {
		return Envelope{}, newRejection(ReasonInvalid, "", "no JSON document")
	}
	var e Envelope
	f := newFieldReader("", spelled)
	f.oneOf("schema_version", CommandSchema)
	e.OperationID = f.text("operation_id", operationPattern.MatchString)
	e.GoalID = f.text("goal_id", acceptAnyText)
	f.nested("actor", e.Actor.read)
	f.nested("command", e.Command.read)
	if fault := f.close(); fault != nil {
		return Envelope{}, newRejection(ReasonInvalid, fault.Path, fault.Detail)
	}
	return e, nil
}

func (c *Command) read(f *fieldReader) {
	c.Type = Verb(f.text("type", func(s string) bool { _, known := CommandParameters[s]; return known }))
	if c.Type != SetHandoffMode {
		c.TodoID = f.text("todo_id", todoPattern.MatchString)
	}
	rule := CommandParameters[string(c.Type)]
	must, may := strings.Fields(rule.Required), strings.Fields(rule.Optional)
	for _, p := range parameters {
		if slices.Contains(must, p.key) || slices.Contains(may, p.key) && f.has(p.key) {
			p.read(c, f)
		}
	}
	if (c.LeaseID == "") != (c.LeaseEpoch == 0) {
		f.fail("lease_id", "a fence is a lease and its epoch together")
	}
}

func (c *Command) readPreconditions(f *fieldReader) {
	c.Preconditions = canonical.Map{}
	for _, name := range tokenNames {
		value := f.rawValue(name)
		if value == nil {
			continue
		}
		_, isNumber := canonical.Integer(value)
		if strings.HasSuffix(name, "_revision") && name != tokenCodeRevision != isNumber || !isNumber && canonical.Text(value) == "" {
			f.fail(name, "not the kind of token it names")
		}
		c.Preconditions[name] = value
	}
}

func (c *Command) readSet(f *fieldReader) {
	c.Set = canonical.Map{}
	for key := range f.members {
		c.Set[key] = f.rawValue(key)
	}
}

func (e Envelope) requestObject() object {
	return object{"actor": e.Actor.encode(), "goal_id": jsonString(e.GoalID), "command": e.Command.encode()}
}

// Canonical returns the envelope as canonical JSON.
func (e Envelope) Canonical() authority.Canonical {
	o := e.requestObject()
	o["schema_version"], o["operation_id"] = jsonString(CommandSchema), jsonString(e.OperationID)
	return o.Spell()
}

// Digest returns the request digest. It covers the actor, Goal, type, target revision, preconditions and
// parameters, so it is the same for every retry, whatever head that retry sees.
func (e Envelope) Digest() string { return digestText(e.requestObject().Spell()) }
