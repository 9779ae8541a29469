package main

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// backupScheme is the prefix that names a backup in place of a store's URL.
const backupScheme = "backup:"

func (e *env) restoreCommand() *command {
	return &command{
		Name:      migrate.Restore,
		Usage:     "bring a Goal, or the parts that it lacks, back from a backup",
		ArgsUsage: "FILE",
		Description: "Run it in the project's folder. FILE is from export --to backup:FILE, loopx backup-state\n" +
			"or LoopX's own import, or is a portable archive or a SQLite copy. Of a folder it takes the newest\n" +
			"backup, or the local copy if the server is behind, damaged or lost.\n" +
			"A server that is behind gets the commits that it lacks.\n" +
			"It restores each part that is missing, names each one that differs, and keeps whatever it replaces.\n" +
			"A healthy store stays, unless --take backup:history gives up its later commits.",
		Flags: slices.Concat([]cli.Flag{
			handoffModeFlag(),
			&cli.StringSliceFlag{
				Name:      "take",
				KeepSpace: true,
				Usage:     "where versions differ, take that of `SOURCE[:PART]`: backup, host, or the quarantined restore-ID; repeatable",
			},
			&cli.BoolFlag{Name: "all", Usage: "every Goal in FILE whose project is at the same place in this home folder"},
		}, holdFlags(), executeFlags()),
		Action: e.newMutatingAction(e.restore),

		ActionForAll:         e.restoreAll,
		ShowsDetailsForAll:   true,
		ReadsStdin:           true,
		TakesFolderOfBackups: true,
	}
}

func (e *env) restore(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	var err error
	if r.Backup = backupArgument(c); hasBackupsOrCopies(r.Backup) {
		if r.Backup, err = e.chooseFileInFolder(ctx, g, r.Backup); err != nil {
			return nil, err
		}
		ctx = transfer.WithFileFromFolder(ctx)
	}
	goal, err := migrate.OpenBackup(ctx, r.Backup, e.optionsWithLocation(g))
	if err != nil {
		return nil, e.adviseFileOfMeantGoal(ctx, g, r.Backup, "", err)
	}
	id := goal.Found.GoalID
	e.goal, e.globals.GoalID = e.configureGoal(g, goal), id
	snapshot, _ := e.goal.Flow.Folder.Load() // the restore reports an unreadable manifest
	e.outcome.Server = storeops.LocateInServer(e.goal.Flow.Goal(), snapshot.Manifest)
	result, err := e.goal.Run(ctx, r)
	err = e.adviseFileOfMeantGoal(ctx, g, r.Backup, id, err)
	others := transfer.OtherVersions(result.Facts)
	a := e.resultAnswer(r, result)
	e.showConsequences(a, e.goal.Flow, result)
	e.abridgeRestore(a, result.Plan)
	showDatabaseToGiveUp(a, e.goal.Flow, e.outcome.Server, result.Plan)
	if err == nil && needsOnlyNewAddress(result) {
		e.adviseNewAddress(a, &health.Status{}, e.goal.Flow.Server)
	}
	if err != nil {
		e.outcome.BetterFile = findOtherFile(result.Next, r.Backup)
	}
	if len(others) > 0 {
		file, _ := backup.Abs(r.Backup) // cannot fail: the restore has resolved the same path
		take := request.Spell(request.Request{
			Command: migrate.Restore,
			Backup:  file,
			Take:    others,
		}).WithGlobalsOf(e.typed).WithGlobal("goal-id", id)
		e.outcome.TakeOthers = &take
		a.Fact("take_other_versions", slices.Concat(e.program, take.Argv()))
	}
	if _, lacksNothing := errors.AsType[*transfer.NothingMissingError](err); lacksNothing {
		e.warnOfWorkThatNoBackupHas(ctx, g, a, goal.Found)
	}
	switch {
	case a.Status != output.Done:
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

// abridgeRestore names the new store in the title of a restore that makes one, in place of a list of the other parts.
func (e *env) abridgeRestore(a *output.Answer, p *cutover.Plan) {
	if p != nil && p.Summary.Commits > 0 && p.Target.Kind == authority.KindSQLite && !e.details {
		a.Tables[0].Title += ": backup -> SQLite"
		omitRows(a, "Restores")
	}
	e.abridge(a)
}

// warnOfWorkThatNoBackupHas examines the Goal with its registry entry. The restore's own status lacks the state file.
func (e *env) warnOfWorkThatNoBackupHas(ctx context.Context, g globals, a *output.Answer, at locate.Choice) {
	home, err := at.Home()
	if err != nil {
		return // without an entry, there is no state file to compare
	}
	status, _ := e.configureGoal(g, g.goalAt(home)).Flow.Status(ctx) // an error leaves no such warning
	warnings := health.DescribeWorkAtRisk(status.Health)
	if warnings == nil {
		return
	}
	e.outcome.Health = status.Health
	showWarnings(a, warnings)
	if len(a.Next) == 0 || a.Next[0] == "status" {
		leadToStatus(a)
	}
}

// findOtherFile returns the file, other than the one that was tried, which one of the steps restores, or "".
func findOtherFile(steps []states.NextStep, tried string) string {
	tried, _ = backup.Abs(tried) // cannot fail: the restore has resolved the same path
	for _, step := range steps {
		if step.Do.Command == migrate.Restore && filepath.IsAbs(step.Do.Backup) && step.Do.Backup != tried {
			return step.Do.Backup
		}
	}
	return ""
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
	return path
}

// suggestFolderOfBackups corrects a restore or verify whose pattern has matched several backups of one folder.
func (e *env) suggestFolderOfBackups(mistake *argparse.Error, args []string) {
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
	line, err := argparse.Read(describeProgram(e.app()), slices.Concat(args[:first], []string{folder}, rest), nil)
	if err != nil || !e.rootCommand().find(line.Words).TakesFolderOfBackups {
		return
	}
	mistake.Sentence += ", or give their folder for each Goal's newest backup in it"
	line.Arguments = nil
	mistake.Meant = append(line.Without("yes").Argv(), folder) // the pattern may have excluded the newest
}

func (e *env) restoreAll(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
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
		return nil, usageError(locate.RootOpen, "restore --all looks for projects in the home folder, and there is none")
	}
	path, err := backup.Abs(backupArgument(c))
	if err != nil {
		return nil, err
	}
	found, others, _ := discovery.Select(g.Choice, around, discovery.ToMonitor) // a new machine has none
	sources, warnings, err := findRestoreSources(ctx, found, path)
	if err != nil {
		return nil, err
	}
	for i := range sources {
		markGoalThatHasLeft(&sources[i], slices.Concat(found, others), g.Choice, around)
	}
	isFolder := hasBackupsOrCopies(path)
	if isFolder {
		ctx = transfer.WithFileFromFolder(ctx)
	}
	a, err := d.RestoreAll(ctx, r, around.Home, sources, warnings)
	if isFolder {
		e.nameOtherGoals(a, listGoalsWithoutSource(slices.Concat(found, others), sources))
	}
	return a, err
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
