package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Values of --principal.
const (
	principalUser = "os"
	principalRole = "role"
)

// Values of --output.
const (
	outputTable = "table"
	outputJSON  = "json"
)

// globals are the values of the global flags.
type globals struct {
	locate.Choice
	checkLoopX                         bool        // status --check-loopx
	set                                *locate.Set // the registry, if it has been read
	open                               func() (*migrate.Goal, error)
	installation                       *loopx.Installation
	actor, loopx                       string
	postgres, tenant, nokvConfig       string
	output, color, progress, principal string
	principalName                      string // the user or role that --principal resolves to
	logLevel                           slog.Level
	timeout, lockTimeout               time.Duration
}

// Home opens the selected Goal and returns its location. It refuses a Goal whose store the registry hides.
func (g globals) Home() (locate.Home, error) {
	goal, err := g.open()
	if err != nil {
		return locate.Home{}, err
	}
	home := locate.Home{Place: goal.Flow.Place, Registration: goal.Flow.Registration}
	return home, hiddenstore.Check(goal.Flow.Goal())
}

// readGlobals reads the global flags, and validates them as far as it can without reading a file. In
// particular, a Goal id that is not a single path segment is refused before it is used in any path.
func readGlobals(c *cli.Context) (globals, error) {
	g := globals{
		Choice: locate.Choice{
			RuntimeRoot: c.String("runtime-root"),
			GoalID:      c.String("goal-id"),
			Registry:    c.String("registry"),
			StateFile:   c.String("state-file"),
			LoopX:       c.String("loopx") != "",
		},
		actor:       c.String("actor"),
		loopx:       c.String("loopx"),
		postgres:    c.String("postgres"),
		tenant:      c.String("tenant"),
		nokvConfig:  c.String("nokv-config"),
		principal:   c.String("principal"),
		checkLoopX:  c.Bool("check-loopx"),
		output:      c.String("output"),
		color:       c.String("color"),
		progress:    c.String("progress"),
		timeout:     c.Duration("timeout"),
		lockTimeout: c.Duration("lock-timeout"),
	}
	g.installation = &loopx.Installation{
		Program:      g.loopx,
		SkipCheck:    c.Bool("no-loopx-check"),
		Timeout:      c.Duration("loopx-timeout"),
		AdmitsSQLite: sqlitestore.AdmittedByLoopX,
	}
	if g.loopx == loopx.None {
		g.LoopX = false
	}
	if g.installation.Timeout <= 0 {
		return g, usageError("flag_value", "--loopx-timeout must be greater than zero")
	}
	if !c.IsSet("loopx-timeout") {
		g.installation.Timeout = 0 // the default follows the size of the Goal
	}
	if g.GoalID != "" {
		if err := authority.CheckGoalID(g.GoalID); err != nil {
			return g, usageError("goal_id_not_one_segment", "the goal id %q is not one path segment", g.GoalID)
		}
	}
	if g.timeout < 0 || g.lockTimeout <= 0 {
		return g, usageError("flag_value", "--timeout must not be negative and --lock-timeout must be greater than zero")
	}
	if g.principal == principalRole && g.postgres == "" {
		return g, usageError("server_required", "--principal role is the role that a server authenticates: give --postgres")
	}
	if g.postgres != "" {
		if err := checkServerURL("--postgres", g.postgres); err != nil {
			return g, err
		}
	}
	return g, g.logLevel.UnmarshalText([]byte(c.String("log-level")))
}

// resolvePrincipal returns who runs the command: the operating-system user or, with --principal role, the
// role that the database server authenticates.
func (e *env) resolvePrincipal(ctx context.Context, g globals) (string, error) {
	if g.principal != principalRole {
		return manifest.Principal(), nil
	}
	role, err := pgstore.SessionRole(ctx, pgstore.Server{DSN: g.postgres, LockWait: g.lockTimeout})
	return manifest.RolePrincipal(role), err
}

// flowWithoutMigration returns an engine for commands on stores that are given by URL, outside any migration.
func (e *env) flowWithoutMigration() *cutover.Flow {
	return &cutover.Flow{Stores: e.stores, Clock: e.now, Watch: e.progressCallback()}
}

// writerProbes returns the writers that a freeze must refuse: LoopX itself if --loopx names it, and otherwise
// this program's simulation of a LoopX writer, in a child process.
func (e *env) writerProbes(g globals, h locate.Home) cutover.Probes {
	return func(arm authority.Kind) fence.Prober {
		probe := fence.CommandProbe{
			By:          "model",
			Arm:         string(arm),
			Clock:       e.now,
			Environment: gateway.WithoutHook(childEnvironment()),
			Run:         e.probe,
			Command: []string{
				e.executablePath,
				"--output=json",
				"--runtime-root=" + h.Place.Root(),
				"--goal-id=" + g.GoalID,
				"--postgres=" + g.postgres,
				"probe-writer",
			},
			Wait: "--on-input",
		}
		if g.loopx != "" && g.loopx != loopx.None {
			named := loopxProbe{probe, probe}
			named.By, named.Wait = "loopx", ""
			installed := g.installation.In(h.Registration.Project)
			named.Command, named.Dir = installed.TestWrite(loopx.Goal{
				Registry: h.Registration.Path,
				Place:    h.Place,
			}), installed.Dir()
			return named
		}
		return probe
	}
}

// loopxProbe is a test writer that runs LoopX itself.
type loopxProbe struct {
	fence.CommandProbe
	model fence.CommandProbe
}

// Model returns the simulated writer. It replaces LoopX in a move during which LoopX would wait instead of
// being refused.
func (p loopxProbe) Model() fence.Prober { return p.model }
