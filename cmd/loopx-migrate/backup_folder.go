package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/recovery/backup"
)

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
