package reason

func init() {
	register("Usage",
		failure("terminal_required", 2,
			"`--confirm` asks questions, and standard input or standard error is not a terminal.",
			"Use `--yes` in scripts."),
		failure("not_confirmed", 3,
			"A question of `--confirm` was answered with no.",
			"Run the command again when you are ready.").adviseNothing(),
		failure("goals_blocked", 3,
			"`--all` left the Goals alone that have a hold.",
			"Clear or accept their holds, then run the command again.").
			onScreen("resolve the holds that are listed"),
	)
}
