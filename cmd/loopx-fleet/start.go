package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/control"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/fleet/wave"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func executeFlag() cli.Flag { return &cli.BoolFlag{Name: "execute", Usage: "do what the preview says"} }

func digestFlag() cli.Flag {
	return &cli.StringFlag{Name: "digest", Usage: "the `DIGEST` of what was previewed"}
}

func planDigestFlag() cli.Flag {
	return &cli.StringFlag{Name: "plan-digest", Usage: "the same as --digest, a `DIGEST`"}
}

// readDigestFlag returns the value of --digest or of its alias --plan-digest.
func readDigestFlag(c *cli.Context) (string, error) {
	if c.IsSet("digest") && c.IsSet("plan-digest") {
		return "", failure.Refuse(failure.KindUsage, "flag_without_effect", "--digest and --plan-digest are the same flag: give one of them")
	}
	return cmp.Or(c.String("digest"), c.String("plan-digest")), nil
}

// digestToExecute returns the digest that was given with --execute, or "" for a preview.
func digestToExecute(c *cli.Context) (string, error) {
	digest, err := readDigestFlag(c)
	if err != nil {
		return "", err
	}
	if c.Bool("execute") != (digest != "") {
		return "", failure.Refuse(failure.KindUsage, "flag_without_effect", "--digest and --execute go together: run %s without both, and then the command that it prints", c.Command.Name)
	}
	return digest, nil
}

func (e *env) startCommand() *cli.Command {
	return &cli.Command{
		Name: "start", Usage: "start a plan, wave after wave", ArgsUsage: "PLAN",
		Description: "Without --execute it shows the waves. A wave begins when every Goal before it has moved and passed a new health check. The first failure stops the plan.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "waves", Usage: "wave `SIZES`: numbers, percentages or rest (default: those of the plan, or " + wave.Default + ")"},
			digestFlag(), planDigestFlag(), executeFlag(),
		},
		Action: e.withLedger(e.start),
	}
}

func (e *env) start(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	name, waves := c.Args().First(), c.String("waves")
	digest, err := digestToExecute(c)
	if err != nil {
		return err
	}
	if digest == "" {
		s, err := control.Preview(ctx, l, name, waves)
		if err != nil {
			return e.adviseAfterRefusedStart(ctx, l, name, err)
		}
		e.showWaves(s)
		if err := e.showRehearsedChanges(ctx, l, name); err != nil {
			return err
		}
		e.answer.sentence = "This was a preview. Nothing was changed."
		e.answer.addNextCommand("start", name, "--waves", s.Layout, "--digest", s.Digest, "--execute")
		return nil
	}
	s, err := control.Execute(ctx, l, name, waves, digest)
	if err != nil {
		return e.adviseAfterRefusedStart(ctx, l, name, err)
	}
	e.showWaves(s)
	e.answer.sentence = "The plan is started: its first wave begins now."
	if !s.Served {
		e.answer.sentence = "The plan is started. No server runs, and its first wave begins when one does: loopx-fleet serve"
	}
	e.answer.addNextCommand("status", name)
	return nil
}

// adviseAfterRefusedStart adds the commands that make a plan ready to start, and returns the error refused
// unchanged.
func (e *env) adviseAfterRefusedStart(ctx context.Context, l *ledger.Ledger, name string, refused error) error {
	if failure.AsRefusal(refused).Kind == failure.KindUsage {
		return refused
	}
	if p, found, err := control.Look(ctx, l, name); err == nil {
		e.suggestNextSteps(p, found)
	}
	return refused
}

func (e *env) showWaves(s control.Start) {
	e.answer.addFact("start", s)
	e.answer.tables = append(e.answer.tables, waveTable(s.Waves))
}

func waveTable(lots []fleet.Lot) screen.Table {
	table := screen.Table{Head: []string{"wave", "Goals", "hosts", "size", "first of them"}}
	for _, w := range lots {
		first := strings.Join(w.First, ", ")
		if len(w.First) < w.Goals {
			first += ", …"
		}
		size := "" // Markdown files have no recorded size
		if w.Bytes > 0 {
			size = human.Size(w.Bytes)
		}
		table.Add(strconv.Itoa(w.Wave), strconv.Itoa(w.Goals), strconv.Itoa(w.Hosts), size, first)
	}
	return table
}

