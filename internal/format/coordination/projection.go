package coordination

import (
	"bytes"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// ProjectionSchema is the schema of the heads that real stores hold (docs/formats.md).
const ProjectionSchema = head.Schema

const leaseSchema = "task_lease_v0"

type projection struct {
	head.Head
	text      authority.Canonical
	cursor    authority.Cursor
	fields    []string // the record fields that the head's contract allows
	revisions func(id string) int64
}

// readProjection parses a projection head and checks its consistency: ids are unique and sorted, each
// lease has a Todo, and the read model matches the records.
func readProjection(from authority.Head) (*projection, error) {
	p := &projection{Head: head.Of(from.Projection), text: from.Projection, cursor: from.Cursor}
	p.fields = canonical.Texts(canonical.Member(p.Members["todo_read_model"], "contract_fields"))
	mode, todos, leases := p.Members.Text("handoff_mode"), p.Members["todos"], p.Members["leases"]
	switch {
	case p.goal() == "":
		return nil, corruptionError("goal_id", "missing")
	case mode != "" && !slices.Contains(modeWords, mode):
		return nil, corruptionError("handoff_mode", "this tool does not know this mode")
	case canonical.Kind(todos) != canonical.Array || canonical.Kind(leases) != canonical.Array:
		return nil, corruptionError("todos", "todos or leases is not a list")
	case !p.Todos.InOrder():
		return nil, corruptionError("todos", "ids are missing, twice or out of order")
	case !p.Leases.InOrder():
		return nil, corruptionError("leases", "ids are missing, twice or out of order")
	case !p.Described():
		return nil, corruptionError("todo_read_model", "does not match the records beside it")
	}
	for _, lease := range p.Leases {
		if p.Todos.Text(lease.TodoID) == nil {
			return nil, corruptionError("leases/"+lease.TodoID, "a lease of no Todo")
		}
		if fault := checkLease(lease); fault != nil {
			return nil, fault
		}
	}
	return p, nil
}

// checkLease validates the fields of a lease record that this package relies on.
func checkLease(r head.Record) *HeadError {
	o := canonical.MapOf(r.Text)
	path := "leases/" + r.TodoID + "/"
	if s := o.Text("status"); s != leaseActive && s != leaseReleased {
		return corruptionError(path+"status", "neither active nor released")
	}
	for _, key := range []string{"version", "lease_epoch"} {
		if _, ok := canonical.Integer(o[key]); o[key] != nil && !ok {
			return corruptionError(path+key, "not an integer")
		}
	}
	if _, ok := Instant(o.Text("expires_at")).Time(); !ok && o.Text("status") == leaseActive {
		return corruptionError(path+"expires_at", "not a time in UTC with its zone")
	}
	return nil
}

func (p *projection) goal() string                { return p.Members.Text("goal_id") }
func (p *projection) binding() authority.Identity { return "" }

func (p *projection) mode() Mode {
	if mode := p.Members.Text("handoff_mode"); mode != "" {
		return Mode(mode)
	}
	return LegacyMode
}

// Statuses of lease records. An expired one stays active in its record.
const (
	leaseActive   = "active"
	leaseReleased = "released"
)

// projectionLease parses a lease record. It returns the zero Lease for a released one.
func projectionLease(o object) Lease {
	if o.Text("status") != leaseActive {
		return Lease{}
	}
	return Lease{TodoID: o.Text("todo_id"), ID: o.Text("idempotency_key"), Owner: o.Text("owner"), Epoch: epochOf(o),
		ExpiresAt: Instant(o.Text("expires_at")), Scopes: canonical.Texts(o["write_scopes"])}
}

// epochOf returns a lease record's epoch: 1 if an old record has none, and 0 if there is no record.
func epochOf(o object) int64 {
	if len(o) == 0 {
		return 0
	}
	if epoch, ok := canonical.Integer(o["lease_epoch"]); ok {
		return epoch
	}
	return 1
}

func (p *projection) unreleasedLeases() []Lease {
	var all []Lease
	for _, r := range p.Leases {
		if lease := projectionLease(canonical.MapOf(r.Text)); lease.ID != "" {
			all = append(all, lease)
		}
	}
	return all
}

func (p *projection) claimedTodoIDs() []string {
	var ids []string
	for _, r := range p.Todos {
		o := canonical.MapOf(r.Text)
		if o.Text("claimed_by") != "" && statusOf(o) == statusOpen {
			ids = append(ids, r.TodoID)
		}
	}
	return ids
}

// Statuses of a Todo as commands see them.
const (
	statusOpen     = "open"
	statusDone     = "done"
	statusArchived = "archived"
)

func statusOf(o object) string {
	if o.Text("archive_state") == "archive" {
		return statusArchived
	}
	return o.Text("status")
}

func (p *projection) todo(id string) (Todo, bool) {
	o := p.Todos.Of(id)
	if len(o) == 0 {
		return Todo{}, false
	}
	t := Todo{ID: id, Revision: p.revisions(id), Status: statusOf(o), ClaimedBy: o.Text("claimed_by"),
		Scopes: canonical.Texts(o["required_write_scopes"]), UserGate: o.Text("task_class") == userGate}
	t.Lease, t.Watermark = projectionLease(p.Leases.Of(id)), epochOf(p.Leases.Of(id))
	ready, why := p.checkDependencies(o)
	t.dependenciesMet = ready
	t.permits = func(agent string) bool {
		bound := o.Text("bound_agent")
		return o.Text("role") != "user" && (bound == "" || bound == agent) && !slices.Contains(canonical.Texts(o["excluded_agents"]), agent)
	}
	t.Tokens = map[string]authority.Canonical{
		tokenAuthorizationDigest: jsonString(digestText(o.Pick("bound_agent", "excluded_agents", "role").Spell())),
		tokenDependencyDigest:    jsonString(digestText(why)),
		tokenGateDigest:          jsonString(digestText(encodeGates(p.gatesOf(id, o)))),
	}
	return t, true
}

const userGate = "user_gate"

// checkDependencies reports whether the Todo's resume condition is met, and the facts that decide it. As
// in LoopX, only waiting for another Todo keeps agents from taking it.
func (p *projection) checkDependencies(o object) (met bool, facts []byte) {
	condition := o.Text("resume_when")
	if condition == "" {
		return true, object{}.Spell()
	}
	told := o.Pick("resume_when", "resume_ready")
	if awaited, is := strings.CutPrefix(condition, "todo_done:"); is {
		met = p.Todos.Of(awaited).Text("status") == statusDone
		told["met"] = jsonBool(met)
		return met, told.Spell()
	}
	return true, told.Spell()
}

// gate is a user gate or a missing decision that concerns a Todo. If agent is set, it applies only to that agent.
type gate struct{ id, agent string }

// gatesOf returns the open gates of a Todo: user gates that block everything, this Todo or one agent, and
// required decisions that nobody has approved. LoopX grants leases despite them.
func (p *projection) gatesOf(id string, o object) []gate {
	var gates []gate
	approved := map[string]bool{}
	for _, r := range p.Todos {
		if !bytes.Contains(r.Text, []byte(userGate)) && !bytes.Contains(r.Text, []byte("approve")) {
			continue // most Todos need not be parsed
		}
		other := canonical.MapOf(r.Text)
		for _, scope := range approvedScopes(other) {
			approved[scope] = true
		}
		if r.TodoID == id || statusOf(other) != statusOpen || other.Text("task_class") != userGate {
			continue
		}
		switch agent := other.Text("blocks_agent"); {
		case string(other["global_gate"]) == "true", other.Text("unblocks_todo_id") == id:
			gates = append(gates, gate{id: r.TodoID})
		case agent != "":
			gates = append(gates, gate{r.TodoID, agent})
		}
	}
	for scope := range canonical.Elements(o["required_decision_scopes"]) {
		if !approved[string(scope)] {
			gates = append(gates, gate{id: digestText(scope)})
		}
	}
	return gates
}

// approvedScopes returns the decision scopes that a Todo records as approved.
func approvedScopes(o object) []string {
	var scopes []string
	if o.Text("decision_outcome") == "approve" && o["decision_scope"] != nil {
		scopes = append(scopes, string(o["decision_scope"]))
	}
	for element := range canonical.Elements(o["decision_scope_outcomes"]) {
		if outcome := canonical.MapOf(element); outcome.Text("outcome") == "approve" {
			scopes = append(scopes, string(outcome["decision_scope"]))
		}
	}
	return scopes
}

func encodeGates(gates []gate) []byte {
	all := make([]string, len(gates))
	for i, g := range gates {
		all[i] = g.id + " " + g.agent
	}
	return canonical.ListOfTexts(all)
}
