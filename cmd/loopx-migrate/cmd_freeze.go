package main

import "github.com/urfave/cli/v2"

func (e *env) freezeCommand() *command {
	return &command{
		Name:        "freeze",
		Usage:       "fence the source against all writers until promote or abort",
		Description: "While frozen, LoopX refuses reads as well as writes of this Goal.",
		Flags: append(append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the target `STORE`: sqlite, journal, postgres or a PostgreSQL URL"},
			writersStoppedFlag(),
			handoffModeFlag(),
		}, executeFlags()...), throughAndHoldFlags()...),
		Action: e.newMutatingAction(e.runMigrationCommand),

		BeginsMigration: true,
		ShowsSteps:      true,
	}
}
