package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/health"
	"github.com/loopx-project/loopx-migrate/internal/recovery/backup"
	"github.com/loopx-project/loopx-migrate/internal/recovery/transfer"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// backupScheme is the prefix that names a backup in place of a store's URL.
const backupScheme = "backup:"

func (e *env) restoreCommand() *command {
	return &command{
		Name: migrate.Restore, Usage: "bring a Goal, or the parts that it lacks, back from a backup", ArgsUsage: "FILE",
		Description: "Run it in the project's folder. FILE is from export --to backup:FILE, loopx backup-state\n" +
			"or LoopX's own import, or is a portable archive or a SQLite copy. Of a folder it takes the newest.\n" +
			"A server that is behind gets the commits that it lacks.\n" +
			"It restores each part that is missing, names each one that differs, and keeps whatever it replaces.\n" +
			"A healthy store stays, unless --take backup:history gives up its later commits.",
		Flags: slices.Concat([]cli.Flag{handoffModeFlag(),
			&cli.StringSliceFlag{Name: "take", KeepSpace: true, Usage: "where versions differ, take that of `SOURCE[:PART]`: backup, host, or the quarantined restore-ID; repeatable"},
			&cli.BoolFlag{Name: "all", Usage: "every Goal in FILE whose project is at the same place in this home folder"}}, holdFlags(), executeFlags()),
		Action: e.newMutatingAction(e.restore),

		ActionForAll:         e.restoreAll,
		ShowsDetailsForAll:   true,
		ReadsStdin:           true,
		TakesFolderOfBackups: true,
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
	if err == nil && needsOnlyNewAddress(result) {
		e.adviseNewAddress(a, &cutover.Status{}, e.goal.Flow.Server)
	}
	if len(others) > 0 {
		file, _ := backup.Abs(r.Backup) // cannot fail: the restore has resolved the same path
		take := request.Spell(cutover.Request{Command: migrate.Restore, Backup: file, Take: others}).WithGlobalsOf(e.typed).WithGlobal("goal-id", id)
		e.outcome.TakeOthers = &take
		a.Fact("take_other_versions", slices.Concat(e.program, take.Argv()))
	}
	switch {
	case a.Status != answer.Done:
	case transfer.CaughtUpServer(result):
		a.Sentence = "Restored the file's later commits of " + id + " to PostgreSQL, and read them back."
	case transfer.ReplacedNoPart(result):
		a.Sentence = "No part of " + id + " was missing, and none was replaced. The backup's other versions are in the quarantine."
	case transfer.KeptHistory(result) && transfer.IsPartial(result):
		a.Sentence = "Restored only some of what " + id + " lacked. Its history was not changed."
	case transfer.KeptHistory(result) && len(others) > 0:
		a.Sentence = "Restored parts of " + id + "; those that differed are listed. Its history was not changed."
	case transfer.KeptHistory(result):
		a.Sentence = "Restored what " + id + " lacked. Its history was not changed."
	default:
		a.Sentence = "Restored " + id + " to SQLite."
	}
	return a, err
}

// needsOnlyNewAddress reports whether a server has all commits again, but at an address that is not yet recorded.
func needsOnlyNewAddress(result cutover.Result) bool {
	return transfer.CaughtUpServer(result) && health.DatabaseOf(*result.Health).SuggestsNewAddress() &&
		len(result.Next) == 1 && result.Next[0].Do.Command == "status"
}

func backupArgument(c *cli.Context) string {
	path := c.Args().First()
	for _, scheme := range []string{backupScheme, archiveScheme, "sqlite:"} {
		path = strings.TrimPrefix(path, scheme)
	}
	return pathname.Expand(path)
}

// suggestFolderOfBackups corrects a restore or verify whose pattern has matched several backups of one folder.
func (e *env) suggestFolderOfBackups(mistake *cmdline.Error, args []string) {
	isBackup := func(arg string) bool { return strings.HasSuffix(arg, ".tar.gz") && pathname.Exists(arg) }
	first := slices.IndexFunc(args, isBackup)
	if mistake.Reason != "stray_argument" || first < 0 {
		return
	}
	folder := filepath.Dir(args[first])
	rest := slices.DeleteFunc(slices.Clone(args[first:]), func(arg string) bool {
		return isBackup(arg) && filepath.Dir(arg) == folder
	})
	if !filepath.IsAbs(folder) && !strings.HasPrefix(folder, ".") { // it could be taken for a store or a flag
		folder = "./" + folder
	}
	line, err := cmdline.Read(describeProgram(e.app()), slices.Concat(args[:first], []string{folder}, rest), nil)
	if err != nil || !e.rootCommand().find(line.Words).TakesFolderOfBackups {
		return
	}
	mistake.Sentence += ", or give their folder for each Goal's newest backup in it"
	line.Arguments = nil
	mistake.Meant = append(line.Without("yes").Argv(), folder) // the pattern may have excluded the newest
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

// findBackups returns the backup of each Goal in a file, or in a folder that export --all has written.
// warnings describe the files of a folder that are ignored.
func findBackups(ctx context.Context, path string) (choices []backup.Choice, warnings []string, err error) {
	if !backup.IsCollection(path) {
		file, err := backup.Open(ctx, path)
		if err != nil {
			return nil, nil, err
		}
		for _, id := range file.IDs {
			choices = append(choices, backup.Choice{GoalID: id, Path: path, File: file})
		}
		return choices, nil, nil
	}
	choices, warnings, err = backup.Newest(ctx, path)
	for _, c := range choices {
		if c.Misdated != "" {
			warnings = append(warnings, describeMisdatedBackup(c))
		}
		if c.OtherProject != "" {
			warnings = append(warnings, "earlier backups of "+c.GoalID+" are of the project "+c.OtherProject+"; give one of those files to restore that")
		}
	}
	return choices, warnings, err
}

func describeMisdatedBackup(c backup.Choice) string {
	return filepath.Base(c.Misdated) + " is dated in the future, so " + filepath.Base(c.Hidden) + " may be newer"
}

// findNewestBackup returns the path of a Goal's newest backup in a folder. id may be empty if the folder has
// backups of only one Goal.
func findNewestBackup(ctx context.Context, folder, id string) (string, error) {
	choices, _, err := backup.Newest(ctx, folder)
	if err != nil {
		return "", err
	}
	var ids []string
	for _, c := range choices {
		ids = append(ids, c.GoalID)
	}
	i := slices.Index(ids, id)
	switch {
	case id == "" && len(ids) == 1:
		i = 0
	case id == "":
		return "", usageError(goals.GoalOpen, "the folder has backups of %d Goals; give --all, or choose one with --goal-id: %.2000s", len(ids), strings.Join(ids, ", "))
	case i < 0:
		return "", hold.Refuse(hold.KindRefused, "backup_lacks_goal", "the folder has no backup of a Goal %q, only of %.2000s", id, strings.Join(ids, ", ")).
			WithRemedy("give one of these ids as --goal-id, or use another folder")
	}
	if why := backup.DescribeLaterHandOver(choices[i]); why != "" {
		return "", hold.Refuse(hold.KindRefused, "backup_form", "the folder has Goal %s, but %s", ids[i], why).
			WithRemedy("find out first whether the Goal is live on another machine")
	}
	if choices[i].Misdated != "" && choices[i].Err == nil {
		return "", hold.Refuse(hold.KindRefused, "backup_form", "%s", describeMisdatedBackup(choices[i])).
			WithRemedy("give the file that you want instead of the folder")
	}
	return choices[i].Path, choices[i].Err
}
