package main

import "github.com/urfave/cli/v2"

func (e *env) rebindCommand() *cli.Command {
	return &cli.Command{
		Name: "rebind", Usage: "bind a coordination head to the store it was migrated to",
		Description: "The receipt names the migration and the digest of its manifest. Until then every\n" +
			"command on the head answers store_lineage_mismatch.",
		Flags: executeFlags(), Action: e.newMutatingAction(e.runUpgradeHeadOrRebind),
	}
}
