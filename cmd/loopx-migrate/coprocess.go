package main

import (
	"bytes"
	"context"
	"io"

	"github.com/loopx-project/loopx-migrate/internal/cli/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// serveCommands runs the commands that a fleet agent sends on in. Each command reads its Goal and looks up
// LoopX again.
func (e *env) serveCommands(ctx context.Context, in io.Reader) int {
	ctx, endLoopX := check.Share(ctx)
	coprocess.Serve(ctx, in, e.stdout, func(args []string) coprocess.Result {
		var out bytes.Buffer
		one := newEnv(e.program[0], &out, e.stderr)
		status := one.runWithHardTimeout(ctx, args)
		return coprocess.Result{Status: status, Stdout: out.Bytes(), Last: one.finishedBy.Load() == finishedByTimeout}
	})
	if endLoopX() != nil {
		return int(failure.KindOther)
	}
	return 0
}
