package rehearsal

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

const workloadSchemaV1 = "loopx_migrate_workload_v1"

// The verbs of workload format v1. New workloads use the verbs of package coordination.
const (
	Add          Verb = "add"           // todo_id, text, role
	Note         Verb = "note"          // todo_id, text
	Claim        Verb = "claim"         // todo_id, agent
	LeaseAcquire Verb = "lease_acquire" // todo_id, agent, idempotency_key, ttl_seconds
	LeaseRenew   Verb = "lease_renew"   // the same
	LeaseRelease Verb = "lease_release" // todo_id, agent
	Complete     Verb = "complete"      // todo_id, agent
	Archive      Verb = "archive"       // todo_id
	PutTodo      Verb = "todo_put"      // record
	PutLease     Verb = "lease_put"     // record
)

func (o Operation) isV1() bool {
	verbs := []Verb{
		Add, Note, Claim, LeaseAcquire, LeaseRenew, LeaseRelease, Complete, Archive, PutTodo, PutLease,
	}
	return slices.Contains(verbs, o.Verb)
}

// schema returns the format version in which to encode the workload. One with v1 operations stays in v1.
func (w Workload) schema() string {
	if slices.ContainsFunc(w.Operations, Operation.isV1) {
		return workloadSchemaV1
	}
	return WorkloadSchema
}

func (o Operation) invalidReasonV1() string {
	switch put := o.Verb == PutTodo || o.Verb == PutLease; {
	case put && canonical.Kind(o.Record) != canonical.Object:
		return "record must be an object"
	case !put && o.TodoID == "":
		return "todo_id is missing"
	case o.Verb == LeaseAcquire && (o.TTL <= 0 || o.Agent == "" || o.Key == ""):
		return "lease_acquire needs agent, idempotency_key and ttl_seconds"
	}
	return ""
}

// runV1Operation translates a v1 operation to the command that has the same effect on the current head, and runs it.
func (h *workloadRunner) runV1Operation(ctx context.Context, o Operation) (string, error) {
	now, err := h.store.Load(ctx)
	if err != nil {
		return "", err
	}
	state := head.Of(now.Projection)
	soft := state.Members.Text("handoff_mode") == string(coordination.SoftClaim)
	command := Operation{
		ID:     o.ID,
		TodoID: o.TodoID,
		Agent:  cmp.Or(o.Agent, state.Todos.Of(o.TodoID).Text("claimed_by"), "rehearsal"),
	}
	with := map[string]any{}
	switch o.Verb {
	case PutTodo, PutLease:
		return h.putRecord(ctx, o, state, now.Revision)
	case Add:
		role := cmp.Or(o.Role, "agent")
		class := "advancement_task"
		if role == "user" {
			class = "user_action"
		}
		command.Verb = coordination.CreateTodo
		with["set"] = map[string]string{
			"text":       o.Text,
			"role":       role,
			"task_class": class,
		}
	case Note:
		command.Verb = coordination.UpdateTodo
		with["set"] = map[string]string{"note": o.Text}
	case Claim, LeaseAcquire:
		// One command takes both the claim and, if the handoff mode has leases, the lease.
		if soft != (o.Verb == Claim) {
			return "unchanged", nil
		}
		command.Verb = coordination.ClaimWork
		with["lease_ttl_seconds"] = max(o.TTL, 1)
		if state.Leases.Of(o.TodoID).Text("status") == "active" {
			command.Verb = coordination.ReclaimWork // refused unless that lease has expired
		}
	case LeaseRenew:
		command.Verb = coordination.RenewWork
		with["lease_ttl_seconds"] = o.TTL
	case LeaseRelease:
		command.Verb = coordination.ReleaseWork
	case Complete:
		command.Verb = coordination.CompleteWork
	case Archive:
		command.Verb = coordination.ArchiveTodo
	}
	if command.With, err = json.Marshal(with); err != nil {
		return "", err
	}
	return h.runOperation(ctx, command)
}

// putRecord commits a whole Todo or lease record, as found in recorded v1 workloads.
func (h *workloadRunner) putRecord(
	ctx context.Context,
	o Operation,
	state head.Head,
	revision authority.Revision,
) (string, error) {
	record, err := canonical.Append(nil, o.Record)
	if err != nil {
		return "", err
	}
	switch id := canonical.MapOf(record).Text("todo_id"); {
	case o.Verb == PutTodo:
		state.Todos.Put(id, record)
	case state.Todos.Text(id) == nil:
		return "rejected " + string(coordination.ReasonUnknownTodo), nil
	default:
		state.Leases.Put(id, record)
	}
	request := authority.CommitRequest{
		Expected:    revision,
		OperationID: o.ID,
		Events:      []byte("[]"),
		Projection:  state.Spell(),
		Receipts:    []byte("[]"),
	}
	if _, err := h.store.Commit(ctx, request); err != nil {
		return storeErrorAnswer(err)
	}
	return string(coordination.Applied), nil
}
