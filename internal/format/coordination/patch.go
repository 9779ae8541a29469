package coordination

import (
	"maps"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// patch is the change that a decision makes to one Todo, its lease and the counters. A head refuses a
// patch that its shape cannot store.
type patch struct {
	todo     string
	create   bool
	claim    *string // nil keeps the claim; "" removes it
	lease    *Lease  // a new or renewed lease
	ttl      int64   // duration of a new lease, in seconds; 0 for a renewal
	endLease bool    // end the current lease
	done     *completion
	set      object
	clear    []string
	receipt  Receipt // applyPatch fills in its revisions

	released     *Lease // a lease that is acquired and released in the same commit
	archive      bool
	supersededBy string
	mode         Mode
}

type completion struct {
	continuation string
	successors   []string
	evidence     *Evidence
}

// mutation is one change of a record, as LoopX's own commits describe it.
type mutation struct {
	kind   string // todo_upsert, lease_upsert
	key    string // the member that holds the record
	target string
	text   []byte
}

// applyPatch returns the next projection, with the same event as LoopX's own mutation commits.
func (p *projection) applyPatch(change patch) (Step, error) {
	if change.mode != "" {
		return p.switchMode(change), nil
	}
	var mutations []mutation
	if m, err := p.patchTodo(change); err != nil {
		return Step{}, err
	} else if m != nil {
		mutations = append(mutations, *m)
	}
	if change.done != nil {
		for _, id := range change.done.successors {
			mutations = append(mutations, p.putTodo(id, p.newSuccessorRecord(change.todo, id, change.receipt)))
		}
	}
	if text := p.patchLease(change); text != nil {
		mutations = append(mutations, mutation{"lease_upsert", "lease", change.todo, text})
		p.Leases.Put(change.todo, text)
	}
	return p.buildStep(change, mutations), nil
}

// buildStep encodes the changed head, with the event that lists the mutations and the receipt.
func (p *projection) buildStep(change patch, mutations []mutation) Step {
	text := p.Spell()

	r := change.receipt
	r.AuthorityRevision, r.TodoRevision = int64(p.cursor)+1, p.revisions(change.todo)+1
	if change.create {
		r.TodoRevision = 0
	}
	var kinds, touched []string
	var spelled [][]byte
	for _, m := range mutations {
		kinds, touched = append(kinds, m.kind), append(touched, m.key+":"+m.target)
		spelled = append(spelled, object{"kind": jsonString(m.kind), m.key: m.text}.Spell())
	}
	slices.SortFunc(kinds, canonical.CompareKeys)
	slices.SortFunc(touched, canonical.CompareKeys)
	event := object{
		"schema_version": jsonString("loopx_coordination_projection_mutation_event_v0"), "operation_id": jsonString(r.OperationID),
		"goal_id": jsonString(p.goal()), "mutation_kinds": canonical.ListOfTexts(kinds), "targets": canonical.ListOfTexts(touched),
		"mutation_sha256":            jsonString(authority.DigestOf(canonical.List(spelled...)).String()),
		"previous_projection_sha256": jsonString(authority.DigestOf(p.text).String()),
		"next_projection_sha256":     jsonString(authority.DigestOf(text).String()),
	}
	return Step{Projection: text, Events: canonical.List(event.Spell()), Receipts: canonical.List(r.Canonical()), Receipt: r}
}

func (p *projection) switchMode(change patch) Step {
	p.Members.SetText("handoff_mode", string(change.mode))
	r := change.receipt
	r.AuthorityRevision = int64(p.cursor) + 1
	return Step{Projection: p.Spell(), Events: commandEvent(p.goal(), r, []string{}), Receipts: canonical.List(r.Canonical()), Receipt: r}
}

func (p *projection) putTodo(id string, o object) mutation {
	text := o.Spell()
	p.Todos.Put(id, text)
	return mutation{"todo_upsert", "todo", id, text}
}

// patchTodo changes the Todo's record. It returns nil if the patch does not affect it.
func (p *projection) patchTodo(change patch) (*mutation, error) {
	o, now := p.Todos.Of(change.todo), jsonString(string(change.receipt.AppliedAt))
	touched := change.create || change.claim != nil || change.done != nil || change.archive || change.supersededBy != "" || change.set != nil
	if !touched {
		return nil, nil
	}
	if change.create {
		o = p.newTodoRecord(change.todo, change.receipt.Actor.AgentID)
	}
	if refusal := p.update(o, change); refusal != nil {
		return nil, refusal
	}
	if change.claim != nil {
		setText(o, "claimed_by", *change.claim)
	}
	if change.done != nil {
		markRecordDone(o, *change.done, now)
	}
	if change.archive {
		o["archive_state"] = jsonString("archive")
		if o["source_section"] != nil {
			o["source_section"] = jsonString("Completed Work Archive")
		}
	}
	if change.supersededBy != "" {
		o["status"], o["done"], o["completed_at"] = jsonString(statusDone), jsonBool(true), now
		o["superseded_by"] = jsonString(change.supersededBy)
	}
	o["updated_at"] = now
	m := p.putTodo(change.todo, p.dropUndeclaredFields(o))
	return &m, nil
}

// dropUndeclaredFields removes the fields that the head's record contract does not list, so that an older
// LoopX can still read its own head.
func (p *projection) dropUndeclaredFields(o object) object {
	maps.DeleteFunc(o, func(key string, _ []byte) bool { return !slices.Contains(p.fields, key) })
	return o
}

func markRecordDone(o object, c completion, now []byte) {
	o["status"], o["done"], o["completed_at"] = jsonString(statusDone), jsonBool(true), now
	o["completion_continuation"] = jsonString(c.continuation)
	delete(o, "no_followup")
	delete(o, "successor_todo_ids")
	if c.continuation == noFollowup {
		o["no_followup"] = jsonBool(true)
	}
	if len(c.successors) > 0 {
		o["successor_todo_ids"] = canonical.ListOfTexts(c.successors)
	}
	if c.evidence != nil {
		o["evidence"] = jsonString(c.evidence.Pointer)
	}
}

// newSuccessorRecord returns a new Todo that inherits its parent's context, and is open, unclaimed and unscheduled.
func (p *projection) newSuccessorRecord(parent, id string, r Receipt) object {
	o := p.Todos.Of(parent).Pick("schema_version", "role", "text", "title", "priority", "source_section", "task_class", "action_kind",
		"task_domain", "capability_binding_ref", "task_repository", "continuation_policy", "required_write_scopes",
		"required_capabilities", "target_capabilities", "excluded_agents", "bound_agent", "goal_bound")
	o["todo_id"], o["status"], o["done"], o["archive_state"] = jsonString(id), jsonString(statusOpen), jsonBool(false), jsonString("active")
	o["created_by"], o["updated_at"] = jsonString(r.Actor.AgentID), jsonString(string(r.AppliedAt))
	return p.dropUndeclaredFields(o)
}

// newTodoRecord returns an empty Todo in the record schema that the head declares.
func (p *projection) newTodoRecord(id, creator string) object {
	o := object{"schema_version": jsonString(head.ItemNative), "todo_id": jsonString(id), "status": jsonString(statusOpen), "done": jsonBool(false),
		"archive_state": jsonString("active"), "created_by": jsonString(creator)}
	if slices.Contains(p.fields, "source_section") {
		o["schema_version"] = jsonString(head.ItemLegacy)
	}
	return o
}

// patchLease returns the changed lease record, or nil if the patch does not affect it. It counts as LoopX
// does: a new lease increments version and epoch, a renewal only the version, and a release neither. A
// released lease stays in the head, with its expiry time.
func (p *projection) patchLease(change patch) []byte {
	o, now := p.Leases.Of(change.todo), jsonString(string(change.receipt.AppliedAt))
	version, _ := canonical.Integer(o["version"])
	minted := change.lease
	if change.released != nil {
		minted = change.released
	}
	switch {
	case minted != nil && change.ttl > 0:
		o = object{"schema_version": jsonString(leaseSchema), "goal_id": p.Members["goal_id"], "todo_id": jsonString(change.todo),
			"owner": jsonString(minted.Owner), "idempotency_key": jsonString(minted.ID), "write_scopes": canonical.ListOfTexts(minted.Scopes),
			"acquire_ttl_seconds": jsonInteger(change.ttl), "version": jsonInteger(version + 1), "lease_epoch": jsonInteger(minted.Epoch),
			"acquired_at": now, "updated_at": now, "expires_at": jsonString(string(minted.ExpiresAt)), "status": jsonString(leaseActive)}
	case minted != nil:
		o["version"], o["updated_at"], o["expires_at"] = jsonInteger(version+1), now, jsonString(string(minted.ExpiresAt))
	case !change.endLease:
		return nil
	}
	if change.endLease || change.released != nil {
		o["status"], o["updated_at"], o["released_at"] = jsonString(leaseReleased), now, now
	}
	return o.Spell()
}
