package main

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/storename"
	"github.com/loopx-project/loopx-migrate/internal/transfer"
)

// namesBackup tells the path of a backup from the URL of a store, and from the path of a store, for
// which the usual refusal suggests the URL.
func namesBackup(arg string) bool {
	scheme, _, _ := strings.Cut(arg, ":")
	if _, store := storename.Parse(scheme); store {
		return false
	}
	if arg == backup.Stdio || strings.HasPrefix(arg, backupScheme) || slices.Contains([]string{".gz", ".tgz", ".tar"}, filepath.Ext(arg)) {
		return true
	}
	isStore := func(name string) bool {
		return filepath.Ext(name) == ".sqlite" || strings.HasPrefix(filepath.Base(name), "authority-store-")
	}
	entries, _ := os.ReadDir(pathname.Expand(arg))
	return pathname.Exists(pathname.Expand(arg)) && !isStore(arg) && !slices.ContainsFunc(entries, func(entry os.DirEntry) bool { return isStore(entry.Name()) })
}

// backupRow is one Goal of a backup, and the reason why it cannot be restored, if there is one.
type backupRow struct {
	transfer.VerifiedGoal
	Reason   string `json:"reason,omitempty"`
	Sentence string `json:"sentence,omitempty"`
}

// verifyBackup checks every member and every Goal of a backup, and lists the Goals.
func (e *env) verifyBackup(ctx context.Context, c *cli.Context) (*answer.Answer, error) {
	if c.IsSet("anchor") {
		return nil, usage("flag_without_effect", "--anchor applies to a store, and not to a backup")
	}
	file, err := backup.Open(ctx, pathname.Expand(strings.TrimPrefix(c.Args().First(), backupScheme)))
	if err != nil {
		return nil, err
	}
	var rows []backupRow
	var failed []*hold.Refusal
	for _, id := range file.IDs {
		found, err := transfer.Verify(ctx, e.stores, file, id)
		row := backupRow{VerifiedGoal: found}
		if err != nil {
			refusal := hold.AsRefusal(err)
			if refusal.Kind != hold.KindRefused || refusal.Reason == "no_space" { // it says nothing about the backup
				return nil, err
			}
			row.Reason, row.Sentence, failed = refusal.Reason, refusal.Sentence, append(failed, refusal)
		}
		rows = append(rows, row)
	}
	damaged := file.Damaged()
	a := &answer.Answer{Status: answer.Done, Sentence: "Every file and every commit in the backup was read and holds. Nothing was changed."}
	a.Fact("backup", map[string]any{"verified": len(failed)+len(damaged) == 0, "backup_sha256": file.SHA256.String(), "created_at": file.Created,
		"hand_over": file.HandOver, "damaged_members": len(damaged)}, "goals", rows)
	a.Show(backupTables(file, rows)...)
	switch {
	case len(failed) > 0:
		return a, hold.Refuse(hold.KindRefused, failed[0].Reason, "%d of the backup's %s cannot be restored", len(failed), screen.Count(len(rows), "Goal"))
	case len(damaged) > 0:
		return a, hold.Refuse(hold.KindRefused, "backup_invalid", "the Goals above can be restored, but the backup has %s: %s", screen.Count(len(damaged), "damaged member"), damaged[0])
	}
	return a, nil
}

func backupTables(file *backup.File, rows []backupRow) []screen.Table {
	kind := "a backup"
	if file.Portable {
		kind = "a portable archive, which has no prose, agents or run history"
	} else if file.HandOver {
		kind = "a hand-over; restore it on one machine only"
	}
	about := screen.Pairs("BACKUP", "kind", kind, "written", file.Created, "sha256", file.SHA256.String())
	goals, remarks := screen.Table{Head: []string{"goal", "project", "todos", "newest commit"}}, screen.Table{}
	for _, row := range rows {
		todos, newest := strconv.Itoa(row.Todos), row.Cursor.String()+" ("+row.OperationID+")"
		switch {
		case row.Reason != "":
			todos, newest = "", row.Reason
			remarks.Mark(true, row.GoalID, row.Sentence)
		case row.Markdown && row.Cursor == 0:
			newest = "none: Markdown files"
		case row.Markdown:
			newest = row.Cursor.String() + ", then Markdown files"
		}
		goals.Mark(row.Reason != "", row.GoalID, cmp.Or(row.Project, "unknown"), todos, newest)
		for _, sentence := range row.Omitted {
			remarks.Add(row.GoalID, sentence)
		}
	}
	if len(remarks.Rows) == 0 {
		return []screen.Table{about, goals}
	}
	remarks.Title = "NOT IN THE BACKUP"
	return []screen.Table{about, goals, remarks}
}
