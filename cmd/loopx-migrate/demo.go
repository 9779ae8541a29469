package main

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) demoCommand() *cli.Command {
	return &cli.Command{
		Name:  "demo",
		Usage: "migrate and roll back a disposable copy of a real Goal",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "keep", Usage: "keep the folder and say where it is"},
			&cli.StringFlag{Name: "to", Value: "sqlite", Usage: "sqlite, or postgres: on a private server that is gone afterwards"},
		},
		Action: e.action(e.demo),
	}
}

// demo tells the story step by step as it happens; each step previews and executes
// what its command would.
func (e *env) demo(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	for _, flag := range e.given {
		for _, name := range []string{"--runtime-root", "--goal-id", "--registry", "--state-file", "--loopx"} {
			if strings.HasPrefix(flag, name+"=") {
				return nil, usage("flag_without_effect", "demo works on a copy of its own; %s has no effect there", name)
			}
		}
	}
	dir, err := demo.Unpack()
	if err != nil {
		return nil, err
	}
	own := copyOf(dir, "demo", g)
	s, err := e.story(own)
	if err != nil {
		return nil, err
	}
	stop, err := chooseTarget(ctx, s, c.String("to"))
	if err != nil {
		return nil, errors.Join(err, faultio.RemoveAll(dir))
	}
	t := demo.Teller{To: e.stdout, Quiet: g.output == outputJSON}
	s.Hear = t.Hear
	began := e.now()
	err = errors.Join(t.Say("A disposable copy of a real LoopX Goal moves from its file journal to "+s.TargetName+
		",\nworks on there, and goes back with everything it got.\n\n"), s.Tell(ctx), stop())
	a := &answer.Answer{Status: answer.Done}
	a.Fact("steps", t.Steps, "seconds", e.now().Sub(began).Round(10*time.Millisecond).Seconds())
	stopped := errors.Is(ctx.Err(), context.Canceled)
	if c.Bool("keep") || err != nil && !stopped {
		// The folder is named on the terminal only: facts carry no path.
		return a, errors.Join(err, t.Say("The folder stays: "+dir+"\n  "+screen.Shell(append(append([]string(nil), e.program...),
			"--runtime-root", own.RuntimeRoot, "--goal-id", demo.Goal, "status"))+"\n"))
	}
	return a, errors.Join(err, t.Say("The folder was removed; run the demo with --keep to look around in it.\n"), faultio.RemoveAll(dir))
}

// copyOf are the globals for a disposable Goal. Who made it owns it.
func copyOf(dir, actor string, g globals) globals {
	return globals{Choice: goals.Choice{RuntimeRoot: filepath.Join(dir, "runtime"), GoalID: demo.Goal}, actor: actor, progress: "none",
		output: g.output, color: g.color, lockTimeout: g.lockTimeout, who: manifest.Principal()}
}

// story is the demo's, about the Goal of the globals. Nobody hears it yet.
func (e *env) story(g globals) (*demo.Story, error) {
	home, err := g.Choice.Home()
	if err != nil {
		return nil, err
	}
	flow := e.flowAt(g, home)
	return &demo.Story{Flow: flow, Operation: e.mintOperation, Hear: func(demo.Chapter) error { return nil },
		Inspect: func(ctx context.Context) (cutover.Inspection, error) {
			seen, err := flow.Inspect(ctx)
			if err != nil {
				return seen, err
			}
			return seen, standsAgainst(ctx, flow, &seen)
		},
		Status: func(ctx context.Context) (cutover.Status, error) {
			status, err := flow.Status(ctx)
			if err != nil {
				return status, err
			}
			return status, status.Health.Err()
		}}, nil
}

// chooseTarget gives the story its target: SQLite, or a private PostgreSQL server that
// is started for it and that stop removes.
func chooseTarget(ctx context.Context, s *demo.Story, to string) (stop func() error, err error) {
	switch kind, _ := storename.Parse(to); kind {
	case authority.KindSQLite:
		s.Target, s.TargetName = cutover.Target{Kind: authority.KindSQLite}, "SQLite"
		return func() error { return nil }, nil
	case authority.KindPostgreSQL:
		cluster, err := demo.Server(ctx)
		if err != nil {
			return nil, err
		}
		s.ToServer(cluster)
		return cluster.Remove, nil
	}
	return nil, usage("flag_value", "--to is %q and must be sqlite or postgres", to)
}
