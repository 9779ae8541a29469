package reason

func init() {
	register("Migration",
		acceptable("rollback_given_up", "`prune` would remove the original store, so the migration could never be rolled back.",
			"Accept it once you are sure to stay. `cutover` can still move the Goal to another store, but not to Markdown files.").conditional(),
	)
}
