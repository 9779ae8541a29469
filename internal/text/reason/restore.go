package reason

func init() {
	register("Recovery",
		failure("format_newer", 3, "A newer release of loopx-migrate wrote a file in the migration folder.", "Use that release or a later one."),
		acceptableHold("seen_unreadable", "The file seen.json is damaged, so missing commits cannot be detected.", "Run `adopt` to record the current head instead.").alsoExits(6).acceptedPerRecord().
			acceptIf("you can do without this check for lost commits"),
		acceptableHold("owner_step_unfinished", "The previous owner fenced the Goal in PostgreSQL for a migration that this runtime root does not know.", "Accept it only if that runtime root is gone for good.").acceptedPerRecord().
			acceptIf("the previous owner's runtime root is gone for good"),
	)
}
