package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// isBackupPath reports whether arg is the path of a backup, rather than a store's URL or path. For a store's
// path, the usual error suggests the URL.
func isBackupPath(arg string) bool {
	scheme, _, _ := strings.Cut(arg, ":")
	if _, store := storename.Parse(scheme); store {
		return arg == "journal" && pathname.Exists(arg) // many projects have such a folder
	}
	if arg == backup.Stdio || strings.HasPrefix(arg, backupScheme) || hasBackupExtension(arg) {
		return true
	}
	// A connection string is never taken for a path, since the error would print its password.
	isPlainPath := strings.ContainsRune(arg, os.PathSeparator) && !strings.ContainsAny(arg, ":=@")
	if isPlainPath && filepath.Ext(arg) == "" && !pathname.Exists(arg) {
		return true // a folder of backups whose drive is not mounted
	}
	if backup.IsCollection(arg) { // it may also have local copies
		return true
	}
	isStore := func(name string) bool {
		return filepath.Ext(name) == ".sqlite" || strings.HasPrefix(filepath.Base(name), "authority-store-")
	}
	entries, _ := os.ReadDir(arg)
	hasStore := slices.ContainsFunc(entries, func(entry os.DirEntry) bool { return isStore(entry.Name()) })
	return pathname.Exists(arg) && !isStore(arg) && !hasStore
}

func hasBackupExtension(path string) bool {
	return slices.Contains([]string{".gz", ".tgz", ".tar"}, filepath.Ext(path))
}

// backupRow is one Goal of a backup, and the reason why it cannot be restored, if there is one.
type backupRow struct {
	transfer.VerifiedGoal
	File     string `json:"file,omitempty"` // set only for a folder of backups
	Reason   string `json:"reason,omitempty"`
	Sentence string `json:"sentence,omitempty"`
}

// verifyBackup checks every member and every Goal of a backup, and lists the Goals.
func (e *env) verifyBackup(ctx context.Context, c *cli.Context) (*output.Answer, error) {
	if c.IsSet("anchor") {
		return nil, usageError("flag_without_effect", "--anchor applies to a store, and not to a backup")
	}
	path := strings.TrimPrefix(c.Args().First(), backupScheme)
	choices, warnings, err := findBackups(ctx, path)
	if err != nil {
		return nil, err
	}
	var rows []backupRow
	var failed []*failure.Refusal
	var damaged []string
	for _, choice := range choices {
		if choice.HandOver != "" {
			warnings = append(warnings, filepath.Base(choice.HandOver)+" is a hand-over of "+choice.GoalID+", and is passed over; restore --all skips that Goal")
		}
		if choice.Path == "" {
			continue
		}
		row, err := backupRow{VerifiedGoal: transfer.VerifiedGoal{GoalID: choice.GoalID}}, choice.Err
		if err == nil {
			row.VerifiedGoal, err = transfer.Verify(ctx, e.stores, choice.File, choice.GoalID)
			damaged = append(damaged, choice.File.Damaged()...)
		}
		if err == nil {
			err = transfer.CheckContinuity(ctx, e.stores, choice, row.VerifiedGoal)
		}
		if choice.Path != path {
			row.File = filepath.Base(choice.Path)
		}
		if err != nil {
			if !transfer.IsBadBackup(err) {
				return nil, err
			}
			refusal := failure.AsRefusal(err)
			row.Reason, row.Sentence, failed = refusal.Reason, refusal.Sentence, append(failed, refusal)
		}
		rows = append(rows, row)
	}
	slices.Sort(damaged)
	damaged = slices.Compact(damaged)
	a := &output.Answer{Status: output.Done}
	facts := map[string]any{"verified": len(failed)+len(damaged) == 0, "damaged_members": len(damaged)}
	goals := human.Count(len(rows), "Goal")
	if len(rows) == 1 {
		goals = rows[0].GoalID
	}
	t := backupGoalsTable(rows)
	verified := "Verified the newest backup of " + goals + "."
	if file := choices[0].File; choices[0].Path == path {
		facts["backup_sha256"], facts["created_at"], facts["hand_over"] = file.SHA256.String(), file.Created, file.HandOver
		verified = "Verified every file and commit in the backup of " + goals + "."
		t.Rows = append(t.Rows, backupFileTable(file).Rows...)
	}
	for _, warning := range warnings {
		t.Add(human.WarningLabel, warning)
	}
	if len(failed)+len(damaged) == 0 {
		leadWith(a, verified)
	} else {
		t.Title = "Backup of " + goals
	}
	a.Fact("backup", facts, "goals", rows)
	a.Show(t)
	switch {
	case len(failed) > 0 && failed[0].Reason == reason.BackupHistoryLost:
		return a, failure.Refuse(failure.KindRefused, reason.BackupHistoryLost,
			"a newest backup lacks commits that earlier ones have").WithRemedy(advice.For(failed[0]).Remedy())
	case len(failed) > 0:
		return a, failure.Refuse(failure.KindRefused, failed[0].Reason, "%d of the backup's %s cannot be restored", len(failed), human.Count(len(rows), "Goal")).
			WithRemedy(advice.For(failed[0]).Remedy())
	case len(damaged) > 0:
		return a, failure.Refuse(failure.KindRefused, "backup_invalid", "the Goals above can be restored, but the backup has %s: %s", human.Count(len(damaged), "damaged member"), damaged[0]).
			WithRemedy("make a new backup, and keep this one until then")
	}
	return a, nil
}

func backupFileTable(file *backup.File) screen.Table {
	kind := ""
	if file.Portable {
		kind = "a portable archive, which has no prose, agents or run history"
	} else if file.HandOver {
		kind = "a hand-over; restore it on one machine only"
	}
	return screen.Pairs("", "Written", file.Created, "Kind", kind)
}

// backupGoalsTable says what the backup has of each Goal, and what it lacks.
func backupGoalsTable(rows []backupRow) (t screen.Table) {
	for _, row := range rows {
		if row.Reason != "" {
			cause := strings.TrimSuffix(screen.Coded(row.Sentence, row.Reason), ".")
			t.Mark(true, "Failed", strings.TrimSpace(row.GoalID+" "+row.File)+": "+cause)
			continue
		}
		data := row.GoalID + ": " + human.Count(row.Todos, "Todo")
		if row.Cursor > 0 {
			data += ", " + human.Count(row.Cursor, "commit")
		}
		if row.Markdown {
			data += ", from Markdown files"
		} else if row.Tenant != "" {
			data += ", from PostgreSQL"
		}
		t.Rows = append(t.Rows, screen.Pairs("", "Goal", data, "Project", row.Project, "File", row.File).Rows...)
		for _, sentence := range row.Omitted {
			t.Add("Omits", sentence)
		}
	}
	return t
}
