package main

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/selftest/qualify"
)

func (e *env) qualifyCommand() *command {
	return &command{
		Name:  "qualify",
		Usage: "measure a store's capacity on this machine",
		Description: "A qualification applies to one profile: store, version, file system, machine. It works on\n" +
			"Goals that it makes up. (compare says qualified of one Goal.) The same command continues after an\ninterruption.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "store", Value: "sqlite", Usage: "journal, sqlite or postgres"},
			&cli.StringFlag{Name: "server", Usage: "a disposable `URL` for postgres; without it a private server is started"},
			&cli.StringFlag{
				Name:     "dir",
				Category: argparse.Destination,
				Value:    "qualification",
				Usage:    "keep the results and the disposable stores in this `DIR`",
			},
			&cli.BoolFlag{Name: "quick", Usage: "only what takes less than a minute; the rest is missing"},
			&cli.IntFlag{Name: "history", Value: 300_000, Usage: "the longest history to measure, `N` transactions"},
		},
		Action: e.newAction(e.qualify),
	}
}

func (e *env) qualify(ctx context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
	if c.Int("history") < 1 {
		return nil, usageError("flag_value", "--history must be at least 1")
	}
	scratch := stores.Scratch{Dir: filepath.Join(c.String("dir"), qualify.StoresDir), Server: c.String("server")}
	version, stop, err := scratch.Choose(ctx, c.String("store"), stores.StartServerAtURL)
	if err != nil {
		return nil, err
	}
	ledger, err := qualify.Run(ctx, qualify.Config{
		Dir:     c.String("dir"),
		Profile: qualify.Machine(version, buildEnvironment(), scratch.Dir),
		Stores:  scratch,
		Clock:   e.now,
		Quick:   c.Bool("quick"),
		History: c.Int("history"),
		Watch:   e.progressCallback(),
		Writer:  qualify.Writer(e.executablePath, workerEnvironment(ctx, scratch.Server), scratch),
	})
	err = errors.Join(err, stop())
	if ledger == nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done, Sentence: ledger.Sentence(), Tables: render.Qualification(ledger)}
	a.Fact("qualification", ledger)
	if err == nil {
		err = ledger.Err()
	}
	return a, err
}

func (e *env) qualifyWriterCommand() *command {
	return &command{
		Name:      "qualify-writer",
		Hidden:    true,
		ArgsUsage: "GOAL",
		Usage:     "FOR QUALIFY ONLY: commits until it is killed",
		Action: e.newAction(func(ctx context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
			var scratch stores.Scratch
			err := json.NewDecoder(c.App.Reader).Decode(&scratch)
			return nil, errors.Join(err, qualify.Write(ctx, scratch, c.Args().First()))
		}),
	}
}
