package main

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/engine/assemble"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// hasBackupsOrCopies reports whether a path is a folder in which restore has to choose a file.
func hasBackupsOrCopies(path string) bool {
	return backup.IsCollection(path) || len(backup.ListDatabases(path)) > 0
}

// chooseGoalInFolder returns the only Goal that has backups in a folder, or else the only one with any files there, or
// else the only such Goal of the project.
func (e *env) chooseGoalInFolder(ctx context.Context, g globals, folder string) (string, error) {
	ids, backedUp, err := listGoalsInFolder(ctx, folder)
	switch {
	case err != nil:
		return "", err
	case len(backedUp) == 1:
		return backedUp[0], nil
	case len(ids) == 1:
		return ids[0], nil
	}
	around, err := e.readSurroundings()
	if err != nil {
		return "", err
	}
	if own := transfer.KeepGoalsOfProject(ids, g.Choice, around); len(own) == 1 {
		return own[0], nil
	}
	return "", usageError(locate.GoalOpen,
		"the folder has backups or copies of %d Goals; give --all, or choose one with --goal-id: %.2000s",
		len(ids), strings.Join(ids, ", "))
}

// chooseFileInFolder returns the backup or the copy from which to restore a Goal.
func (e *env) chooseFileInFolder(ctx context.Context, g globals, folder string) (path string, err error) {
	if g.GoalID == "" {
		if g.GoalID, err = e.chooseGoalInFolder(ctx, g, folder); err != nil {
			return "", err
		}
	}
	newest := backup.NewestOf(ctx, folder, g.GoalID)
	if path, err := e.chooseCopy(ctx, g, folder, newest); path != "" || err != nil {
		return path, err
	}
	switch {
	case newest.HandOver != "":
		return "", failure.Refuse(failure.KindRefused, "backup_form", "the folder has Goal %s, but %s",
			g.GoalID, backup.DescribeLaterHandOver(newest)).
			WithRemedy("find out first whether the Goal is live on another machine")
	case newest.Err != nil:
		return "", newest.Err
	case newest.Misdated != "":
		return "", failure.Refuse(failure.KindRefused, "backup_form", "%s", describeMisdatedBackup(newest)).
			WithRemedy("give the file that you want instead of the folder")
	case newest.Path == "":
		return explainGoalNotInFolder(ctx, folder, g.GoalID)
	}
	around, err := e.readSurroundings()
	if err == nil {
		err = transfer.CheckNamesakes(newest, g.Choice, around)
	}
	if err != nil {
		return "", err
	}
	return newest.Path, nil
}

func (e *env) chooseCopy(ctx context.Context, g globals, folder string, newest backup.Choice) (string, error) {
	if len(backup.ListDatabases(folder)) == 0 {
		return "", nil
	}
	around, err := e.readSurroundings()
	if err != nil {
		return "", err
	}
	home, err := transfer.LocateHistory(g.Choice, around)
	if err != nil {
		return "", err
	}
	flow := e.configureGoal(g, g.goalAt(home)).Flow
	return transfer.ChooseCopy(login.WithURLs(ctx, flow.Server), flow.Goal(), folder, newest)
}

// explainGoalNotInFolder refuses a Goal without a usable file. If it has an empty or damaged copy, it returns that
// file instead, of which the restore says what is wrong.
func explainGoalNotInFolder(ctx context.Context, folder, id string) (string, error) {
	copies, unread := listCopies(ctx, folder)
	if len(copies[id]) > 0 {
		return copies[id][0], nil
	}
	ids, _, err := listGoalsInFolder(ctx, folder)
	if err != nil {
		return "", err
	}
	return "", failure.Refuse(failure.KindRefused, "backup_lacks_goal",
		"the folder has no backup of a Goal %q, only of %.2000s", id,
		strings.Join(slices.Insert(unread, 0, strings.Join(ids, ", ")), "; ")).
		WithRemedy("give one of these ids as --goal-id, or use another folder")
}

