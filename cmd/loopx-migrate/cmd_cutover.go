package main

import (
	"time"

	"github.com/urfave/cli/v2"
)

func (e *env) cutoverCommand() *command {
	return &command{
		Name:  "cutover",
		Usage: "migrate a Goal, or with --all every Goal, to another store",
		Description: "Everything that can be done while the source is live is done first. A move whose\n" +
			"downtime cannot fit --max-stall is refused before the fence; one that exceeds it is undone.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the target `STORE`: sqlite, journal, postgres, a PostgreSQL URL, or markdown"},
			writersStoppedFlag(),
			handoffModeFlag(),
			&cli.DurationFlag{
				Name:  "max-stall",
				Value: time.Second,
				Usage: "undo the move if the downtime exceeds this `TIME`; a large Goal, a slow disk or a distant server raises the default",
			},
			waitFlag(),
			allFlag(),
		}, append(append(rehearsalFlags(), throughAndHoldFlags()...), executeFlags()...)...),
		Action: e.newMutatingAction(e.runMigrationCommand),

		ActionForAll:       e.forSelectedGoals(e.moveAll),
		ShowsDetailsForAll: true,
		BeginsMigration:    true,
		ShowsSteps:         true,
	}
}
