package reason

func init() {
	register("Fleet",
		failure("goal_unhealthy", 6, "A Goal that a plan moved is not live, does not verify, or cannot be used by its host's LoopX.", "Run `status` on its host and repair it. Then run `loopx-fleet retry`, or `skip` it."),
		failure("goal_state_unknown", 6, "An agent stopped reporting while its Goals were being moved or checked. They may be frozen.", "Start the agent again; it finishes or reverts what was begun."),
		note("inventory_outdated", "The agent has not finished a survey of its Goals for three minutes.", "Look for a disk or a PostgreSQL server that does not answer on its host."),
		failure("job_cancelled", 3, "An operator cancelled the Goal's job on the queue page.", "Run `loopx-fleet retry` or `skip` for the Goal."),
		failure("editor_cannot_approve", 3, "This role changed the plan's limits or waves, or accepted its holds.", "Have another operator approve it."),
		failure("waves_not_approved", 3, "`start --waves` differs from the waves that were approved.", "Leave out `--waves`, or change them with `plan --waves` and have the plan approved again."),
		failure("placeholder_unfilled", 2, "`--owner` or `--reason` still holds the placeholder of a printed command.", "Give your name and a real reason."),
		failure("goal_id_clash", 3, "Two Goals of a plan have the same id and would move to the same PostgreSQL tenant.", "Skip one, or start its agent with another `--tenant`."),
		failure("fleet_needs_session", 3, "A connection pooler shares sessions of the fleet's database between clients.", "Set PgBouncer's `pool_mode` to `session`, or connect directly."),
		failure("agent_state_newer", 3, "A newer release wrote a file in the agent's state directory.", "Upgrade `loopx-fleet` on this host."),
	)
}
