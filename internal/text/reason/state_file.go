package reason

func init() {
	register("Legacy files",
		hold("state_file_conflict",
			"The state file has the markers of an unresolved merge.",
			"Resolve it, or put it in a code fence if it is an example. Once the Goal is in a store, take either side and run `project`.").
			onScreen("resolve the conflict"),
		hold("state_file_mounted",
			"The state file is a mount point, so neither LoopX nor this program can replace it.",
			"Mount its folder instead."),
		note("rows_unlisted",
			"Rows with Todo ids are outside the Todo sections and are not migrated.",
			"Move them under `## Agent Todo` or `## User Todo`."),
	)
}
