package main

import (
	"slices"

	"github.com/urfave/cli/v2"
)

func (e *env) promoteCommand() *command {
	return &command{
		Name:   "promote",
		Usage:  "make the verified copy the authority",
		Flags:  slices.Concat(rehearsalFlags(), []cli.Flag{writersStoppedFlag()}, executeFlags(), holdFlags()),
		Action: e.newMutatingAction(e.runMigrationCommand),

		ShowsSteps: true,
	}
}
