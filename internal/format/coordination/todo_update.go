package coordination

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// The members of a Todo record that an update may set, by type. Only the dedicated commands change the
// others, because setting a claim or a completion directly would bypass the lease.
var (
	textMembers = strings.Fields(`text title priority role status task_class action_kind task_domain capability_binding_ref
		task_repository continuation_policy bound_agent blocks_agent unblocks_todo_id resume_when target_key cadence
		next_due_at expires_at watch_only last_checked_at result_hash consecutive_no_change material_change
		max_no_change_before_replan monitor_effect_id note reason`)
	listMembers   = strings.Fields("required_write_scopes required_capabilities target_capabilities explore_result_node_refs excluded_agents")
	flagMembers   = strings.Fields("goal_bound global_gate")
	objectMembers = strings.Fields("decision_scope required_decision_scopes")
	fixedMembers  = strings.Fields("text role status") // may not be cleared
)

// SettableFields returns the fields of a Todo in a projection head that create_todo and update_todo may set.
func SettableFields() []string {
	return slices.Concat(textMembers, listMembers, flagMembers, objectMembers)
}

// update sets and clears members of a record. It refuses a value of the wrong type, an unknown member,
// and a member that only a dedicated command may change.
func (p *projection) update(o object, change patch) *Refusal {
	for key, value := range change.set {
		if !slices.Contains(p.fields, key) || !isValidValue(key, value) || key == "role" && !change.create {
			return newRejection(ReasonInvalid, "set/"+key, "no member that may be set, or not the kind of value it holds")
		}
		o[key] = value
	}
	if change.create && (o.Text("text") == "" || o.Text("role") == "") {
		return newRejection(ReasonInvalid, "set/text", "a new Todo has a text and a role")
	}
	for _, key := range change.clear {
		settable := SettableFields()
		if _, both := change.set[key]; both || !slices.Contains(settable, key) || slices.Contains(fixedMembers, key) {
			return newRejection(ReasonInvalid, "clear/"+key, "no member that may be absent, or it is set at the same time")
		}
		delete(o, key)
	}
	if change.set["status"] != nil {
		o["done"] = jsonBool(o.Text("status") == "deferred") // LoopX counts a deferred Todo as done
	}
	if change.create && o["source_section"] == nil && slices.Contains(p.fields, "source_section") {
		section := map[string]string{"agent": "Agent Todo", "user": "User Todo / Owner Review Reading Queue"}[o.Text("role")]
		o["source_section"] = jsonString(section)
	}
	return nil
}

// isValidValue reports whether a value has the type that the member requires.
func isValidValue(key string, value []byte) bool {
	switch {
	case AllowedFieldValues[key] != nil:
		return slices.Contains(AllowedFieldValues[key], canonical.Text(value))
	case slices.Contains(textMembers, key):
		return canonical.Text(value) != ""
	case slices.Contains(listMembers, key):
		return isValidList(key, value)
	case slices.Contains(flagMembers, key):
		return canonical.Kind(value) == canonical.Bool
	case key == "required_decision_scopes":
		return canonical.Kind(value) == canonical.Array
	}
	return key == "decision_scope" && canonical.Kind(value) == canonical.Object
}

func isValidList(key string, value []byte) bool {
	return canonical.Kind(value) == canonical.Array && !slices.ContainsFunc(canonical.Texts(value),
		func(s string) bool { return s == "" || key == "required_write_scopes" && !isScope(s) })
}
