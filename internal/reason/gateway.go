package reason

func init() {
	register("Gateway",
		acceptable("gateway_unsupported", "exec and gateway do not run on Windows, so agents there cannot use a Goal in PostgreSQL.", "Use SQLite or WSL. Accept the hold if all agents run on other hosts.").or(3),
		failure("command_not_executable", 2, "The command given to exec was not found or cannot be run.", "Check its name, its permissions and PATH."),
		acceptable("loopx_hook_mismatch", "This LoopX release lacks the interface that the PostgreSQL hook uses.",
			"Install a release that can read the Goal and that docs/loopx-releases.md lists for PostgreSQL, or keep the Goal in SQLite.").conditional().ofLoopX(),
		failure("gateway_socket_unusable", 3, "The socket path is in use, too long or in a directory that cannot be written.", "Stop the other gateway, or choose another --socket."),
		failure("gateway_directory_unusable", 3, "The directory for the hook cannot be created, or other users can change it.", "Correct its owner and mode, or set another TMPDIR."),
		failure("gateway_unreachable", 7, "No gateway answers on the socket. Nothing was written.", "Start the gateway service, or run the agent with loopx-migrate exec."),
		note("gateway_user_not_admitted", "The gateway refused the operating-system user that runs LoopX.", "Restart the gateway with --allow-user for that user."),
		note("gateway_goal_not_served", "No readable selector in the gateway's runtime root names this Goal, tenant and store identity.", "Check the gateway's --runtime-root, or copy the current selector there."),
		note("gateway_busy", "The call waited 10 seconds for other calls to finish. Nothing was written.", "Run the LoopX command again, and check the server's load."),
		note("gateway_request_too_large", "A request to the gateway exceeded 17 MiB. Nothing was written.", "Shorten the text of the change; LoopX limits a commit to 16 MiB."),
		note("gateway_request_invalid", "A request to the gateway was malformed. Nothing was written.", "Use the same release of loopx-migrate for agents and gateway."),
		failure("goal_frozen", 6, "The gateway or the fleet found the Goal frozen by a migration.", "Retry later. If it lasts, run `loopx-migrate status` on its host."),
		note("goal_left_server", "The Goal is no longer in PostgreSQL.", "Run loopx-migrate status, which names the host that has it."),
	)
}
