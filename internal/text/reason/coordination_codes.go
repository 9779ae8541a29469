package reason

func init() {
	register("Rehearsal and evidence",
		note("command_invalid command_not_supported goal_mismatch completion_both_set precondition_token_reused",
			"A simulated agent's request is invalid.",
			"Correct the workload."),
		note("todo_exists todo_not_open todo_not_done todo_not_claimed todo_already_claimed todo_revision_stale precondition_stale dependency_closed gate_closed",
			"The Todo's state rejects a simulated agent's request.",
			"None if all arms agree."),
		note("agent_absent agent_not_eligible actor_not_delegated write_scope_missing "+
			"stale_lease_fence not_lease_holder lease_not_active lease_not_reclaimable",
			"A simulated agent lacks the required lease or permission.",
			"None if all arms agree."),
		note("handoff_mode_requires_lease handoff_mode_forbids_lease handoff_mode_unchanged handoff_mode_not_quiescent",
			"The handoff mode rejects a simulated agent's request.",
			"None if all arms agree."),
	)
}
