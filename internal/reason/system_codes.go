package reason

func init() {
	register("System",
		failure("internal_error", 1,
			"An unexpected error occurred.",
			"Run `status`, and report the message at github.com/loopx-project/loopx-migrate/issues."),
		failure("interrupted", 130,
			"A signal stopped the command at a safe point.",
			"Run it again to continue.").adviseRetryTo("continue"),
		failure("timeout", 7,
			"`--timeout` expired.",
			"Run `status`, then retry with a longer limit.").alsoExits(6).
			adviseRetryTo("try again with a longer limit"),
		failure("lock_timeout provider_lock_timeout store_identity_lock_timeout", 7,
			"Another process holds a lock.",
			"Wait for that process, or raise `--lock-timeout`; `status` names a stuck lock.").
			adviseRetryAfter("wait until that process has finished").needsNewPreview(),
		hold("no_space",
			"The disk is full, or has less space free than the message says is needed.",
			"Free space on that disk. In the runtime root, `prune` removes old stores.").alsoExits(7).adviseRetryAfter("free some disk space").recheckedByFleet().ofWholeGoal(),
		failure("no_permission", 7,
			"This user cannot access a path.",
			"Run as the owner of the runtime root and the project.").alsoExits(3).
			adviseRetryAfter("run as the owner of the Goal's files, or give this user access"),
		failure("place_taken", 7,
			"Something else occupies a path of the Goal.",
			"Find out what it is, then move it.").alsoExits(3).
			adviseRetryAfter("move it away while no agent works"),
		failure("file_missing", 3,
			"A required file is missing.",
			"Check the path."),
		failure("folder_missing", 3,
			"A required directory is missing.",
			"Check the path.").
			adviseRetryAfter("create that folder").explainOnly(),
		failure("system_limit", 7,
			"A limit on open files, file size, memory or path length was reached.",
			"Raise it (`ulimit -a`), or use a shorter path."),
		failure("io_error", 7,
			"The disk reported an error.",
			"Check the disk, then run `status`.").
			adviseRetryAfter("check the disk"),
		hold("file_system_unsuitable",
			"The file system, such as a network mount, cannot hold a store safely.",
			"Move the runtime root to a local disk, and leave a link in its place."),
		failure("platform_unsupported", 3,
			"The trial of locks and renames beside the Goal failed.",
			"Move the runtime root to a local disk.").
			adviseRetryAfter("move the runtime root to a local disk"),
		hold("permission_denied",
			"You have no grant for this Goal, or lack a database privilege.",
			"Ask its owner for one.").adviseCommand("grants").
			onScreen("switch to the user who owns the runtime root, or have that user `grant` you access"),
		failure("principal_invalid", 2,
			"The principal is malformed.",
			"Write `os:NAME`, `os:#UID` or `role:NAME`."),
		failure("principal_unknown", 3,
			"The system has no such user.",
			"Correct the name, or use `os:#UID`.").adviseCommand("grants"),
		failure("owner_grant", 3,
			"The grant of the runtime root's owner cannot be changed.",
			"Change the directory's owner instead.").adviseCommand("grants"),
		failure("already_granted no_such_grant", 3,
			"The grants are already as requested.",
			"See `grants`.").adviseCommand("grants"),
	)
}
