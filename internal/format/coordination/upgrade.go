package coordination

import (
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Step is the result of one accepted command: the new state, its events and its receipt. They are
// committed together or not at all.
type Step struct {
	Projection authority.Canonical
	Events     authority.Canonical // a list
	Receipts   authority.Canonical // a list that holds only Receipt
	Receipt    Receipt
}

// CommandEventSchema is the schema of the events that are not LoopX's own mutation events.
const CommandEventSchema = "loopx_coordination_command_event_v0"

// commandEvent returns the event list of a command. It contains only ids and counters.
func commandEvent(goal string, r Receipt, targets []string) authority.Canonical {
	return canonical.List(object{
		"schema_version": jsonString(CommandEventSchema), "goal_id": jsonString(goal), "operation_id": jsonString(r.OperationID),
		"command": jsonString(string(r.Command)), "accepted_authority_revision": jsonInteger(r.AuthorityRevision),
		"targets": canonical.ListOfTexts(targets),
	}.Spell())
}

// UpgradeRequest asks to upgrade a head from schema v0 to v1. Store is the identity that the operator
// verified; it is never taken from the store that the head was read from.
type UpgradeRequest struct {
	OperationID string
	Actor       Actor
	GoalID      string
	Store       authority.Identity
}

// Digest returns the request digest, which is the same for every retry.
func (r UpgradeRequest) Digest() string {
	return digestText(object{"actor": r.Actor.encode(), "goal_id": jsonString(r.GoalID),
		"command": object{"type": jsonString(string(UpgradeVerb)), "store_binding": jsonString(string(r.Store))}.Spell()}.Spell())
}

// UpgradeHead converts a v0 head to schema v1, bound to the store that the operator named. The history is
// rebuilt from the receipts and must agree with the current claims; otherwise the error is
// head_corruption. The input is not changed. Errors are *HeadError or *Refusal.
func UpgradeHead(head authority.Canonical, r UpgradeRequest, at time.Time) (Step, error) {
	if refusal := checkHeadRequest(r.OperationID, r.Actor, r.Store); refusal != nil {
		return Step{}, refusal
	}
	h, err := parseHeadOfGoal(head, r.GoalID)
	if err != nil {
		return Step{}, err
	}
	if h.Schema != SchemaV0 {
		return Step{}, newRejection(ReasonHeadCurrent, "schema_version", "the head already has schema v1")
	}
	if fault := h.verifyV0History(); fault != nil {
		return Step{}, fault
	}
	if taken := h.checkOperationUnused(r.OperationID); taken != nil {
		return Step{}, taken
	}
	h.Schema, h.Binding = SchemaV1, r.Store
	return h.headChangeStep(Receipt{OperationID: r.OperationID, RequestDigest: r.Digest(), Command: UpgradeVerb, Actor: r.Actor,
		PreviousSchema: SchemaV0, Binding: r.Store}, at), nil
}

// RebindRequest asks to bind a head to the store it was migrated to. ManifestDigest is
// the digest of the migration's manifest, which the receipt names.
type RebindRequest struct {
	OperationID    string
	Actor          Actor
	GoalID         string
	Store          authority.Identity
	MigrationID    string
	ManifestDigest authority.Digest
}

// Digest returns the request digest, which is the same for every retry.
func (r RebindRequest) Digest() string {
	return digestText(object{"actor": r.Actor.encode(), "goal_id": jsonString(r.GoalID),
		"command": object{"type": jsonString(string(RebindVerb)), "store_binding": jsonString(string(r.Store)),
			"migration_id": jsonString(r.MigrationID), "manifest_digest": jsonString(digestPrefix + r.ManifestDigest.String())}.Spell()}.Spell())
}

// Rebind returns the head bound to another store, with a receipt that names the migration and its
// manifest. Errors are *HeadError or *Refusal.
func Rebind(head authority.Canonical, r RebindRequest, at time.Time) (Step, error) {
	if refusal := checkHeadRequest(r.OperationID, r.Actor, r.Store); refusal != nil {
		return Step{}, refusal
	}
	if !operationPattern.MatchString(r.MigrationID) || r.ManifestDigest.IsZero() {
		return Step{}, newRejection(ReasonInvalid, "migration_id", "a rebind names its migration and the digest of its manifest")
	}
	h, err := parseHeadOfGoal(head, r.GoalID)
	switch {
	case err != nil:
		return Step{}, err
	case h.Schema == SchemaV0:
		return Step{}, &HeadError{Reason: ReasonHeadMigration, Path: "schema_version", Detail: "upgrade the head first"}
	case h.Binding == r.Store:
		return Step{}, newRejection(ReasonBoundAlready, "store_binding", "the head is bound to that store")
	}
	if taken := h.checkOperationUnused(r.OperationID); taken != nil {
		return Step{}, taken
	}
	before := h.Binding
	h.Binding = r.Store
	return h.headChangeStep(Receipt{OperationID: r.OperationID, RequestDigest: r.Digest(), Command: RebindVerb, Actor: r.Actor,
		Binding: r.Store, PreviousBinding: before, MigrationID: r.MigrationID, ManifestDigest: digestPrefix + r.ManifestDigest.String()}, at), nil
}

func checkHeadRequest(operation string, actor Actor, store authority.Identity) *Refusal {
	switch {
	case !operationPattern.MatchString(operation):
		return newRejection(ReasonInvalid, "operation_id", "malformed")
	case !agentPattern.MatchString(actor.AgentID) || !devicePattern.MatchString(actor.DeviceID):
		return newRejection(ReasonInvalid, "actor", "malformed")
	case !isStoreIdentity(string(store)):
		return newRejection(ReasonInvalid, "store_binding", "not the identity of a store")
	}
	return nil
}

// parseHeadOfGoal parses a coordination head, and checks that it belongs to the Goal.
func parseHeadOfGoal(head authority.Canonical, goal string) (*CoordinationHead, error) {
	switch canonical.MapOf(head).Text("schema_version") {
	case SchemaV0, SchemaV1:
	case ProjectionSchema:
		return nil, newRejection(ReasonUnbound, "store_binding", "a projection head has no schema to upgrade and is bound to no store")
	default:
		return nil, &HeadError{Reason: ReasonHeadSchema, Path: "schema_version", Detail: "this tool does not know this kind of head"}
	}
	h, err := ParseCoordinationHead(head)
	if err != nil {
		return nil, err
	}
	if h.GoalID != goal {
		return nil, newRejection(ReasonGoal, "goal_id", "the head belongs to another Goal")
	}
	return h, nil
}

// checkOperationUnused refuses an operation id that already has a receipt.
func (h *CoordinationHead) checkOperationUnused(operation string) *Refusal {
	if _, found := h.Receipts[operation]; found {
		return newConflict(ReasonIdentity, "operation_id", "the id belongs to another operation")
	}
	return nil
}

// headChangeStep adds the receipt of an upgrade or a rebind to the head, and returns the Step.
func (h *CoordinationHead) headChangeStep(r Receipt, at time.Time) Step {
	r.AuthorityRevision, r.AppliedAt = h.AuthorityRevision+1, InstantOf(at)
	text := h.addReceipt(r)
	return Step{Projection: h.Canonical(), Events: commandEvent(h.GoalID, r, []string{"head"}), Receipts: canonical.List(text), Receipt: r}
}

// verifyV0History replays the receipts of a v0 head, which are all claims, and checks that they lead to
// its current Todos and leases.
func (h *CoordinationHead) verifyV0History() *HeadError {
	last := map[string]Receipt{}
	for i, r := range h.sortedReceipts() {
		path := "receipt_index/" + r.OperationID
		if r.Command != ClaimWork || r.LeaseID == "" || r.ExpiresAt == "" {
			return corruptionError(path+"/original_receipt/command", "a v0 head holds claims only")
		}
		if r.AuthorityRevision != int64(i)+1 {
			return corruptionError(path+"/original_receipt/accepted_authority_revision", "the sequence of authority revisions is not contiguous")
		}
		if before, again := last[r.TodoID]; again && (r.TodoRevision != before.TodoRevision+1 || r.LeaseEpoch != before.LeaseEpoch+1) {
			return corruptionError(path+"/original_receipt/accepted_todo_revision", "the claims of its Todo are not contiguous")
		}
		last[r.TodoID] = r
	}
	if int64(len(h.parsed)) != h.AuthorityRevision {
		return corruptionError("authority_revision", fmt.Sprintf("%d receipts lead to another revision", len(h.parsed)))
	}
	for id, todo := range h.Todos {
		if fault := h.checkTodoAgainstReceipt(id, todo, last[id]); fault != nil {
			return fault
		}
	}
	return nil
}

// checkTodoAgainstReceipt compares one Todo with its last receipt.
func (h *CoordinationHead) checkTodoAgainstReceipt(id string, todo CoordinationTodo, r Receipt) *HeadError {
	path, lease := "coordination/todos/"+id, h.Leases[id]
	if r.OperationID == "" {
		if todo.ClaimedBy != "" || todo.LastLeaseEpoch != 0 {
			return corruptionError(path+"/claimed_by", "claimed, and no receipt says so")
		}
		return nil
	}
	for _, fact := range []struct {
		member string
		same   bool
	}{
		{"claimed_by", todo.ClaimedBy == r.Actor.AgentID},
		{"todo_revision", todo.Revision == r.TodoRevision},
		{"last_lease_epoch", todo.LastLeaseEpoch == r.LeaseEpoch},
		{"lease_id", lease.ID == r.LeaseID},
		{"lease_epoch", lease.Epoch == r.LeaseEpoch},
		{"expires_at", lease.ExpiresAt == r.ExpiresAt},
	} {
		if !fact.same {
			return corruptionError(path+"/"+fact.member, "its receipt says otherwise")
		}
	}
	return nil
}

func corruptionError(path, detail string) *HeadError {
	return &HeadError{Reason: ReasonHeadCorruption, Path: path, Detail: detail}
}
