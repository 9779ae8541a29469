package reason

func init() {
	register("Shared Goals",
		note("agent_not_listed", "A commit would give a lease or a claim to an agent that is not registered for the shared Goal.",
			"Register the agent with `loopx register-agent`, on the serving host if there is one."),
	)
}