// adviseFileOfMeantGoal adds to the refusal of another Goal's file the one beside it that has the Goal which was named,
// or which the project has. found is the file's Goal, or "" if that was not opened.
func (e *env) adviseFileOfMeantGoal(ctx context.Context, g globals, file, found string, err error) error {
	refusal, isRefusal := errors.AsType[*failure.Refusal](err)
	if !isRefusal || (refusal.Reason != "backup_lacks_goal" && refusal.Reason != "goal_exists") {
		return err
	}
	folder := filepath.Dir(file)
	if g.GoalID == "" {
		g.GoalID, _ = e.chooseGoalInFolder(ctx, g, folder) // without one, there is no advice
	}
	if g.GoalID == "" || g.GoalID == found {
		return err
	}
	right, errChoice := e.chooseFileInFolder(ctx, g, folder)
	if errChoice != nil {
		return err
	}
	return refusal.WithRemedy("if you meant " + g.GoalID + ", restore " + cmdline.Shell([]string{right}))
}

// listGoalsInFolder returns the ids of the Goals that have a backup or a copy in a folder, and of those that have a
// backup. It fails if there is none.
func listGoalsInFolder(ctx context.Context, folder string) (ids, backedUp []string, err error) {
	backedUp, ignored, err := backup.ListGoals(ctx, folder)
	if err != nil {
		return nil, nil, err
	}
	copies, unread := listCopies(ctx, folder)
	ids = slices.AppendSeq(slices.Clone(backedUp), maps.Keys(copies))
	if len(ids) == 0 {
		return nil, nil, backup.NoReadableBackupError(slices.Concat(ignored, unread))
	}
	slices.Sort(ids)
	return slices.Compact(ids), backedUp, nil
}

// listCopies returns the SQLite stores in a folder by Goal, and a sentence for each other database.
func listCopies(ctx context.Context, folder string) (copies map[string][]string, ignored []string) {
	copies = map[string][]string{}
	for _, path := range backup.ListDatabases(folder) {
		if id, err := sqlitestore.ReadGoalID(ctx, path); err == nil {
			copies[id] = append(copies[id], path)
		} else {
			ignored = append(ignored, filepath.Base(path)+" is passed over: "+diagnosis.Describe(err))
		}
	}
	return copies, ignored
}

// findRestoreSources returns what restore --all has for each Goal in a file or a folder, and warnings about the files
// that it ignores. found are the Goals of this machine.
func findRestoreSources(
	ctx context.Context, found []discovery.Found, path string,
) (sources []dialog.RestoreSource, warnings []string, err error) {
	copies, ignored := listCopies(ctx, path)
	backedUp, _, _ := backup.ListGoals(ctx, path) // findBackups reports the error
	if len(copies) == 0 || len(backedUp) > 0 {
		var choices []backup.Choice
		if choices, warnings, err = findBackups(ctx, path); err != nil {
			return nil, nil, err
		}
		for _, choice := range choices {
			sources = append(sources, dialog.RestoreSource{Choice: choice})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(copies)) {
		i := slices.IndexFunc(sources, func(s dialog.RestoreSource) bool { return s.GoalID == id })
		if i < 0 {
			i = len(sources)
			sources = append(sources, dialog.RestoreSource{Choice: backup.Choice{GoalID: id}})
		}
		sources[i].Folder = path
		if owner := findOwnerOfCopies(found, id, copies[id]); owner != nil {
			g := assemble.Flow(*owner, assemble.Options{}).Goal()
			snapshot, _ := g.Folder.Load() // the selector is enough, unless the Goal is frozen
			sources[i].Owner = &owner.Registration
			sources[i].IsInServer = reconcile.IsInServer(g, snapshot.Manifest)
		}
	}
	return sources, append(warnings, ignored...), nil
}

// findOwnerOfCopies returns the Goal of this machine that has recorded one of the files, or else the only one with this
// id, or nil.
func findOwnerOfCopies(found []discovery.Found, id string, paths []string) *locate.Home {
	var namesakes []locate.Home
	for _, goal := range found {
		if goal.Set == nil || goal.ID != id {
			continue
		}
		home, err := goal.Set.Home(id)
		if err != nil {
			continue // status --all reports it
		}
		recorded, _ := copyrecord.Read(home.Place.Migration()) // an unreadable record names no file
		if slices.ContainsFunc(paths, recorded.Has) {
			return &home
		}
		namesakes = append(namesakes, home)
	}
	if len(namesakes) != 1 {
		return nil
	}
	return &namesakes[0]
}
