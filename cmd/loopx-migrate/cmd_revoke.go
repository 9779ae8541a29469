package main

func (e *env) revokeCommand() *command {
	return &command{
		Name:      "revoke",
		Usage:     "withdraw a grant, or end a host's access",
		ArgsUsage: "NAME",
		Description: "NAME is a principal or an invited host. A principal then gets permission_denied,\n" +
			"also for operations that had succeeded; a host is refused at its next call.\n" +
			"The grant of the runtime root's owner cannot be withdrawn.",
		Flags:  executeFlags(),
		Action: e.newMutatingAction(e.changeGrants),

		ChangesAccess: true,
	}
}
