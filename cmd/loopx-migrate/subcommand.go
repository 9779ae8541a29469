package main

import (
	"context"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// dialogEnv gives dialogs and batches their access to this program.
func (e *env) dialogEnv(g globals) *dialog.Env {
	return &dialog.Env{
		Program:          e.program,
		Typed:            e.typed,
		Run:              e.runSubcommand,
		LoopX:            g.installation,
		Servers:          e.servers(),
		Progress:         e.progress,
		NoteOtherProject: e.otherProjectNotes,
		ShortenPath:      e.shortenPath,
		OpenFlow: func(s *dialog.Command) (*cutover.Flow, error) {
			if s.Set != nil {
				return e.flowOpener(g, s.Set)(s.Choice.GoalID)
			}
			g.Choice = s.Choice
			return e.openFlow(g)
		},
		IsDefaultGoal: func(choice locate.Choice) bool {
			goal, err := migrate.Open(e.optionsWithLocation(e.globals))
			return err == nil && goal.Found == choice && len(e.findUnlistedProject(e.globals.Choice)) == 0
		},
		SelectGoals: func() (selected, others []discovery.Found, err error) { return e.selectGoals(e.globals.Choice) },
	}
}

// runSubcommand runs a command for a dialog. It goes through the parser and the same code as a typed command, so what
// is executed is exactly the command that its preview would have printed.
func (e *env) runSubcommand(ctx context.Context, s *dialog.Command) *dialog.Outcome {
	sub := newEnv(e.executablePath, e.stdout, e.stderr)
	sub.program, sub.now, sub.random, sub.getenv, sub.probe = e.program, e.now, e.random, e.getenv, e.probe
	sub.progress, sub.cache, sub.displayRoot = e.progress, e.cache, e.displayRoot
	sub.parent, sub.asSubcommand = e, s
	sub.stores, sub.opener = e.opener, e.opener
	sub.parseAndRun(ctx, s.Line.Argv())
	sub.progress.Done()
	outcome := sub.outcome // a copy, so that a batch does not keep each Goal open
	outcome.NextLine = cmdline.Split(outcome.Next)
	outcome.Choice = sub.globals.Choice
	return &outcome
}

// sharedCache is shared by the subcommands of --all and --confirm, so that LoopX and the server are examined
// only once.
type sharedCache struct {
	loopx         *loopx.Installation
	servers       *serversetup.Examiner
	locationShown bool // the user has been told which Goal or registry is used
}

func (e *env) servers() *serversetup.Examiner {
	if e.cache.servers == nil {
		e.cache.servers = &serversetup.Examiner{Executable: e.executablePath, Now: e.now}
	}
	return e.cache.servers
}

// shareLoopX lets the subcommands under a context share LoopX's background process and its answers.
func (e *env) shareLoopX(ctx context.Context) (_ context.Context, end func()) {
	ctx, endLoopX := check.Share(ctx)
	return ctx, func() {
		if err := endLoopX(); err != nil {
			e.progress.Warn("Warning: could not clean up after LoopX: " + failure.FirstLine(err))
		}
	}
}
