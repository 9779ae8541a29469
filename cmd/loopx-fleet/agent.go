package main

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/agent"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/system/build"
)

func (e *env) agentCommand() *cli.Command {
	return &cli.Command{
		Name: "agent", Usage: "move the Goals of this host when the fleet asks for it",
		Description: "It runs until SIGTERM, and then lets running migrations finish. If a Goal is\n" +
			"frozen by a command that died or is overdue, it finishes or reverts the migration.",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "registry", EnvVars: []string{"LOOPX_FLEET_REGISTRY"}, Usage: "a LoopX registry, global or of one project, and its name in the fleet, `NAME=FILE`; may be repeated"},
			&cli.StringFlag{Name: "state-dir", EnvVars: []string{"LOOPX_FLEET_STATE_DIR"}, Usage: "a local `DIR` for the state of migrations in progress"},
			&cli.StringFlag{Name: "program", EnvVars: []string{"LOOPX_FLEET_PROGRAM"}, Usage: "`PATH` of loopx-migrate; by default the one beside this program, or on PATH"},
			&cli.StringFlag{Name: "postgres", EnvVars: []string{"LOOPX_FLEET_POSTGRES"}, Usage: "`URL` of the target of migrations to PostgreSQL, without a password; it needs loopx-migrate pg install"},
			&cli.StringFlag{Name: "tenant", EnvVars: []string{"LOOPX_FLEET_TENANT"}, Usage: "their tenant's `ID` there"},
			&cli.StringFlag{Name: "rehearsal-server", EnvVars: []string{"LOOPX_FLEET_REHEARSAL_SERVER"}, Usage: "`URL` of a disposable PostgreSQL server for rehearsals, prepared with loopx-migrate pg install; by default each starts a private one"},
			&cli.IntFlag{Name: "slots", Value: 2, Usage: "how many Goals it works on at a time, `N`"},
			&cli.DurationFlag{Name: "frozen-at-most", Value: 10 * time.Minute, Usage: "unfreeze Goals that somebody else froze this `TIME` ago; 0 leaves them alone"},
		},
		Action: e.runAgent,
	}
}

func (e *env) runAgent(c *cli.Context) error {
	e.answer.command = "agent"
	settings, err := e.agentSettings(c)
	if err == nil {
		err = ledger.Check(c.String("database"))
	}
	if err != nil {
		return err
	}
	return agent.Run(c.Context, settings, func(ctx context.Context) (*ledger.Ledger, error) { return ledger.OpenAgent(ctx, c.String("database")) })
}

func (e *env) agentSettings(c *cli.Context) (s agent.Settings, err error) {
	s = agent.Settings{
		Postgres: c.String("postgres"), Tenant: c.String("tenant"), Slots: c.Int("slots"), FrozenAtMost: c.Duration("frozen-at-most"),
		RehearsalServer: c.String("rehearsal-server"), Grace: 2 * time.Minute, Version: version(), Log: slog.New(slog.NewTextHandler(e.stderr, nil)),
	}
	switch {
	case s.Slots < 1 || s.FrozenAtMost < 0:
		return s, failure.Refuse(failure.KindUsage, "flag_value", "--slots must be at least 1, and --frozen-at-most must not be negative")
	case (s.Postgres == "") != (s.Tenant == ""):
		return s, failure.Refuse(failure.KindUsage, "flag_without_effect", "--postgres and --tenant go together")
	case argparse.HoldsPassword(s.Postgres):
		return s, passwordInFlagError("--postgres")
	case argparse.HoldsPassword(s.RehearsalServer):
		return s, passwordInFlagError("--rehearsal-server")
	case c.String("state-dir") == "":
		return s, failure.Refuse(failure.KindUsage, "state_dir_required", "the agent needs a directory for its state: give --state-dir")
	}
	// These paths may come from variables, which the command line's expansion has not seen.
	if s.Folder, err = filepath.Abs(argparse.ExpandPath(c.String("state-dir"), e.warn)); err != nil {
		return s, err
	}
	if s.Registries, err = parseRegistries(c.StringSlice("registry"), e.warn); err != nil {
		return s, err
	}
	s.Program, err = findMigrateProgram(argparse.ExpandPath(c.String("program"), e.warn))
	return s, err
}

// passwordInFlagError returns the error for a flag that contains a password, which other processes could
// read.
func passwordInFlagError(flag string) error {
	return failure.Refuse(failure.KindUsage, "password_on_command_line",
		"%s holds a password, and every process of the host would see it: use PGPASSFILE, a service file or PGPASSWORD", flag)
}

// parseRegistries parses the values of --registry, each NAME=FILE. It makes the paths absolute, because a
// later agent may repeat this agent's commands. An unreadable registry, such as one on a disk that is mounted
// late after a reboot, is an error only if all are unreadable, so that it does not keep the other registries'
// Goals frozen.
func parseRegistries(given []string, warn func(string)) (map[string]string, error) {
	files, found, away := map[string]string{}, map[string]fs.FileInfo{}, []error{}
	for _, text := range given {
		name, file, _ := strings.Cut(text, "=")
		if !fleet.Name(name) || file == "" || files[name] != "" {
			return nil, failure.Refuse(failure.KindUsage, "flag_value", "--registry is %q and must be NAME=FILE, each name once: lower-case letters, digits, dots and hyphens", text)
		}
		path, err := filepath.Abs(argparse.ExpandPath(file, warn))
		if err != nil {
			return nil, err
		}
		info, err := os.Stat(path)
		if err != nil {
			away = append(away, err)
		}
		for other, same := range files {
			if same == path || os.SameFile(found[other], info) {
				return nil, failure.Refuse(failure.KindUsage, "registry_twice", "%s and %s are the same registry, and two plans could move one Goal at a time", other, name)
			}
		}
		files[name], found[name] = path, info
	}
	switch len(files) {
	case 0:
		return nil, failure.Refuse(failure.KindUsage, "registry_required", "which Goals does this host have? Name LoopX's registry: --registry NAME=FILE")
	case len(away):
		return nil, failure.Unreachable("registry_unreachable", "no registry can be read", errors.Join(away...))
	}
	return files, nil
}

// findMigrateProgram returns the absolute path of loopx-migrate: the named one, or else the one beside this
// program, or else the one on PATH.
func findMigrateProgram(named string) (string, error) {
	const name = "loopx-migrate"
	candidates := []string{named}
	if named == "" {
		candidates = []string{name}
		if self, err := os.Executable(); err == nil {
			candidates = []string{filepath.Join(filepath.Dir(self), name), name}
		}
	}
	var missing error
	for _, candidate := range candidates {
		path, err := exec.LookPath(candidate)
		if err == nil {
			return filepath.Abs(path)
		}
		missing = err
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, exec.ErrNotFound) {
			break
		}
	}
	return "", failure.Unreachable("program_missing", "loopx-migrate cannot be found; name it with --program", missing)
}

func (e *env) versionCommand() *cli.Command {
	return &cli.Command{Name: "version", Usage: "which release this is", Action: func(*cli.Context) error {
		e.answer.command = "version"
		e.answer.addFact("version", version())
		e.answer.sentence = "loopx-fleet " + version()
		return nil
	}}
}

// version returns the version of this build.
func version() string {
	number, _ := build.Version()
	return number
}
