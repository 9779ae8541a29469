package reason

func init() {
	register("Gateway",
		acceptableHold("gateway_unsupported", "The gateway service, hook and exec --socket do not run on Windows. Earlier releases also raised this as a hold.", "Use exec without --socket, or WSL.").
			acceptIf("agents run under `exec`"),
		failure("command_not_executable", 2, "The command given to exec was not found or cannot be run.", "Check its name, its permissions and PATH."),
		acceptableHold("loopx_hook_mismatch", "The hook cannot be installed into this LoopX, or is not loaded, or the release lacks the interface that the hook uses.",
			"Run LoopX under `loopx-migrate exec`. If exec refuses it too, install a release that docs/loopx-releases.md lists for PostgreSQL.").alsoExits(6).dependsOnHostOrRelease().causedByInstalledLoopX().
			acceptIf("agents use another installation of LoopX"),
		failure("gateway_socket_unusable", 3, "The socket path or the port is in use, or cannot be opened.", "Stop the program that uses it, bring the address up, or choose another --socket or --listen.").explainOnly(),
		failure("gateway_directory_unusable", 3, "The directory for the hook cannot be created, or other users can change it.", "Correct its owner and mode, or set another TMPDIR."),
		failure("gateway_unreachable", 7, "The local gateway, or the service on another host, does not answer. Nothing was written.", "Start `loopx-migrate gateway` on the host that serves the Goal, with `--listen` if that is another host, and check the network."),
		note("gateway_user_not_admitted", "The gateway refused the operating-system user that runs LoopX.", "Restart the gateway with --allow-user for that user."),
		failure("gateway_goal_not_served", 3, "The gateway's runtime root does not have this Goal in a store, or its selector names another tenant or store identity.", "Run `status` for that root. A gateway of another user needs a current copy of the selector."),
		note("gateway_busy", "The call waited too long for other calls or writers. Nothing was written.", "Run the LoopX command again, and check the server's load."),
		note("gateway_request_too_large", "A request to the gateway exceeded 17 MiB. Nothing was written.", "Shorten the text of the change; LoopX limits a commit to 16 MiB."),
		note("gateway_request_invalid", "A request to the gateway was malformed. Nothing was written.", "Use the same release of loopx-migrate for agents and gateway."),
		failure("decisions_pending", 6, "The owner's stop, settings, gate or cadence are not in force on this joined host, so its agents get no turn.",
			"If they have just arrived, run the command again. Otherwise remove the named cause; `status` shows it."),
		failure("goal_frozen", 6, "The gateway or the fleet found the Goal frozen by a migration.", "Retry later. If it lasts, run `status` on its host."),
		note("goal_left_server", "The Goal is no longer in PostgreSQL.", "Run `status`, which names the host that has it."),
	)
}
