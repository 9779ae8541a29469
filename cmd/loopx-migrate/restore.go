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
	"github.com/loopx-project/loopx-migrate/internal/transfer"
)

// backupScheme names a backup where a store's URL is asked for.
const backupScheme = "backup:"

func (e *env) restoreCommand() *cli.Command {
	return &cli.Command{
		Name: migrate.Restore, Usage: "bring a Goal, or the parts that it lacks, back from a backup", ArgsUsage: "FILE",
		Description: "Run it in the project's folder. FILE is from export --to backup:FILE, loopx backup-state\n" +
			"or LoopX's own import, or is a portable archive. It restores each part of the Goal that is\n" +
			"missing or behind, and keeps whatever it replaces.",
		Flags:  slices.Concat([]cli.Flag{handoffModeFlag(), &cli.BoolFlag{Name: "all", Usage: "every Goal in FILE whose project is at the same place in this home folder"}}, ownedFlags(), executeFlags()),
		Action: e.changing(e.restore),
	}
}

func (e *env) restore(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	r.Backup = backupArgument(c)
	o := e.locating(g)
	goal, err := migrate.OpenBackup(ctx, r.Backup, o)
	if err != nil {
		return nil, err
	}
	e.goal, e.globals.GoalID = e.equip(g, goal), goal.Found.GoalID
	a, err := e.perform(ctx, g, r)
	if a != nil && a.Status == answer.Done {
		a.Sentence = "Restored " + goal.Found.GoalID + " to SQLite."
		if facts, _ := a.Facts["result"].(map[string]string); facts[transfer.FactStore] != "" {
			a.Sentence = "Restored what " + goal.Found.GoalID + " lacked. Its history was not changed."
		}
	}
	return a, err
}

func backupArgument(c *cli.Context) string {
	return pathname.Expand(strings.TrimPrefix(strings.TrimPrefix(c.Args().First(), backupScheme), archiveScheme))
}

// confirmProject asks before a restore makes a project of a folder that shows no sign of one.
func (d *dialog) confirmProject(ctx context.Context, preview *answer.Answer) error {
	if !transfer.NewProject(planOf(preview)) {
		return nil
	}
	return d.agree(ctx, "This folder shows no sign of the project. Make it the Goal's project?")
}
