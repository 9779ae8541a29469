package coordination

// CommandParameters lists each command's required and optional parameters, separated by spaces. Every command
// but set_handoff_mode also names a Todo.
var CommandParameters = map[string]struct{ Required, Optional string }{
	"claim_work":       {"expected_todo_revision expected_preconditions lease_ttl_seconds", "write_scopes"},
	"renew_work":       {"lease_id expected_lease_epoch lease_ttl_seconds", ""},
	"release_work":     {"", "lease_id expected_lease_epoch"},
	"reclaim_work":     {"expected_preconditions lease_ttl_seconds", "expected_todo_revision write_scopes"},
	"complete_work":    {"no_followup successor_todo_ids", "lease_id expected_lease_epoch evidence"},
	"create_todo":      {"set", ""},
	"update_todo":      {"expected_todo_revision set clear", "lease_id expected_lease_epoch"},
	"supersede_todo":   {"expected_todo_revision superseded_by", "lease_id expected_lease_epoch"},
	"archive_todo":     {"expected_todo_revision", ""},
	"override_claim":   {"expected_todo_revision reason_code", "new_owner"},
	"set_handoff_mode": {"handoff_mode", ""},
}

// AllowedFieldValues lists the values of the Todo fields that are enumerations.
var AllowedFieldValues = map[string][]string{
	"role":       {"agent", "user"},
	"status":     {"open", "blocked", "deferred"},
	"task_class": {"advancement_task", "continuous_monitor", "user_gate", "user_action", "blocker"},
}
