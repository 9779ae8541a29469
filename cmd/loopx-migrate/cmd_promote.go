package main

import (
	"slices"

	"github.com/urfave/cli/v2"
)

func (e *env) promoteCommand() *cli.Command {
	return &cli.Command{
		Name:   "promote",
		Usage:  "make the verified copy the authority",
		Flags:  slices.Concat(rehearsalFlags(), []cli.Flag{writersStoppedFlag()}, executeFlags(), holdFlags()),
		Action: e.newMutatingAction(e.runMigrationCommand),
	}
}
