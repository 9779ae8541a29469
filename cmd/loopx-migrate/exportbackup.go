package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
)

func (e *env) exportBackup(ctx context.Context, c *cli.Context, g globals, r cutover.Request, file string) (*answer.Answer, error) {
	if c.IsSet("from") || c.IsSet("through") {
		return nil, usage("flags_exclude", "a backup is of the Goal's authority as it is then, and takes neither --from nor --through")
	}
	r.Backup = pathname.Expand(file)
	a, err := e.perform(ctx, g, r)
	if a != nil && a.Status == answer.Done {
		if a.Sentence = "The backup is written, durable, and was read back."; r.HandOver {
			a.Sentence = "The Goal is handed over, and no longer runs here. Restore the file on one machine only."
		}
	}
	return a, err
}
