package main

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
)

// backupScheme names a backup where a store's URL is asked for.
const backupScheme = "backup:"

func (e *env) restoreCommand() *cli.Command {
	return &cli.Command{
		Name: migrate.Restore, Usage: "make a Goal live in SQLite from a backup", ArgsUsage: "FILE",
		Description: "Run it in the project's folder. FILE is from export --to backup:FILE, loopx backup-state\n" +
			"or LoopX's own import, or is a portable archive. A healthy Goal is never replaced.",
		Flags:  slices.Concat([]cli.Flag{handoffModeFlag()}, ownedFlags(), executeFlags()),
		Action: e.changing(e.restore),
	}
}

func (e *env) restore(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	r.Backup = pathname.Expand(strings.TrimPrefix(strings.TrimPrefix(c.Args().First(), backupScheme), archiveScheme))
	o := e.locating(g)
	goal, err := migrate.OpenBackup(ctx, r.Backup, o)
	if err != nil {
		return nil, err
	}
	e.goal, e.globals.GoalID = e.equip(g, goal), goal.Found.GoalID
	a, err := e.perform(ctx, g, r)
	if a != nil && a.Status == answer.Done {
		a.Sentence = "Restored " + goal.Found.GoalID + " to SQLite."
	}
	return a, err
}
