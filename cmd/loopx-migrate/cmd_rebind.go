package main

func (e *env) rebindCommand() *command {
	return &command{
		Name:  "rebind",
		Usage: "bind a coordination head to the store it was migrated to",
		Description: "The receipt names the migration and the digest of its manifest. Until then every\n" +
			"command on the head answers store_lineage_mismatch.",
		Flags:  executeFlags(),
		Action: e.newMutatingAction(e.runUpgradeHeadOrRebind),
	}
}
