package main

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/cli/request"
	"github.com/loopx-project/loopx-migrate/internal/recovery/backup"
	"github.com/loopx-project/loopx-migrate/internal/recovery/transfer"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// backupScheme is the prefix that names a backup in place of a store's URL.
const backupScheme = "backup:"

func (e *env) restoreCommand() *cli.Command {
	return &cli.Command{
		Name: migrate.Restore, Usage: "bring a Goal, or the parts that it lacks, back from a backup", ArgsUsage: "FILE",
		Description: "Run it in the project's folder. FILE is from export --to backup:FILE, loopx backup-state\n" +
			"or LoopX's own import, or is a portable archive. Of a folder of backups it takes the Goal's newest.\n" +
			"It restores each part that is missing, names each one that differs, and keeps whatever it replaces.\n" +
			"A healthy store stays, unless --take backup:history gives up its later commits.",
		Flags: slices.Concat([]cli.Flag{handoffModeFlag(),
			&cli.StringSliceFlag{Name: "take", KeepSpace: true, Usage: "where versions differ, take that of `SOURCE[:PART]`: backup, host, or the quarantined restore-ID; repeatable"},
			&cli.BoolFlag{Name: "all", Usage: "every Goal in FILE whose project is at the same place in this home folder"}}, holdFlags(), executeFlags()),
		Action: e.newMutatingAction(e.restore),
	}
}

func (e *env) restore(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	var err error
	if r.Backup = backupArgument(c); backup.IsCollection(r.Backup) {
		if r.Backup, err = findNewestBackup(ctx, r.Backup, g.GoalID); err != nil {
			return nil, err
		}
	}
	goal, err := migrate.OpenBackup(ctx, r.Backup, e.optionsWithLocation(g))
	if err != nil {
		return nil, err
	}
	id := goal.Found.GoalID
	e.goal, e.globals.GoalID = e.configureGoal(g, goal), id
	result, err := e.goal.Run(ctx, r)
	others := transfer.OtherVersions(result.Facts)
	a := e.resultAnswer(r, result)
	e.showConsequences(a, e.goal.Flow, result)
	if len(others) > 0 {
		file, _ := backup.Abs(r.Backup) // cannot fail: the restore has resolved the same path
		take := request.Spell(cutover.Request{Command: migrate.Restore, Backup: file, Take: others}).WithGlobalsOf(e.typed).WithGlobal("goal-id", id)
		e.outcome.TakeOthers = &take
		a.Fact("take_other_versions", slices.Concat(e.program, take.Argv()))
	}
	switch {
	case a.Status != answer.Done:
	case result.Facts[transfer.FactParts] != "":
		a.Sentence = "No part of " + id + " was missing, and none was replaced. The backup's other versions are in the quarantine."
	case result.Facts[transfer.FactStore] != "" && result.Facts[transfer.FactNotRestored] != "":
		a.Sentence = "Restored only some of what " + id + " lacked. Its history was not changed."
	case result.Facts[transfer.FactStore] != "" && len(others) > 0:
		a.Sentence = "Restored parts of " + id + "; those that differed are listed. Its history was not changed."
	case result.Facts[transfer.FactStore] != "":
		a.Sentence = "Restored what " + id + " lacked. Its history was not changed."
	default:
		a.Sentence = "Restored " + id + " to SQLite."
	}
	return a, err
}

func backupArgument(c *cli.Context) string {
	return pathname.Expand(strings.TrimPrefix(strings.TrimPrefix(c.Args().First(), backupScheme), archiveScheme))
}

func (e *env) restoreAll(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	if e.typed.Has("registry") {
		return nil, usageError("flags_exclude", "--registry names one project, and restore --all looks for each Goal's own")
	}
	if slices.ContainsFunc(c.StringSlice("take"), func(source string) bool { return source != "backup" && source != "host" }) {
		return nil, usageError("flag_value", "with --all, --take is backup or host, for every part that differs")
	}
	d, r, err := e.newBatch(c, g)
	if err != nil {
		return nil, err
	}
	around, err := e.readSurroundings()
	if err != nil {
		return nil, err
	}
	if around.Home == "" {
		return nil, usageError(goals.RootOpen, "restore --all looks for projects in the home folder, and there is none")
	}
	path, err := backup.Abs(backupArgument(c))
	if err != nil {
		return nil, err
	}
	choices, warnings, err := findBackups(ctx, path)
	if err != nil {
		return nil, err
	}
	return d.RestoreAll(ctx, r, around.Home, choices, warnings)
}
