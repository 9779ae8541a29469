package main

import "github.com/urfave/cli/v2"

func (e *env) resumeCommand() *cli.Command {
	return &cli.Command{
		Name:   "resume",
		Usage:  "finish an interrupted command",
		Flags:  append(executeFlags(), detailsFlag()),
		Action: e.newMutatingAction(e.runMigrationCommand),
	}
}
