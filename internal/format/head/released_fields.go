package head

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// firstFields is revision 0 of LoopX's list of Todo fields, the oldest that later releases accept. A new field belongs
// in addedFields.
var firstFields = strings.Fields(`
index done text schema_version todo_id role status priority title archive_state source_section task_class
action_kind task_domain capability_binding_ref task_repository continuation_policy removed_continuation_policy
required_write_scopes required_capabilities target_capabilities explore_result_node_refs decision_scope
required_decision_scopes decision_outcome decision_scope_outcomes claimed_by created_by last_actor_agent_id
bound_agent goal_bound blocks_agent excluded_agents global_gate unblocks_todo_id resume_when
resume_monitor_generation resume_condition resume_ready no_followup successor_todo_ids completion_continuation
completion_recovery replan_obligation_id target_key cadence next_due_at expires_at
watch_only last_checked_at result_hash consecutive_no_change material_change material_change_generation
max_no_change_before_replan monitor_effect_id note evidence reason completed_at completion_turn_key
updated_at superseded_by completion_validation_required completion_validation_sha256 handoff_note
`)

type addedField struct {
	revision int // the number of its group in LoopX's TODO_CONTRACT_REVISION_FIELDS, counted from 1
	name     string
	after    string // the field before it in that revision's list
}

// addedFields has the Todo fields that LoopX's releases have added, oldest first. A release accepts only the exact
// list of its own revision or of an earlier one.
var addedFields = []addedField{
	{revision: 1, name: "completion_validation_revision", after: "completion_validation_sha256"},
	{revision: 1, name: "completion_validation_revision_history", after: "completion_validation_revision"},
	{revision: 2, name: "completion_result", after: "completion_turn_key"},
	{revision: 3, name: "completion_receipt_id", after: "completion_recovery"},
	{revision: 4, name: "material_change_scope", after: "material_change_generation"},
	{revision: 4, name: "material_change_scope_generations", after: "material_change_scope"},
	{revision: 5, name: "created_at", after: "reason"},
	{revision: 6, name: "supervise_recommendation", after: "decision_scope_outcomes"},
}

// importRevision is what an import declares unless a Todo has a later field. It must never be raised: LoopX 2.1.1
// would refuse the head, and a move that an earlier build has frozen would no longer match its recorded digest.
const importRevision = 3

func newestRevision() int { return addedFields[len(addedFields)-1].revision }

// listFields returns the Todo fields of a revision, in LoopX's order.
func listFields(revision int) []string {
	fields := slices.Clone(firstFields)
	for _, added := range addedFields {
		if added.revision <= revision {
			fields = slices.Insert(fields, slices.Index(fields, added.after)+1, added.name)
		}
	}
	return fields
}

// declareFields returns the contract_fields of the first revision, from oldest on, that covers a list of Todos.
func declareFields(todos authority.Canonical, oldest int) []byte {
	revision := oldest
	for _, added := range addedFields {
		if added.revision > revision && anyHasField(todos, added.name) {
			revision = added.revision
		}
	}
	return canonical.ListOfTexts(listFields(revision))
}

func anyHasField(todos authority.Canonical, name string) bool {
	for todo := range canonical.Elements(todos) {
		if canonical.Member(todo, name) != nil {
			return true
		}
	}
	return false
}
