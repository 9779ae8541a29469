package main

import (
	"context"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/recovery/backup"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

func (e *env) exportBackup(ctx context.Context, c *cli.Context, g globals, r cutover.Request, file string) (*answer.Answer, error) {
	if c.IsSet("from") || c.IsSet("through") {
		return nil, usageError("flags_exclude", "a backup is of the Goal's authority as it is then, and takes neither --from nor --through")
	}
	r.Backup = pathname.Expand(file)
	if isStdoutPath(file) {
		r.Backup = backup.Stdio
	}
	// Do not create the folder: if a drive is not mounted, the backup would go to the disk below its mount
	// point.
	if file != "" && os.IsPathSeparator(file[len(file)-1]) && !pathname.Exists(r.Backup) {
		return nil, hold.Refuse(hold.KindRefused, "folder_missing", "the folder of the backup, %s, does not exist", file).
			WithRemedy(backup.MissingFolderRemedy)
	}
	a, err := e.runRequest(ctx, g, r)
	switch {
	case a == nil || a.Status != answer.Done:
	case r.HandOver:
		a.Sentence = "The Goal is handed over, and no longer runs here. Restore the file on one machine only."
	case backup.IsPipe(r.Backup):
		a.Sentence = "The backup was read back, and then sent through the pipe. Check the copy with verify."
	default:
		a.Sentence = "The backup is written, durable, and was read back."
	}
	return a, err
}

// withStdio lets a typed command read a backup from standard input, or write one to standard
// output. In that case everything else that it prints goes to standard error.
func (e *env) withStdio(ctx context.Context, c *cli.Context) (context.Context, error) {
	if e.asSubcommand != nil {
		return ctx, nil
	}
	stdout := e.stdout
	if file, is := strings.CutPrefix(c.String("to"), backupScheme); is && isStdoutPath(file) && commandPath(c) == migrate.Export {
		if screen.Terminal(stdout) {
			return ctx, usageError("flag_value", "backup:%s writes the backup to standard output, which is a terminal; pipe or redirect it", file)
		}
		e.stdout = e.stderr
	}
	return backup.WithStdio(ctx, os.Stdin, stdout), nil
}

func isStdoutPath(path string) bool {
	return path == backup.Stdio || path == "/dev/stdout" || path == "/dev/fd/1"
}
