package main

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/demogoal"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/testdata/fixtures"
)

func (e *env) demoCommand() *command {
	return &command{
		Name:  "demo",
		Usage: "migrate, roll back and rehearse disposable Goals",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "keep", Usage: "keep the Goals, and print commands to try on them"},
			&cli.StringFlag{
				Name:  "to",
				Value: "sqlite",
				Usage: "sqlite, or postgres: on a private server that is gone afterwards",
			},
		},
		Action: e.newAction(e.demo),

		ChangesNoGoal: true,
	}
}

func (e *env) demo(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if given := e.typed.Select("runtime-root", "goal-id", "registry", "state-file", "loopx"); len(given) > 0 {
		return nil, usageError("flag_without_effect", "demo works on a copy of its own; --%s has no effect there", given[0].Name)
	}
	kind, _ := storename.Parse(c.String("to"))
	if kind != authority.KindSQLite && kind != authority.KindPostgreSQL {
		return nil, usageError("flag_value", "--to is %q and must be sqlite or postgres", c.String("to"))
	}
	open, run := fixtures.GoalFileV0, e.runDemoForPeople
	if g.output == outputJSON {
		open, run = fixtures.Promoted, e.runDemoForJSON
	}
	var server *pgserver.Cluster
	var err error
	if kind == authority.KindPostgreSQL {
		if server, err = tour.Server(ctx); err != nil {
			return nil, err
		}
	}
	a, t := &output.Answer{Status: output.Done}, &tour.Teller{To: e.stdout, Quiet: g.output == outputJSON}
	began := e.now()
	dir, err := demogoal.Temporary(open)
	if err == nil {
		err = run(ctx, t, dir, server)
	}
	if server != nil {
		err = errors.Join(err, server.Remove())
	}
	a.Fact("steps", t.Steps, "seconds", e.now().Sub(began).Round(10*time.Millisecond).Seconds())
	if c.Bool("keep") && err == nil && !t.Quiet {
		return a, e.keepDemoGoals(ctx, t, dir)
	}
	if c.Bool("keep") || (err != nil && !errors.Is(ctx.Err(), context.Canceled)) {
		// The folder is named on the terminal only: facts carry no path.
		return a, errors.Join(err, t.Say("The folder stays: "+dir+"\n"+e.formatDemoCommands(dir, "status")))
	}
	return a, errors.Join(err, faultio.RemoveAll(dir))
}

// runDemoForJSON is the demo for --output json. It migrates a journal step by step, and reports the same JSON
// facts as earlier releases.
func (e *env) runDemoForJSON(ctx context.Context, t *tour.Teller, dir string, server *pgserver.Cluster) error {
	s, err := e.newDemoStory(disposableGoalGlobals(dir, "demo", e.globals))
	if err != nil {
		return err
	}
	s.Hear, s.Target, s.TargetName = t.Hear, request.Target{Kind: authority.KindSQLite}, "SQLite"
	if server != nil {
		s.ToServer(server)
	}
	return s.Tell(ctx)
}

// disposableGoalGlobals returns the global flags for a disposable Goal in dir, which the current user owns.
func disposableGoalGlobals(dir, actor string, g globals) globals {
	return globals{
		Choice:        locate.Choice{RuntimeRoot: filepath.Join(dir, "runtime"), GoalID: tour.Goal},
		actor:         actor,
		progress:      "none",
		output:        g.output,
		color:         g.color,
		lockTimeout:   g.lockTimeout,
		principalName: manifest.Principal(),
	}
}

// newDemoStory returns the demo's script for the Goal that g selects. Its Hear callback discards the output
// until the caller replaces it.
func (e *env) newDemoStory(g globals) (*tour.Story, error) {
	home, err := g.Choice.Home()
	if err != nil {
		return nil, err
	}
	flow := e.disposableFlow(g, home)
	return &tour.Story{
		Flow:      flow,
		Operation: e.newOperationID,
		Hear:      func(tour.Chapter) error { return nil },
		Inspect: func(ctx context.Context) (cutover.Inspection, error) {
			seen, err := flow.Inspect(ctx)
			if err != nil {
				return seen, err
			}
			return seen, checkNextStepPossible(ctx, flow, &seen)
		},
		Status: func(ctx context.Context) (health.Status, error) {
			status, err := flow.Status(ctx)
			if err != nil {
				return status, err
			}
			return status, status.Health.Err()
		},
	}, nil
}

// keepDemoGoals prepares the Goals of a finished demo for the user's own experiments, and prints commands to try.
func (e *env) keepDemoGoals(ctx context.Context, t *tour.Teller, dir string) error {
	guide := &demoTour{env: e, teller: t, dir: dir}
	if err := guide.openGoal(dir, tour.Goal); err != nil {
		return err
	}
	// Unlike LoopX, the simulated agent has not updated the state file.
	if err := guide.runCommand(ctx, cmdline.New("project", cmdline.On("yes")), new(bytes.Buffer)); err != nil {
		return err
	}
	// Without LoopX, only canary can commit to a Goal.
	if err := canary.Mark(guide.story.Flow.Place.Root(), tour.Goal); err != nil {
		return err
	}
	return t.Say("\nThe folder stays: " + dir + "\n" +
		"Migrate " + tour.Goal + ", let two test agents work, show their Todos in its\nstate file, and roll back:\n" +
		e.formatDemoCommands(dir, "cutover --to sqlite --yes", "canary", "project --yes", "rollback --yes") +
		demogoal.ID + " is still in Markdown. Rehearse and migrate it:\n" +
		e.formatDemoCommands(filepath.Join(dir, demoMarkdownFolder),
			demoRehearsal, "cutover --to sqlite --writers-stopped --handoff-mode auto --yes", "status"))
}

// formatDemoCommands returns commands for the Goal in dir, one on each line. They name its registry, since after
// `go run` the user has to stay in the clone.
func (e *env) formatDemoCommands(dir string, commands ...string) string {
	var text strings.Builder
	for _, command := range commands {
		line := cmdline.Split(strings.Fields(command)).With(cmdline.Separate("registry", demoRegistryPath(dir)))
		text.WriteString("  " + cmdline.Shell(slices.Concat(e.program, line.Argv())) + "\n")
	}
	return text.String()
}