// newPhaseChangeCommand returns a command that changes the phase of a whole plan, such as pause.
func (e *env) newPhaseChangeCommand(name, usage, text, sentence string, turn func(context.Context, *ledger.Ledger, string) error) *cli.Command {
	return &cli.Command{Name: name, Usage: usage, ArgsUsage: "PLAN", Description: text,
		Action: e.withLedger(func(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
			e.answer.sentence = sentence
			e.answer.addNextCommand("status", c.Args().First())
			return turn(ctx, l, c.Args().First())
		})}
}

func (e *env) pauseCommand() *cli.Command {
	return e.newPhaseChangeCommand("pause", "start no further Goal of a plan", "Migrations in progress finish.", "Nothing more begins. Migrations in progress finish.", control.Pause)
}

func (e *env) stopCommand() *cli.Command {
	return e.newPhaseChangeCommand("stop", "stop a plan, as a failure does", "Migrations in progress finish. Nothing is rolled back.", "The plan is stopped. Migrations in progress finish.", control.Stop)
}

func (e *env) continueCommand() *cli.Command {
	return e.newPhaseChangeCommand("continue", "resume a paused or stopped plan", "Each Goal that failed has to be retried or skipped first.", "The plan continues.",
		func(ctx context.Context, l *ledger.Ledger, name string) error {
			first, err := control.Continue(ctx, l, name)
			if first != nil {
				e.answer.addNextCommand("retry", name, first.Key.String())
				e.answer.addNextCommand("skip", name, first.Key.String(), "--reason", human.ReasonToFill)
			}
			return err
		})
}

func (e *env) retryCommand() *cli.Command {
	return &cli.Command{
		Name: "retry", Usage: "retry a Goal that is held or failed", ArgsUsage: "PLAN GOAL",
		Description: "It begins once its plan runs. With held in place of a Goal it tries all again that are held.",
		Action:      e.withLedger(e.retry),
	}
}

func (e *env) retry(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	name, what := c.Args().First(), c.Args().Get(1)
	e.answer.addNextCommand("status", name)
	if what == "held" {
		goals, err := control.RetryHeld(ctx, l, name)
		e.answer.sentence = "Tried again: " + fleet.Goals(goals) + "."
		return err
	}
	goal, err := parseGoalKey(what)
	if err != nil {
		return err
	}
	e.answer.sentence = goal.String() + " is retried: a health check at once, a migration once its plan runs."
	return control.Retry(ctx, l, name, goal)
}

func (e *env) skipCommand() *cli.Command {
	return &cli.Command{
		Name: "skip", Usage: "take a Goal out of its plan", ArgsUsage: "PLAN GOAL",
		Category:    argparse.ActsAtOnce,
		Description: "The Goal stays as it is. In place of a Goal, held takes out all that are held, and rest all that have not begun to move; that also discards a draft.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "reason", Usage: "why, in a few `WORDS`; it goes on record"},
			&cli.BoolFlag{Name: "execute", Usage: "also where the Goal has moved and is still being checked, or its agent fell silent while it moved"},
		},
		Action: e.withLedger(e.skip),
	}
}

func (e *env) skip(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	name, what, reason := c.Args().First(), c.Args().Get(1), c.String("reason")
	e.answer.addNextCommand("plan", name)
	if skip := map[string]func(context.Context, *ledger.Ledger, string, string) (int, error){"rest": control.SkipRest, "held": control.SkipHeld}[what]; skip != nil {
		goals, err := skip(ctx, l, name, reason)
		e.answer.sentence = fmt.Sprintf("Out of the plan, and left as they are: %s.", fleet.Goals(goals))
		return err
	}
	goal, err := parseGoalKey(what)
	if err != nil {
		return err
	}
	e.answer.sentence = goal.String() + " is out of the plan, as it is."
	if c.Bool("execute") {
		return control.SkipAnyway(ctx, l, name, goal, reason)
	}
	err = control.Skip(ctx, l, name, goal, reason)
	if err != nil && slices.Contains([]string{"goal_moved", "agent_silent"}, failure.AsRefusal(err).Reason) {
		e.answer.next = nil
		skip := cmdline.New("skip", cmdline.Separate("reason", reason), cmdline.On("execute"))
		e.answer.addNextCommand(skip.WithArgument(name).WithArgument(what).Argv()...)
	}
	return err
}
