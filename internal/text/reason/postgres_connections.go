package reason

func init() {
	register("PostgreSQL",
		failure("writers_blocked", 6, "PostgreSQL was silent or locked beyond the stall limit, so the command could neither finish nor undo.",
			"Restore the connection or the synchronous standby, or end the named session if it is idle. Then run `resume`."),
		failure("postgres_objects_newer", 3, "A newer release of loopx-migrate installed its objects in this database.",
			"Upgrade loopx-migrate on this host."),
	)
}
