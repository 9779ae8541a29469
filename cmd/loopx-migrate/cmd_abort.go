package main

import "github.com/urfave/cli/v2"

func (e *env) abortCommand() *command {
	return &command{
		Name:  "abort",
		Usage: "cancel an unfinished move and unfreeze the Goal",
		Flags: append(append(executeFlags(), holdFlags()...),
			&cli.BoolFlag{Name: "without-record", Usage: "the manifest is lost: use the frozen selector"}),
		Action: e.newMutatingAction(e.runMigrationCommand),
	}
}
