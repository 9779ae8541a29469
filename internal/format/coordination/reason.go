package coordination

import "fmt"

// Outcome is the class of a command's result.
type Outcome string

// The outcomes, as LoopX names them.
const (
	// Applied: state and receipt were committed together.
	Applied Outcome = "applied"
	// AlreadyApplied: the operation had been applied; its stored receipt is returned.
	AlreadyApplied Outcome = "already_applied"
	// Conflict: the target or a precondition is stale, or the id belongs to another request. There is no receipt.
	Conflict Outcome = "conflict"
	// Rejected: identity, eligibility, gate or the command itself was refused. No receipt.
	Rejected Outcome = "rejected"
	// Failed: the result could not be confirmed, or every attempt lost to another writer.
	Failed Outcome = "failed"
)

// Reason is a stable code within an outcome.
type Reason string

// Reasons that concern a head.
const (
	// ReasonHeadCorruption: the head contradicts itself or the rules of its shape.
	ReasonHeadCorruption Reason = "head_corruption"
	// ReasonHeadSchema: this package does not know the head's schema.
	ReasonHeadSchema Reason = "head_schema_unknown"
	// ReasonHeadMigration: a head of schema v0, which only UpgradeHead may touch.
	ReasonHeadMigration Reason = "head_schema_migration_required"
	// ReasonHeadCurrent: the head has the newest schema already.
	ReasonHeadCurrent Reason = "head_schema_current"
	// ReasonLineage: the head is bound to a store other than the one that it was read from.
	ReasonLineage Reason = "store_lineage_mismatch"
	// ReasonBoundAlready: the head is bound to that store already.
	ReasonBoundAlready Reason = "store_bound_already"
	// ReasonUnbound: a head of this shape is bound to no store.
	ReasonUnbound Reason = "head_has_no_binding"
)

// Reasons that concern a command. Each belongs to one outcome.
const (
	ReasonIdentity        Reason = "operation_identity_mismatch" // conflict: the id belongs to another request
	ReasonGoal            Reason = "goal_mismatch"               // rejected: the envelope names another Goal
	ReasonInvalid         Reason = "command_invalid"             // rejected: the envelope is malformed
	ReasonShape           Reason = "command_not_supported"       // rejected: a head of this shape cannot store it
	ReasonUnknownTodo     Reason = "todo_unknown"                // rejected
	ReasonTodoExists      Reason = "todo_exists"                 // rejected: the new Todo's id is taken
	ReasonStale           Reason = "todo_revision_stale"         // conflict: the Todo has changed
	ReasonPrecondition    Reason = "precondition_stale"          // conflict: a precondition has changed
	ReasonTokenReused     Reason = "precondition_token_reused"   // rejected: new content under an old token
	ReasonNotOpen         Reason = "todo_not_open"               // rejected
	ReasonNotDone         Reason = "todo_not_done"               // rejected: only a done Todo can be archived
	ReasonIneligible      Reason = "agent_not_eligible"          // rejected
	ReasonDependencies    Reason = "dependency_closed"           // rejected
	ReasonGate            Reason = "gate_closed"                 // rejected
	ReasonClaimed         Reason = "todo_already_claimed"        // rejected
	ReasonNotClaimed      Reason = "todo_not_claimed"            // rejected
	ReasonScopeMissing    Reason = "write_scope_missing"         // rejected: a required scope was not requested
	ReasonStaleFence      Reason = "stale_lease_fence"           // conflict, final: not the current lease id or epoch
	ReasonNotHolder       Reason = "not_lease_holder"            // rejected
	ReasonNotActive       Reason = "lease_not_active"            // rejected
	ReasonNotReclaimable  Reason = "lease_not_reclaimable"       // rejected: active, or in its grace period
	ReasonModeForbids     Reason = "handoff_mode_forbids_lease"  // rejected
	ReasonModeNeedsLease  Reason = "handoff_mode_requires_lease" // rejected
	ReasonModeSame        Reason = "handoff_mode_unchanged"      // rejected
	ReasonNotQuiescent    Reason = "handoff_mode_not_quiescent"  // rejected, with offenders
	ReasonNotDelegated    Reason = "actor_not_delegated"         // rejected: only a delegated authority may override
	ReasonBothSet         Reason = "completion_both_set"         // rejected: both no_followup and successors
	ReasonBudget          Reason = "contention_budget_spent"     // failed
	ReasonUnproved        Reason = "provider_outcome_unproved"   // failed
	ReasonMissing         Reason = "authority_missing"           // failed: the store has no transaction
	ReasonUnavailable     Reason = "authority_unavailable"       // failed: the store could not be read
	ReasonReceiptMalform  Reason = "receipt_malformed"           // failed: the stored receipt cannot be parsed
	ReasonStoreRefused    Reason = "provider_refused"            // failed: the store refused the commit; nothing was written
	ReasonReadbackDiffers Reason = "commit_readback_mismatch"    // failed: applied, but the receipt is missing
)

// Refusal says why a command was not applied. It never contains text that a person wrote.
type Refusal struct {
	Outcome   Outcome
	Reason    Reason
	Field     string   // the parameter, precondition or member at fault
	Detail    string   // a short explanation for the operator
	Offenders []string // ids of the blocking Todos, in code point order
}

// Error formats the refusal on one line.
func (r *Refusal) Error() string {
	text := fmt.Sprintf("%s/%s", r.Outcome, r.Reason)
	if r.Field != "" {
		text += " field " + r.Field
	}
	if r.Detail != "" {
		text += ": " + r.Detail
	}
	return text
}

func newRejection(reason Reason, field, detail string) *Refusal {
	return &Refusal{Outcome: Rejected, Reason: reason, Field: field, Detail: detail}
}

func newConflict(reason Reason, field, detail string) *Refusal {
	return &Refusal{Outcome: Conflict, Reason: reason, Field: field, Detail: detail}
}

func newFailure(reason Reason, detail string) *Refusal {
	return &Refusal{Outcome: Failed, Reason: reason, Detail: detail}
}
