package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary/arms"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/build"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

func (e *env) soakCommand() *command {
	dir := &cli.StringFlag{Name: "dir", Value: "soak", Usage: "the soak's own folder, a `DIR`"}
	other := &cli.StringFlag{
		Name:  "other-program",
		Usage: "another version of this program, a `PATH`, to work on the Goal too",
	}
	return &command{
		Name:      "soak",
		Usage:     "run a long endurance test with kills, full disks and restores",
		ArgsUsage: "start|resume|status|report",
		Subcommands: []*command{
			{
				Name:   "start",
				Usage:  "begin a soak, or continue the one that the same command began",
				Action: e.newAction(e.soakStart),
				Flags: []cli.Flag{
					dir,
					other,
					&cli.StringFlag{
						Name:  "store",
						Value: "sqlite",
						Usage: "the kind of store `sqlite|journal|postgresql`",
					},
					&cli.IntFlag{Name: "days", Value: 30, Usage: "how long"},
					&cli.DurationFlag{
						Name:  "pace",
						Usage: "the `TIME` from one operation to the next; 30s, and 10m in a file journal",
					},
					&cli.IntFlag{Name: "accelerate", Value: 1, Usage: "TEST ONLY: let its clock run `N` times as fast"},
					&cli.BoolFlag{Name: "print-unit", Usage: "print a unit for systemd that does it, and nothing else"},
				},
			},
			{
				Name:   "resume",
				Usage:  "continue a soak that was stopped",
				Flags:  []cli.Flag{dir, other},
				Action: e.newAction(e.soakResume),
			},
			{
				Name:          "status",
				Usage:         "what day it is, what was done and what comes next",
				Flags:         []cli.Flag{dir},
				Action:        e.newAction(soakReportAction(nil)),
				ChangesNoGoal: true,
			},
			{
				Name:  "report",
				Usage: "count the ledger again, and read the whole store again",
				Flags: []cli.Flag{
					dir,
					&cli.StringFlag{
						Name:     "page",
						Category: argparse.Destination,
						Usage:    "also write a page for people, a `FILE`",
					},
				},
				Action: e.newAction(soakReportAction(e.stores)),
			},
		},
	}
}

func (e *env) soakStart(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if c.Bool("print-unit") {
		unit, err := soak.Unit(slices.Concat([]string{e.executablePath}, e.typed.Argv()))
		return &output.Answer{Status: output.Done, Raw: []byte(unit)}, err
	}
	run, err := e.newOperationID()
	if err != nil {
		return nil, err
	}
	p := soak.Plan{
		Run:        strings.TrimPrefix(run, "op-"),
		Kind:       authority.Kind(c.String("store")),
		Server:     g.postgres,
		Tenant:     g.tenant,
		Days:       c.Int("days"),
		Pace:       int(c.Duration("pace").Seconds()),
		Accelerate: c.Int("accelerate"),
		Started:    e.now().UTC(),
	}
	if err := soak.Begin(c.String("dir"), p); err != nil {
		return nil, err
	}
	return e.soakResume(ctx, c, g)
}

func (e *env) soakResume(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	version, revision := build.Version()
	r := soak.Runner{
		Dir:       c.String("dir"),
		Stores:    e.stores,
		Version:   strings.TrimSpace(version + " " + revision),
		Now:       e.now,
		Suspended: system.Suspended,
		Other:     c.String("other-program"),
		Worker: arms.Program{
			Command:     []string{e.executablePath, "--output=json", "soak-worker"},
			Environment: workerEnvironment(ctx, g.postgres),
		},
		Tell: func(p soak.Plan, a *soak.Account) { e.progress.Watch(render.SoakSign(p, a)) },
	}
	if err := r.Run(ctx); err != nil {
		return nil, err
	}
	return soakReportAction(e.stores)(ctx, c, g)
}

// soakReportAction returns a command that reports the state of a soak test. If stores is not nil, it also
// verifies the test's store.
func soakReportAction(stores driver.Drivers) func(context.Context, *cli.Context, globals) (*output.Answer, error) {
	return func(ctx context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
		r, err := soak.Look(ctx, c.String("dir"), stores)
		if err != nil {
			return nil, err
		}
		a := &output.Answer{Status: output.Done, Alone: true}
		if r.Stopped() {
			a.Next = cmdline.New("soak resume", cmdline.Attached("dir", c.String("dir"))).Argv()
		}
		a.Fact("soak", r)
		a.Show(render.Soak(r)...)
		return a, errors.Join(r.WritePage(c.String("page")), r.Err())
	}
}

func (e *env) soakWorkerCommand() *command {
	return &command{
		Name:   "soak-worker",
		Hidden: true,
		Usage:  "FOR THE SOAK ONLY: agents at work",
		Action: e.newAction(func(ctx context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
			return &output.Answer{Status: output.Done}, soak.Work(ctx, e.stores, e.now, c.App.Reader, e.stdout)
		}),
	}
}
