package reason

func init() {
	register("Shared Goals",
		failure("invitation_invalid", 3, "The invitation is incomplete, unknown, used, expired or revoked.", "Run `invite` again on the serving host.").alsoExits(2),
		failure("token_refused", 3, "The service does not accept this host's token for this Goal.", "Invite the host again, and run `loopx-migrate join` there."),
		failure("certificate_mismatch", 3, "The program at the service's address has another key than the invitation named.",
			"Check the address. If the service's key was replaced, revoke the host and invite it again."),
		failure("clock_skew", 3, "This host's clock is more than 30 seconds from the service's, so it may neither join nor commit.", "Synchronize the clocks."),
		failure("service_file_unusable", 3, "The service's certificate, its list of hosts, its trail or this host's token cannot be read or written.",
			"Correct or restore the file that the message names. A host that lost its token joins again.").explainOnly(),
		failure("loopx_command_failed", 3, "LoopX was not found, or could not create the Goal or register its agents.", "Correct what its message names; `loopx doctor` checks the installation.").explainOnly(),
		acceptableHold("validation_offered", "Another host offers a Todo's validation command, which LoopX would run on this machine.",
			"The preview of `project` shows it. Accept it only if you would run it yourself.").
			acceptIf("you would run that command yourself"),
		note("agent_not_listed", "A commit would give a lease or a claim to an agent that is not registered for the shared Goal.",
			"Register the agent with `loopx register-agent`, on the serving host if there is one."),
		note("serving_loopx_too_old",
			"The service refused a commit that adds a Todo field which the serving host's LoopX does not know.",
			"Upgrade LoopX on the serving host and then on the others. The service needs no restart."),
		note("lease_epoch_fell", "The service refused a commit that would lower a lease's epoch or version.", "LoopX never does this. Find the host with `grants`."),
	)
}
