package reason

func init() {
	register("System",
		failure("lock_lost", 7, "Another process removed a lock while the command held it, usually because the command was suspended.",
			"Run `status`, then the command that it prints.").alsoExits(6),
		failure("lock_stuck", 6, "A lock that is not being released keeps LoopX's writers out.",
			"Continue or end the process that `status` names, or delete the lock file as it describes."),
		failure("file_in_use", 7, "Windows refused to open, rename or delete a file for two seconds.",
			"Close the editor, backup program or virus scanner that has it open, and try again.").alsoExits(6).
			onScreen("close the editor, backup program or virus scanner that has it open"),
	)
}
