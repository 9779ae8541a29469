package main

import (
	"os"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet/demo"
)

func (e *env) demoCommand() *cli.Command {
	return &cli.Command{
		Name: "demo", Usage: "move disposable Goals on three simulated hosts",
		Category:    argparse.ChangesNoGoal,
		Description: "An agent is killed in the middle, and a wave is rolled back. It needs loopx-migrate and PostgreSQL's server programs, and removes all that it made.",
		Flags:       []cli.Flag{&cli.IntFlag{Name: "goals", Value: 20, Usage: "how many Goals, `N`"}},
		Action: func(c *cli.Context) error {
			e.answer.command = "demo"
			if c.Int("goals") < 1 {
				return failure.Refuse(failure.KindUsage, "flag_value", "--goals must be at least 1")
			}
			if _, err := findMigrateProgram(argparse.ExpandPath(os.Getenv("LOOPX_FLEET_PROGRAM"), e.warn)); err != nil {
				return failure.Refuse(failure.KindUnreachable, "program_missing",
					"the demo needs loopx-migrate beside loopx-fleet or on PATH; in a clone, run: go build -o bin/ ./cmd/... && bin/loopx-fleet demo")
			}
			program, err := os.Executable()
			if err != nil {
				return err
			}
			return (&demo.Story{Goals: c.Int("goals"), Out: e.stdout}).Tell(c.Context, program)
		},
	}
}
