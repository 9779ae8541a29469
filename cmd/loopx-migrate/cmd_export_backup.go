package main

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

func (e *env) exportBackup(ctx context.Context, c *cli.Context, g globals, r request.Request, file string) (*output.Answer, error) {
	if c.IsSet("from") || c.IsSet("through") {
		return nil, usageError("flags_exclude", "a backup is of the Goal's authority as it is then, and takes neither --from nor --through")
	}
	r.Backup = file
	if isStdoutPath(file) {
		r.Backup = backup.Stdio
	}
	// Do not create the folder: if a drive is not mounted, the backup would go to the disk below its mount
	// point.
	if file != "" && os.IsPathSeparator(file[len(file)-1]) && !pathname.Exists(r.Backup) {
		return nil, failure.Refuse(failure.KindRefused, "folder_missing", "the folder of the backup, %s, does not exist", file).
			WithRemedy(backup.MissingFolderRemedy)
	}
	if e.asSubcommand != nil && e.parent.typed.Has("yes") {
		ctx = transfer.WithImmediateExecution(ctx)
	}
	a, err := e.runRequest(ctx, g, r)
	defer e.abridge(a)
	if a == nil || a.Status != output.Done {
		return a, err
	}
	goal, written := e.globals.GoalID, e.outcome.Result.Facts["file"]
	switch {
	case r.HandOver:
		a.Sentence = "Handed " + goal + " over; it no longer runs here. Restore " + cmp.Or(written, "the file") +
			" on one machine only."
	case backup.IsPipe(r.Backup):
		a.Sentence = "The backup of " + goal + " was read back, and then sent through the pipe. Check the copy with verify."
	default:
		a.Sentence = "Backed up " + goal + " to " + written + ", and read it back."
	}
	omitRows(a, "File")
	return a, err
}

// withStdio lets a typed command read a backup from standard input, or write one to standard
// output. In that case everything else that it prints goes to standard error.
func (e *env) withStdio(ctx context.Context, c *cli.Context) (context.Context, error) {
	if e.asSubcommand != nil {
		return ctx, nil
	}
	stdout := e.stdout
	if file, is := strings.CutPrefix(c.String("to"), backupScheme); is && isStdoutPath(file) && e.declared.WritesBackup {
		if system.Terminal(stdout) {
			return ctx, usageError("flag_value", "backup:%s writes the backup to standard output, which is a terminal; pipe or redirect it", file)
		}
		e.stdout = e.stderr
	}
	return backup.WithStdio(ctx, os.Stdin, stdout), nil
}

func isStdoutPath(path string) bool {
	return path == backup.Stdio || path == "/dev/stdout" || path == "/dev/fd/1"
}

func (e *env) exportAll(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	ctx, endLoopX := e.shareLoopX(ctx)
	defer endLoopX()
	folder, isBackup := strings.CutPrefix(c.String("to"), backupScheme)
	if !isBackup || c.Bool("hand-over") || c.IsSet("from") || isStdoutPath(folder) {
		return nil, usageError("flags_exclude", "export --all needs --to backup:FOLDER, and takes neither --hand-over nor --from")
	}
	if info, err := os.Stat(folder); err != nil || !info.IsDir() {
		return e.refuseMissingBackupFolder(folder)
	}
	d, err := e.newDialog(c, g)
	if err != nil {
		return nil, err
	}
	selected, others, err := e.selectGoalsFor(discovery.ToPreserve, g.Choice)
	if err == nil && len(selected) == 0 {
		err = e.blameUnlistedFile(g.Choice, noGoalFoundError("no backup was written"))
	}
	if err != nil {
		return e.answerWithOtherGoals(others), err
	}
	a, err := d.ExportAll(ctx, folder, selected)
	e.nameOtherGoals(a, others)
	return a, err
}

// refuseMissingBackupFolder refuses a destination that is no folder. For the name of a backup's file, it advises the
// folder of that file.
func (e *env) refuseMissingBackupFolder(folder string) (*output.Answer, error) {
	refusal := failure.Refuse(failure.KindRefused, "folder_missing",
		"export --all writes one file for each Goal, and %s is not an existing folder", folder).
		WithRemedy(backup.MissingFolderRemedy)
	if !hasBackupExtension(folder) {
		return nil, refusal
	}
	toParent := e.retry().Without("to", "yes").With(cmdline.Attached("to", backupScheme+filepath.Dir(folder))).Argv()
	return &output.Answer{Next: toParent}, refusal.WithRemedy("name a folder in place of the file")
}
