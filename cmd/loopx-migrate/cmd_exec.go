package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) execCommand() *command {
	return &command{
		Name:      "exec",
		Usage:     "run LoopX, an agent or a shell with access to shared Goals",
		ArgsUsage: "COMMAND...",
		Description: "Put -- before the command. Its streams, signals and exit status pass through.\n" +
			"Database credentials are removed from its environment, but a process of the\n" +
			"same user can still find them. exec loads a hook that LoopX does not support.",
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:  "socket",
				Usage: "use the gateway service at this `PATH` instead of starting one",
			},
		},
		Action: e.newAction(e.exec),

		RunsOtherProgram: true,
	}
}

func (e *env) exec(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if e.typed.Has("timeout") {
		return nil, usageError("flag_without_effect", "--timeout does not limit the command; use exec -- timeout TIME COMMAND")
	}
	ownCommand := slices.Concat([]string{e.executablePath}, cmdline.Spell(e.typed.Globals))
	launch := gateway.Launch{
		Argv:     c.Args().Slice(),
		Env:      os.Environ(),
		Config:   e.newGatewayConfig(g),
		Explicit: e.typed.Has("postgres"),
		Gateway:  append(ownCommand, "--timeout=0s", "exec-gateway"),
	}
	launch.Config.IdentifyDatabase = preflight.IdentifyDatabaseOfExec
	var err error
	if launch.Path, err = exec.LookPath(launch.Argv[0]); err != nil {
		return nil, usageError("command_not_executable", "cannot run %q: %s", launch.Argv[0], errors.Unwrap(err))
	}
	if socket := c.String("socket"); socket != "" {
		if launch.Explicit {
			return nil, usageError("flags_exclude", "--socket and --postgres exclude each other: the service chooses the server")
		}
		if launch.Socket, err = filepath.Abs(socket); err != nil {
			return nil, err
		}
	}
	program := g.loopx
	if strings.TrimSuffix(filepath.Base(launch.Path), ".exe") != "loopx" {
		// A shell or an agent runs LoopX without another exec that could report undone changes, so report
		// them here.
		launch.Config.OnUndo = func(line string) { _, _ = fmt.Fprintln(e.stderr, line) }
	} else if program != loopx.None {
		program = launch.Path
	}
	if err := e.checkHook(program); err != nil {
		return nil, err
	}
	if set, err := locate.Open(g.Choice, e.readSurroundings); err == nil && set.Root != "" {
		launch.Config.Follow = set.Root
		e.applyOwnerDecisions(ctx, set.Root, set.IDs...) // only this project's Goals: a suspended serving host must not delay other projects
	}
	status, err := launch.Exec(ctx)
	if err != nil {
		return nil, err
	}
	return &output.Answer{Shown: true, Refusal: &failure.Refusal{Kind: failure.Kind(status)}}, nil
}

// applyOwnerDecisions brings the local files of joined Goals up to date with their owner's decisions, and
// prints any warnings.
func (e *env) applyOwnerDecisions(ctx context.Context, root string, ids ...string) {
	for _, err := range gateway.FollowDecisions(ctx, root, ids...) {
		e.warnAlways(render.Sentence(strings.TrimSuffix(err.Error(), ".")))
	}
}

// warnAlways prints a warning to standard error even with --output json, because no later command repeats it.
func (e *env) warnAlways(line string) {
	if e.outputMode == outputJSON {
		_, _ = fmt.Fprintln(e.stderr, human.Clean(line))
	} else {
		e.progress.Warn(line)
	}
}

// defaultRoot returns the runtime root that LoopX would use here, or "" if there is none. The program that
// exec runs may name a different one.
func (e *env) defaultRoot(g globals) string {
	set, err := locate.Open(g.Choice, e.readSurroundings)
	if err != nil {
		return ""
	}
	return set.Root
}

// checkHook returns an error if the hook is incompatible with the given LoopX. If none is given, it checks
// the LoopX on PATH and only warns, because agents may use a different one.
func (e *env) checkHook(program string) error {
	if program != "" {
		return gateway.CheckLoopX(program)
	}
	if err := gateway.CheckLoopX("loopx"); err != nil {
		e.progress.Warn(failure.AsRefusal(err).Sentence)
	}
	return nil
}

// execGatewayCommand is also run by hooks that earlier releases installed, so its arguments must not change.
func (e *env) execGatewayCommand() *command {
	return &command{
		Name:      "exec-gateway",
		Hidden:    true,
		Usage:     "internal: the gateway that exec or an installed hook starts",
		ArgsUsage: "PID",
		Action: e.newAction(func(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
			done := &output.Answer{Status: output.Done, Shown: true}
			config := e.newGatewayConfig(g)
			switch c.Args().First() {
			case "follow":
				_ = hook.User{Home: e.getenv("HOME")}.Refresh() // also here, since a blocked Goal never reaches "serve"
				e.applyOwnerDecisions(ctx, g.RuntimeRoot, g.GoalID)
				return done, nil
			case hook.ConnectWord:
				login.SetSource(g.postgres, login.Hook)
				return serversetup.TryLoginAndReport(ctx, g.postgres, g.tenant)
			case hook.ServeWord:
				login.SetSource(g.postgres, login.Hook)
				_ = hook.User{Home: e.getenv("HOME")}.Refresh() // ignore errors: another release's hook files use the same protocol
				ctx, stop := hook.User{Home: e.getenv("HOME")}.WhileCurrent(ctx)
				defer stop()
				return done, gateway.ServeWhileOpen(ctx, os.Stdin, e.stdout, config)
			}
			parent, err := strconv.Atoi(c.Args().First())
			if err != nil {
				return nil, usageError("argument_invalid", "%q is not a process id", c.Args().First())
			}
			config.IdentifyDatabase = preflight.IdentifyDatabaseOfExec
			config.Follow = e.defaultRoot(g)
			return done, gateway.ServeParent(ctx, parent, config)
		}),
	}
}
