package reason

func init() {
	register("Migration",
		acceptableHold("rollback_given_up", "`prune` would make the migration final and remove its original store. Markdown files are kept.",
			"Accept it once you are sure to stay. `cutover` can still move the Goal to another store, or to Markdown files.").dependsOnHostOrRelease().ofWholeGoal().
			acceptIf("you will never roll this migration back"),
	)
}
